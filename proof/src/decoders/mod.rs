//! Every decoder of external input, as a function of bytes. The fuzzer in `proof/fuzz` generates
//! inputs, and keeps those that reach new code. `proof/tests/decoders.rs` needs no fuzzer.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a finding")]

mod contracts;
mod datagrams;
mod entries;
mod frames;
mod kv;
mod machine;
mod peers;
mod ports;
mod snapshots;
mod wal;

use peak_alloc::PeakAlloc;
use protocol::client::{ClientServiceRequest, ClientServiceResponse};
use protocol::machine::StateMachineServiceResponse;
use protocol::member::{MemberServiceRequest, MemberServiceResponse};

/// Memory limit of a decoder: a fixed part, plus `factor` bytes for each input byte. A length field
/// alone must not cause large allocations.
#[derive(Clone, Copy, Debug)]
struct Memory {
    fixed_bytes: usize,
    factor: usize,
}

/// For a message that is only decoded.
const MESSAGE: Memory = Memory { fixed_bytes: 64 << 10, factor: 100 };
/// For a datagram and the member's answer.
const DATAGRAM: Memory = Memory { fixed_bytes: 256 << 10, factor: 200 };
/// For input to a replica, log or snapshot store, which needs memory itself.
const STATE: Memory = Memory { fixed_bytes: 1 << 20, factor: 200 };
/// For a log directory, which the simulated disk copies.
const LOG: Memory = Memory { fixed_bytes: 4 << 20, factor: 200 };
/// For a connection. A length field can make it allocate one buffer of the maximum frame size.
const PORT: Memory = Memory { fixed_bytes: 9 << 20, factor: 100 };

/// Flag in the first byte of some inputs: recompute the checksums, so that the decoder also reads
/// the data behind them.
const FIX_CHECKSUMS: u8 = 1;

/// Returns the data as two inputs, without and with [`FIX_CHECKSUMS`].
fn flagged(data: &[u8]) -> [Vec<u8>; 2] {
    [0, FIX_CHECKSUMS].map(|flags| [&[flags][..], data].concat())
}

/// A decoder with its seeds and memory limit.
#[derive(Debug)]
pub struct Target {
    /// Name of the target and of its corpus.
    pub name: &'static str,
    /// Panics if the decoder has a bug. Returns whether it accepted the bytes.
    decode: fn(&[u8]) -> bool,
    /// Initial inputs. The decoder accepts each of them.
    pub seeds: fn() -> Vec<Vec<u8>>,
    memory: Memory,
}

const fn target(
    name: &'static str,
    decode: fn(&[u8]) -> bool,
    seeds: fn() -> Vec<Vec<u8>>,
    memory: Memory,
) -> Target {
    Target { name, decode, seeds, memory }
}

/// All fuzz targets.
pub const TARGETS: &[Target] = &[
    // raft
    target("peer_frames", peers::requests, peers::request_seeds, STATE),
    target("peer_answers", peers::answers, peers::answer_seeds, STATE),
    target("entries", entries::batch, entries::batch_seeds, MESSAGE),
    target("wal_directory", wal::directory, wal::seeds, LOG),
    target("snapshot_file", snapshots::file, snapshots::file_seeds, STATE),
    target("snapshot_pieces", snapshots::pieces, snapshots::piece_seeds, STATE),
    target("session_table", snapshots::decode_session_table, snapshots::session_table_seeds, STATE),
    target("raft_port", ports::raft_port, ports::raft_port_seeds, PORT),
    target("http_port", ports::http_port, ports::http_port_seeds, PORT),
    // messages between the processes
    target(
        "client_requests",
        frames::is_request::<ClientServiceRequest>,
        || contracts::requests::<ClientServiceRequest>("client-request/"),
        MESSAGE,
    ),
    target(
        "client_answers",
        frames::is_answer::<ClientServiceResponse>,
        || contracts::answers::<ClientServiceResponse>("client-answer/"),
        MESSAGE,
    ),
    target(
        "machine_answers",
        contracts::machine_answers,
        || contracts::answers::<StateMachineServiceResponse>("machine-answer/"),
        MESSAGE,
    ),
    target(
        "member_answers",
        frames::is_answer::<MemberServiceResponse>,
        || contracts::answers::<MemberServiceResponse>("member-answer/"),
        MESSAGE,
    ),
    target(
        "member_requests",
        contracts::member_requests,
        || contracts::requests::<MemberServiceRequest>("member-request/"),
        MESSAGE,
    ),
    // member
    target("plain_datagrams", datagrams::plain, datagrams::plain_seeds, DATAGRAM),
    target("sealed_datagrams", datagrams::sealed, datagrams::sealed_seeds, DATAGRAM),
    target("datagram_bodies", datagrams::bodies, datagrams::body_seeds, DATAGRAM),
    // state-machine
    target("machine_requests", machine::requests, machine::request_seeds, STATE),
    target("restore_stream", machine::restore, machine::restore_seeds, STATE),
    target("entry_batch", machine::batch, machine::batch_seeds, STATE),
    target("kv_commands", kv::commands, kv::command_seeds, STATE),
    target("kv_answers", kv::answers, kv::answer_seeds, STATE),
];

impl Target {
    /// Returns the target with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        TARGETS.iter().find(|target| target.name == name)
    }

    /// Decodes the bytes and checks the memory use. Returns whether the decoder accepted them.
    /// `PeakAlloc` must be the global allocator.
    pub fn feed(&self, bytes: &[u8]) -> bool {
        let before = PeakAlloc.current_usage();
        assert!(before > 0, "PeakAlloc is not the global allocator");
        PeakAlloc.reset_peak_usage();
        let accepted = (self.decode)(bytes);
        let taken = PeakAlloc.peak_usage().saturating_sub(before);
        let allowed = self.memory.fixed_bytes + self.memory.factor * bytes.len();
        assert!(
            taken <= allowed,
            "{}: {taken} bytes of memory for {} bytes of input; {allowed} are allowed",
            self.name,
            bytes.len()
        );
        accepted
    }
}
