//! The program `outrigger`. Its code is a library, because cargo begins to compile a library while
//! its dependencies are still being optimised.

/// Each call allocates many small buffers, and the allocator of the C library is slower for those.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    outrigger::main()
}
