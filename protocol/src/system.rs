//! The calls that only Linux has.
//!
//! On another system, advice to the kernel is left out, and all else fails. A client and the `Sandbox` need none of it.

pub use self::calls::*;

/// Whether this system can run a node, or keep any other process.
pub const RUNS_PROCESSES: bool = cfg!(target_os = "linux");

/// The refusal of a command that would run or control processes.
pub const NEEDS_LINUX: &str = "this command runs or controls processes, which Outrigger can do only on Linux. Use the image \
    outrigger-python or outrigger-node (docs/start/install.md). In the directory of your project, this line runs `dev`:\n  \
    docker run --rm -it -v \"$PWD\":/app -p 127.0.0.1:6003-6024:6003-6024 outrigger-python\n\
    For any other command: docker exec -it CONTAINER outrigger COMMAND";

/// Fails where [`RUNS_PROCESSES`] does not hold.
///
/// # Errors
/// [`NEEDS_LINUX`].
pub fn check_processes() -> std::io::Result<()> {
    if RUNS_PROCESSES { Ok(()) } else { Err(needs_linux()) }
}

fn needs_linux() -> std::io::Error {
    std::io::Error::new(std::io::ErrorKind::Unsupported, NEEDS_LINUX)
}

#[cfg(target_os = "linux")]
#[allow(clippy::missing_errors_doc, reason = "each returns the error of its system call")]
mod calls {
    use std::fs::File;
    use std::io;
    use std::num::NonZero;
    use std::os::fd::{BorrowedFd, OwnedFd};
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixStream};
    use std::path::PathBuf;

    use rustix::event::PollFlags;
    use rustix::fs::{Advice, FallocateFlags, fadvise, fallocate};
    use rustix::net::{
        AddressFamily, SocketAddrUnix, SocketFlags, SocketType, socket_with, sockopt,
    };
    use rustix::process::{self, Pid, PidfdFlags, Signal, Uid};

    /// The other end of a socket writes no more.
    pub const PEER_CLOSED: PollFlags = PollFlags::RDHUP;

    /// Returns a path of the running executable, even if its file was replaced.
    pub fn own_file() -> io::Result<PathBuf> {
        Ok("/proc/self/exe".into())
    }

    /// Returns a handle that names one process, even if its id is reused. It is readable when the process has ended.
    pub fn process_handle(id: Pid) -> rustix::io::Result<OwnedFd> {
        process::pidfd_open(id, PidfdFlags::empty())
    }

    /// Takes a [`process_handle`].
    pub fn kill(handle: &OwnedFd) -> rustix::io::Result<()> {
        process::pidfd_send_signal(handle, Signal::KILL)
    }

    /// This process gets SIGTERM when its parent ends.
    pub fn end_with_parent() -> rustix::io::Result<()> {
        process::set_parent_process_death_signal(Some(Signal::TERM))
    }

    /// Sets whether this process becomes the parent of its descendants whose parent ends.
    pub fn adopt_orphans(adopts: bool) -> rustix::io::Result<()> {
        process::set_child_subreaper(adopts.then(process::getpid))
    }

    /// Returns the address of a socket that is no file, and disappears with its process.
    pub fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
        SocketAddr::from_abstract_name(name)
    }

    /// Connects to an [`abstract_address`], without waiting for a process that accepts no connections.
    pub fn connect_at_once(name: &[u8]) -> io::Result<UnixStream> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
        rustix::net::connect(&socket, &SocketAddrUnix::new_abstract_name(name)?)?;
        let stream = UnixStream::from(socket);
        stream.set_nonblocking(false)?;
        Ok(stream)
    }

    /// Returns the user and the process at the other end of a Unix socket.
    pub fn peer_of(socket: BorrowedFd<'_>) -> io::Result<(Uid, Pid)> {
        Ok(sockopt::socket_peercred(socket).map(|it| (it.uid, it.pid))?)
    }

    /// Sets `TCP_USER_TIMEOUT`.
    pub fn limit_unacknowledged(socket: BorrowedFd<'_>, limit_ms: u32) -> io::Result<()> {
        Ok(sockopt::set_tcp_user_timeout(socket, limit_ms)?)
    }

    /// Advises the kernel to drop a part of a file from its cache.
    pub fn drop_from_cache(file: &File, from: u64, bytes: u64) {
        _ = fadvise(file, from, NonZero::new(bytes), Advice::DontNeed);
    }

    /// Takes the space for a part beyond the end of a file, if its file system can.
    pub fn reserve_space(file: &File, from: u64, bytes: u64) {
        _ = fallocate(file, FallocateFlags::KEEP_SIZE, from, bytes);
    }

    /// Frees the space of a part of a file, if its file system can.
    pub fn punch_hole(file: &File, from: u64, bytes: u64) {
        _ = fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, from, bytes);
    }
}

#[cfg(not(target_os = "linux"))]
#[allow(missing_docs, clippy::missing_errors_doc, reason = "see those for Linux")]
mod calls {
    use std::fs::File;
    use std::io;
    use std::os::fd::{BorrowedFd, OwnedFd};
    use std::os::unix::net::{SocketAddr, UnixStream};
    use std::path::PathBuf;

    use rustix::event::PollFlags;
    use rustix::io::Errno;
    use rustix::process::{Pid, Uid};

    use crate::system::needs_linux;

    pub const PEER_CLOSED: PollFlags = PollFlags::HUP;

    pub fn own_file() -> io::Result<PathBuf> {
        std::env::current_exe()
    }

    pub fn process_handle(_: Pid) -> rustix::io::Result<OwnedFd> {
        Err(Errno::NOSYS)
    }

    pub fn kill(_: &OwnedFd) -> rustix::io::Result<()> {
        Err(Errno::NOSYS)
    }

    pub fn end_with_parent() -> rustix::io::Result<()> {
        Err(Errno::NOSYS)
    }

    pub fn adopt_orphans(_: bool) -> rustix::io::Result<()> {
        Err(Errno::NOSYS)
    }

    pub fn abstract_address(_: &[u8]) -> io::Result<SocketAddr> {
        Err(needs_linux())
    }

    pub fn connect_at_once(_: &[u8]) -> io::Result<UnixStream> {
        Err(needs_linux())
    }

    pub fn peer_of(_: BorrowedFd<'_>) -> io::Result<(Uid, Pid)> {
        Err(needs_linux())
    }

    /// The keep-alives still find a peer that is gone.
    pub fn limit_unacknowledged(_: BorrowedFd<'_>, _: u32) -> io::Result<()> {
        Ok(())
    }

    pub fn drop_from_cache(_: &File, _: u64, _: u64) {}

    pub fn reserve_space(_: &File, _: u64, _: u64) {}

    pub fn punch_hole(_: &File, _: u64, _: u64) {}
}
