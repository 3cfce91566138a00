//! Where commands wait while the node has as many in progress as it can do at once.
//!
//! More commands in the pipeline would not make it faster, but delay all others. So each takes a
//! [`Place`], by its size, until it is answered. The connections get free places in turns. One that
//! has many commands waiting is not read, which slows its sender down.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::{Mutex, Notify, Semaphore};

/// Weight of the commands in progress: 2.5 MiB, so two of 1 MiB. A slow disk does them within a tenth of a second.
const IN_PROGRESS_BYTES: usize = 5 << 19;
/// A command weighs this much more than its size.
const COMMAND_BYTES: usize = 512;
/// The only command of a connection needs no place, if it is shorter.
const QUIET_BYTES: usize = 4 << 10;
/// A connection is not read while its waiting commands weigh this much. The client library sends less.
const MAX_LANE_BYTES: usize = 8 << 20;
/// While all waiting commands weigh this much, no connection with one of them is read.
const MAX_WAITING_BYTES: usize = 128 << 20;

/// The places of a node.
#[derive(Debug)]
pub(crate) struct Intake {
    free: Semaphore,
    waiting: Line,
}

/// Number and weight of waiting commands.
#[derive(Debug, Default)]
struct Line {
    commands: AtomicUsize,
    bytes: AtomicUsize,
}

impl Default for Intake {
    fn default() -> Self {
        Self { free: Semaphore::new(IN_PROGRESS_BYTES), waiting: Line::default() }
    }
}

impl Intake {
    /// Number of commands that wait for a place.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.commands.load(Relaxed)
    }
}

/// The way of one connection to the places.
#[derive(Debug)]
pub(crate) struct Lane {
    intake: Arc<Intake>,
    /// Only its holder waits at the node. So the other connections come before the next command.
    turn: Mutex<()>,
    waiting: Line,
    shortened: Notify,
    places: AtomicUsize,
    is_of_peer: bool,
}

/// Counts a command as in progress until it is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    lane: Arc<Lane>,
    bytes: usize,
}

impl Lane {
    pub(crate) fn new(intake: &Arc<Intake>) -> Arc<Self> {
        Self::begin(intake, false)
    }

    /// A peer has given its commands places. The small ones need no second: they may be of quiet clients.
    pub(crate) fn of_peer(intake: &Arc<Intake>) -> Arc<Self> {
        Self::begin(intake, true)
    }

    fn begin(intake: &Arc<Intake>, is_of_peer: bool) -> Arc<Self> {
        Arc::new(Self {
            intake: Arc::clone(intake),
            turn: Mutex::default(),
            waiting: Line::default(),
            shortened: Notify::new(),
            places: AtomicUsize::new(0),
            is_of_peer,
        })
    }

    /// Returns a place for a command of this size, unless it must wait.
    pub(crate) fn try_enter(self: &Arc<Self>, command_bytes: usize) -> Option<Place> {
        let has_line = self.waiting.commands.load(Relaxed) > 0;
        let is_quiet = self.is_of_peer || !has_line && self.places.load(Relaxed) == 0;
        if is_quiet && command_bytes < QUIET_BYTES {
            return Some(self.place(0));
        } else if has_line {
            return None;
        }
        let permit = self.intake.free.try_acquire_many(weight(command_bytes)).ok()?;
        let bytes = permit.num_permits();
        permit.forget();
        Some(self.place(bytes))
    }

    /// Waits for its turn, then for `ready`, and then for a place.
    pub(crate) async fn enter(
        self: &Arc<Self>,
        command_bytes: usize,
        ready: impl Future<Output = ()>,
    ) -> Place {
        let weight = weight(command_bytes);
        let waits = Waits::begin(self, weight as usize);
        let _turn = self.turn.lock().await;
        ready.await;
        self.intake.free.acquire_many(weight).await.expect("it is never closed").forget();
        self.place(waits.bytes)
    }

    /// Whether the connection must not be read.
    pub(crate) fn is_jammed(&self) -> bool {
        let bytes = self.waiting.bytes.load(Relaxed);
        bytes >= MAX_LANE_BYTES
            || bytes > 0 && self.intake.waiting.bytes.load(Relaxed) >= MAX_WAITING_BYTES
    }

    /// Whether further commands must be refused. tarpc cannot stop reading, nor can HTTP/2 while it has
    /// many answers to send.
    pub(crate) fn is_overrun(&self) -> bool {
        self.waiting.bytes.load(Relaxed) >= 8 * MAX_LANE_BYTES
    }

    /// Waits until the connection may be read. Its waiting commands must be polled meanwhile.
    pub(crate) async fn until_clear(&self) {
        loop {
            let shortened = self.shortened.notified();
            if !self.is_jammed() {
                return;
            }
            shortened.await;
        }
    }

    fn place(self: &Arc<Self>, bytes: usize) -> Place {
        self.places.fetch_add(1, Relaxed);
        Place { lane: Arc::clone(self), bytes }
    }
}

fn weight(command_bytes: usize) -> u32 {
    u32::try_from((command_bytes + COMMAND_BYTES).min(IN_PROGRESS_BYTES)).expect("it is limited")
}

impl Drop for Place {
    fn drop(&mut self) {
        self.lane.places.fetch_sub(1, Relaxed);
        self.lane.intake.free.add_permits(self.bytes);
    }
}

/// Counts a command as waiting until it is dropped.
struct Waits<'a> {
    lane: &'a Lane,
    bytes: usize,
}

impl<'a> Waits<'a> {
    fn begin(lane: &'a Lane, bytes: usize) -> Self {
        for line in [&lane.waiting, &lane.intake.waiting] {
            line.commands.fetch_add(1, Relaxed);
            line.bytes.fetch_add(bytes, Relaxed);
        }
        Self { lane, bytes }
    }
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        for line in [&self.lane.waiting, &self.lane.intake.waiting] {
            line.commands.fetch_sub(1, Relaxed);
            line.bytes.fetch_sub(self.bytes, Relaxed);
        }
        self.lane.shortened.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::{BoxFuture, poll_immediate};

    use super::*;

    const WEIGHT: usize = IN_PROGRESS_BYTES / 4;
    const LARGE: usize = WEIGHT - COMMAND_BYTES;

    /// Takes all places, and lets further commands wait.
    async fn flood(lane: &Arc<Lane>, waiting: usize) -> (Vec<Place>, Vec<BoxFuture<'_, Place>>) {
        let places = std::iter::from_fn(|| lane.try_enter(LARGE)).collect();
        let mut line: Vec<_> = (0..waiting).map(|_| lane.enter(LARGE, async {}).boxed()).collect();
        for command in &mut line {
            assert!(poll_immediate(command).await.is_none());
        }
        (places, line)
    }

    #[tokio::test]
    async fn connections_get_free_places_in_turns() {
        let intake = Arc::default();
        let (greedy, other) = (Lane::new(&intake), Lane::new(&intake));
        let (mut places, mut line) = flood(&greedy, 5).await;
        let (none, mut late) = flood(&other, 1).await;
        assert_eq!((places.len(), none.len(), intake.waiting()), (4, 0, 6));
        places.truncate(2);
        let _first = poll_immediate(&mut line[0]).await.unwrap();
        assert!(poll_immediate(&mut line[1]).await.is_none());
        assert!(poll_immediate(&mut late[0]).await.is_some());
    }

    #[tokio::test]
    async fn only_command_of_a_connection_does_not_wait_if_it_is_small() {
        let intake = Arc::default();
        let (greedy, quiet) = (Lane::new(&intake), Lane::new(&intake));
        let _flood = flood(&greedy, 1).await;
        let first = quiet.try_enter(256).unwrap();
        assert!(quiet.try_enter(256).is_none());
        drop(first);
        assert!(quiet.try_enter(256).is_some() && quiet.try_enter(QUIET_BYTES).is_none());
        let peer = Lane::of_peer(&intake);
        let _forwarded = flood(&peer, 1).await;
        assert!([256; 2].map(|bytes| peer.try_enter(bytes)).iter().all(Option::is_some));
    }

    #[tokio::test]
    async fn connection_is_read_again_when_a_waiting_command_gives_up() {
        let intake = Arc::default();
        let lane = Lane::new(&intake);
        let (places, mut line) = flood(&lane, MAX_LANE_BYTES.div_ceil(WEIGHT)).await;
        let mut clear = lane.until_clear().boxed();
        assert!(poll_immediate(&mut clear).await.is_none());
        line.pop();
        assert!(poll_immediate(&mut clear).await.is_some());
        drop((places, line));
        assert_eq!((intake.free.available_permits(), intake.waiting()), (IN_PROGRESS_BYTES, 0));
    }

    #[tokio::test]
    async fn many_waiting_commands_stop_only_their_own_connections() {
        let intake = Arc::default();
        let lanes = [(); 3].map(|()| Lane::new(&intake));
        let _one = flood(&lanes[0], 1).await;
        assert!(!lanes[0].is_jammed());
        let _many = flood(&lanes[1], MAX_WAITING_BYTES / WEIGHT).await;
        assert_eq!(lanes.each_ref().map(|lane| lane.is_jammed()), [true, true, false]);
    }
}
