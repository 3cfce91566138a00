//! The SWIM protocol without I/O. It decides from datagrams and time alone which members are alive.
//!
//! [`Swim`] has no clock, no socket, and only seeded randomness. So the daemon and the simulation
//! run the same code. Each call returns an [`Output`]: datagrams to send and events to log.
//!
//! **Failure detection** (SWIM §3.1, §4.3). In each protocol period, this member pings one other
//! member, in a shuffled round-robin order. If the ack is late, a few helpers ping the target, too.
//! Without an ack until the end of the period, the target is *suspect*. A suspect that does not
//! refute in time is *dead*.
//!
//! Two additions of Lifeguard prevent false deaths. A member that is slow itself waits longer
//! before it suspects others. The timeout of a suspicion starts long. Each confirmation
//! by another member shortens it.
//!
//! **Dissemination** (SWIM §4.1). Updates are piggybacked on all messages. While there are pending
//! updates, some extra messages carry them. [`Status::is_replaced_by`] decides which update wins.
//! A message to a suspect, dead or left member starts with that state. The member can refute it at
//! once with a higher incarnation. Only the member itself increases its incarnation.
//!
//! **Anti-entropy.** From time to time, this member compares its view with the view of a random
//! member. If the views differ, the two members exchange them. This repairs lost updates. This
//! member also contacts seeds and dead members regularly, so that separated groups merge again. It
//! does so every second while no other member is alive, otherwise less often.
//!
//! # Differences from the papers
//! - State and profile of a member have separate incarnations (see `table`).
//! - Dead members are kept and contacted again; the papers forget them.
//! - A second direct ping is sent with the indirect ones: a lost datagram is more likely than a
//!   broken path.
//! - A member that another member suspects is probed next. This finds the confirmation or the
//!   refutation sooner.
//! - After a pause of this process, all suspicions are extended by the length of the pause.
//! - Before a member declares a suspect dead, it pings the suspect twice itself.
//! - A member that sends an outdated accusation gets the refutation directly.
//! - A member without a cluster detects an existing cluster even if its gossip has another key or
//!   version.

mod dissemination;
mod health;
pub mod member;
pub mod message;
mod probe;
mod receive;
mod send;
pub mod settings;
mod suspicion;
mod table;
mod timers;
mod updates;

use std::net::SocketAddr;

use rand::rngs::ChaCha12Rng;
use rand::{RngExt, SeedableRng};

pub use member::{Incarnation, MemberId, Profile, Status};
pub use message::MalformedBody;
use protocol::member::{State, Tags};
pub use settings::Settings;

use crate::codec::{Codec, DatagramError};
use crate::encryption::KeyRing;
use dissemination::Dissemination;
use health::Health;
use probe::{Probe, Relays};
use settings::PAUSE_THRESHOLD_MS;
use table::Table;
use timers::Timers;

/// Initial state of a member.
#[derive(Clone, Debug)]
pub struct Start {
    /// Member id.
    pub id: MemberId,
    /// Must be higher than all incarnations used before.
    pub incarnation: Incarnation,
    /// Name, address and tags.
    pub profile: Profile,
    /// Shared keys, if any.
    pub keys: KeyRing,
    /// Settings of the protocol.
    pub settings: Settings,
    /// Seed of the random number generator.
    pub seed: [u8; 32],
    /// Current time in ms. Only differences matter.
    pub now_ms: u64,
}

/// A datagram to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Datagram {
    /// Address of the receiver.
    pub to: SocketAddr,
    /// At most [`MAX_DATAGRAM_BYTES`](crate::codec::MAX_DATAGRAM_BYTES).
    pub bytes: Vec<u8>,
}

/// Actions for the caller.
#[derive(Debug, Default)]
pub struct Output {
    /// Datagrams to send. Losing one is harmless.
    pub send: Vec<Datagram>,
    /// Resolve the seeds and call [`Swim::join`] for each address.
    pub try_seeds: bool,
    /// Events for the log.
    pub events: Vec<Event>,
}

/// An event for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The state of a member changed.
    StateChanged {
        /// Member id.
        id: MemberId,
        /// Name of the member.
        name: String,
        /// Id of its `raft`, once that has set it.
        node: Option<u64>,
        /// Gossip address of the member.
        address: SocketAddr,
        /// Previous state; None if the member was unknown.
        before: Option<State>,
        /// New state.
        after: State,
        /// Incarnation that the new state refers to.
        incarnation: Incarnation,
    },
    /// Another member reported this member as suspect, dead or left. This member refuted it with a
    /// new incarnation.
    Refuted {
        /// The reported state.
        claim: State,
        /// The new incarnation of this member.
        incarnation: Incarnation,
    },
    /// Another process uses the id of this member: a copied data directory, or an earlier process
    /// of this member.
    IdConflict {
        /// Address of the other process.
        address: SocketAddr,
    },
    /// A datagram was dropped.
    Dropped {
        /// Address of the sender.
        from: SocketAddr,
        /// The reason.
        reason: DropReason,
    },
    /// A member was not added: there are too many.
    TableFull {
        /// Member id.
        id: MemberId,
    },
    /// This process was paused: stopped, swapped out, or suspended with its machine.
    WasPaused {
        /// Length of the pause in ms.
        away_ms: u64,
    },
}

/// Why a datagram was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DropReason {
    /// Invalid header, checksum or encryption.
    #[error(transparent)]
    Datagram(#[from] DatagramError),
    /// Invalid body.
    #[error(transparent)]
    Malformed(#[from] MalformedBody),
}

/// The protocol state of one member.
pub struct Swim {
    settings: Settings,
    rng: ChaCha12Rng,
    codec: Codec,
    id: MemberId,
    own: Status,
    profile: Profile,
    table: Table,
    pending: Dissemination,
    probe: Option<Probe>,
    relays: Relays,
    health: Health,
    timers: Timers,
    last_seq: u64,
    sync_cursor: MemberId,
    view_version: u64,
    unreadable_cluster: Option<u128>,
    seeds_tried: bool,
    output: Output,
}

impl Swim {
    /// Creates a member that knows no other member.
    pub fn new(start: Start) -> Self {
        let mut rng = ChaCha12Rng::from_seed(start.seed);
        let timers = Timers::start(start.now_ms, &start.settings, &mut rng);
        Self {
            codec: Codec::new(start.profile.tags.cluster, start.keys),
            id: start.id,
            own: Status::new(State::Alive, start.incarnation),
            profile: start.profile,
            table: Table::default(),
            pending: Dissemination::default(),
            probe: None,
            relays: Relays::default(),
            health: Health::new(start.settings.health_max),
            timers,
            last_seq: u64::from(rng.random::<u32>()),
            sync_cursor: MemberId(0),
            view_version: 1,
            unreadable_cluster: None,
            seeds_tried: false,
            output: Output::default(),
            settings: start.settings,
            rng,
        }
    }

    /// Handles a received datagram. Invalid datagrams cannot cause a panic.
    pub fn handle(&mut self, now_ms: u64, from: SocketAddr, datagram: &[u8]) -> Output {
        self.detect_pause(now_ms);
        self.receive(now_ms, from, datagram);
        self.finish()
    }

    /// Runs the timers. Call it at [`Swim::next_tick_ms`]; other times are harmless.
    pub fn tick(&mut self, now_ms: u64) -> Output {
        self.detect_pause(now_ms);
        self.run_timers(now_ms);
        self.finish()
    }

    /// Asks the member at `address` to add this member.
    pub fn join(&mut self, address: SocketAddr) -> Output {
        self.send_join(address, None);
        std::mem::take(&mut self.output)
    }

    /// Leaves the group. This member still answers probes.
    pub fn leave(&mut self) -> Output {
        if self.own.state != State::Left {
            self.own.state = State::Left;
            self.probe = None;
            self.disseminate_own_update();
            self.gossip_to(usize::MAX);
        }
        std::mem::take(&mut self.output)
    }

    /// Undoes [`Swim::leave`].
    pub fn cancel_leave(&mut self) {
        if self.own.state == State::Left {
            self.raise_incarnation(self.own.incarnation);
        }
    }

    /// Uses other keys from now on.
    pub fn set_keys(&mut self, keys: KeyRing) {
        self.codec.keys = keys;
    }

    /// Replaces the tags. [`Tags::check`] must have accepted them.
    pub fn set_tags(&mut self, tags: Tags) {
        if self.profile.tags == tags {
            return;
        }
        self.codec.cluster = tags.cluster;
        self.profile.tags = tags;
        let codec = self.codec.clone();
        let foreign = self.table.retain(|entry| codec.is_compatible(entry.profile.tags.cluster));
        self.drop_updates(&foreign);
        self.announce_profile();
    }

    /// Changes the address at which the other members reach this one.
    pub(crate) fn set_address(&mut self, address: SocketAddr) {
        self.profile.address = address;
        self.announce_profile();
    }

    fn announce_profile(&mut self) {
        match self.own.state {
            State::Left => self.view_version += 1,
            State::Alive | State::Suspect | State::Dead => {
                self.raise_incarnation(self.own.incarnation);
            }
        }
    }

    /// Returns the id of this member.
    pub fn id(&self) -> MemberId {
        self.id
    }

    /// Returns the state (alive or left) and the incarnation of this member.
    pub fn own_status(&self) -> Status {
        self.own
    }

    /// Returns name, address and tags of this member.
    pub fn profile(&self) -> &Profile {
        &self.profile
    }

    /// Changes whenever [`Swim::view`], [`Swim::unreadable_cluster`] or [`Swim::seeds_tried`]
    /// changes. Starts at 1.
    pub fn view_version(&self) -> u64 {
        self.view_version
    }

    /// Returns all members, including this one, sorted by id.
    pub fn view(&self) -> Vec<(MemberId, Status, &Profile)> {
        let others = self.table.iter().map(|(id, entry)| (id, entry.status, &entry.profile));
        let mut view: Vec<_> = others.chain([(self.id, self.own, &self.profile)]).collect();
        view.sort_unstable_by_key(|(id, ..)| *id);
        view
    }

    /// Returns a cluster whose gossip has another key or version. Set only while this member has no
    /// cluster.
    pub fn unreadable_cluster(&self) -> Option<u128> {
        self.unreadable_cluster
    }

    /// Records that each seed has been resolved, or has failed to resolve.
    pub fn note_seeds_tried(&mut self) {
        if !self.seeds_tried {
            self.seeds_tried = true;
            self.view_version += 1;
        }
    }

    /// Returns true after [`Swim::note_seeds_tried`].
    pub fn seeds_tried(&self) -> bool {
        self.seeds_tried
    }

    /// Detects a pause of this process and extends all suspicions.
    fn detect_pause(&mut self, now_ms: u64) {
        let late_ms = now_ms.saturating_sub(self.timers.planned_ms);
        if late_ms > PAUSE_THRESHOLD_MS {
            self.table.extend_suspicions(late_ms);
            self.probe = None;
            self.health.worsen(1);
            self.output.events.push(Event::WasPaused { away_ms: late_ms });
        }
        self.timers.planned_ms = self.timers.planned_ms.max(now_ms);
    }

    fn finish(&mut self) -> Output {
        self.timers.planned_ms = self.timers.planned_ms.max(self.next_tick_ms());
        std::mem::take(&mut self.output)
    }
}
