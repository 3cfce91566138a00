//! A cluster that begins with the log of an earlier release. No copy has applied its entries yet.

use bytes::Bytes;
use protocol::machine::PROGRAM_TYPE;
use raft::command::{Command, HEADER_BYTES, Kind};
use raft::consensus::{
    AppendRequest, Entry, Envelope, Index, LogId, Membership, Message, NodeId, Payload, Term, Token,
};
use raft::pipeline::digest_entries::EntriesEvent;
use rand::RngExt;
use tokio::sync::oneshot;

use super::World;
use super::machine::FIRST_VERSION;

pub const RUN_BY_EACH: &str = "old tails that each copy must run";
pub const WITHOUT_RESULTS: &str = "old tails whose commands lack their results";

/// Enough for some of them to set timers.
const COMMANDS: usize = 30;

impl World {
    /// Lets a leader that is gone give the founder its first entries, in place of a bootstrap.
    pub(super) fn inherit_old_tail(&mut self, slot: usize, membership: Membership) {
        let time_ms = self.slots[slot].wall_ms(self.now);
        let of = |kind, body: Bytes| {
            Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body }.encode()
        };

        // These are the levels of the releases 0.1.12 and 0.1.20.
        let runs_once = self.rng.random_bool(0.5);
        let level = if runs_once { 12 } else { 7 };
        self.coverage.count(if runs_once { WITHOUT_RESULTS } else { RUN_BY_EACH });
        let mut payloads = vec![
            of(Kind::Machine, PROGRAM_TYPE.into()),
            of(Kind::Level, Command::level_body(level)),
            // Each release has named the first version at once. Without that, any version could run the old commands.
            of(Kind::Switch, Command::switch_body(FIRST_VERSION, Some(Index(1)))),
        ];
        payloads.extend(runs_once.then(results_begin));
        payloads.extend((0..COMMANDS).map(|it| of(Kind::Apply, format!("PUT old{it} v").into())));

        let members = Payload::Membership(Box::new(membership));
        let payloads = std::iter::once(members).chain(payloads.into_iter().map(Payload::Command));
        let entry = |(index, payload)| Entry { id: LogId::new(Term(1), Index(index)), payload };
        let entries: Vec<_> = (1..).zip(payloads).map(entry).collect();
        self.invariants.committed.old_until = Index(entries.len() as u64);

        let prev = LogId::default();
        let append =
            AppendRequest { prev, entries, commit_index: Index(0), read_seq: 0, serves: true };
        let question = Envelope {
            from: NodeId(u64::MAX),
            to: self.slots[slot].node,
            term: Term(1),
            token: Token::default(),
            body: Message::Append(append),
        };
        let reply = oneshot::channel().0;
        self.send_to_entries(slot, EntriesEvent::PeerRequest { question, reply });
    }
}

fn results_begin() -> Bytes {
    let mut header = [0; HEADER_BYTES];
    header[0] = 12;
    [&header[..], br#"{"results-begin":{}}"#].concat().into()
}
