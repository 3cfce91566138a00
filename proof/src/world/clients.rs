//! Simulated clients. Each client runs one operation at a time, with the retry rules of the client
//! library. A retry in a session keeps its sequence number, on any node. Without a session, a write
//! with an unknown outcome is not retried.

use bytes::Bytes;
use protocol::client::Outcome as CommandOutcome;
use raft::command::Kind;
use raft::consensus::NodeId;
use rand::RngExt;

use super::World;
use super::event::{Body, Call as Request, ClientTimer, Event, Packet, Reply};
use super::features::{COPY_READS, Feature, read_request};
use super::invariants::{Shown, take_state};
use super::plan::PlantedBug;
use super::queue::{MS, SECOND, Time};
use super::random::{Rng, stream};
use crate::history::kv::{decode, encode};
use crate::history::{Answer, Call, History, Operation, Outcome, PIECE_END};
use crate::kv_program::PACKAGE_REFUSAL;

/// Number of keys in use. A key is replaced after `OPERATIONS_PER_KEY` operations, to keep
/// histories short.
const KEYS: usize = 6;
const OPERATIONS_PER_KEY: u64 = 80;
/// Clients give up an operation after this time.
const TIMEOUT: Time = 12 * SECOND;

pub struct Clients {
    all: Vec<Client>,
    keys: [(u64, u64); KEYS],
    serial: u64,
    last_key: u64,
    /// Operations and their results, for the linearizability check.
    pub history: History,
    /// Number of operations that were answered.
    pub answered: u64,
    /// Clients start no new operations.
    pub stopped: bool,
    rng: Rng,
}

#[derive(Default)]
struct Client {
    session: u64,
    sequence: u64,
    /// Results of lower sequence numbers are known.
    acked_below: u64,
    target: usize,
    /// Counts attempts, over all operations.
    attempt: u64,
    in_progress: Option<InProgress>,
}

struct InProgress {
    task: Task,
    request: Request,
    invoked: Time,
    /// Whether an earlier attempt may have been applied.
    in_doubt: bool,
    /// When the last attempt was sent.
    asked: Time,
    /// What the answer shows, in runs with packages.
    shown: Option<Shown>,
}

enum Task {
    Open,
    Operation { key: String, call: Call, in_session: bool },
}

impl Clients {
    pub fn new(count: usize, seed: u64) -> Self {
        let mut keys = [(0, 0); KEYS];
        (0..).zip(&mut keys).for_each(|(number, key)| key.0 = number);
        Self {
            all: (0..count).map(|_| Client::default()).collect(),
            keys,
            serial: 0,
            last_key: KEYS as u64 - 1,
            history: History::default(),
            answered: 0,
            stopped: false,
            rng: stream(seed, "clients"),
        }
    }

    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// Returns whether no operation is in progress.
    pub fn are_idle(&self) -> bool {
        self.all.iter().all(|client| client.in_progress.is_none())
    }

    /// Returns all keys that were used so far.
    pub fn keys(&self) -> impl Iterator<Item = String> {
        (0..=self.last_key).map(name)
    }

    fn next_operation(&mut self) -> (String, Call) {
        let place = self.rng.random_range(0..KEYS);
        let (key, used) = &mut self.keys[place];
        *used += 1;
        if *used > OPERATIONS_PER_KEY {
            self.last_key += 1;
            (*key, *used) = (self.last_key, 1);
        }
        let key = *key;
        self.serial += 1;
        (name(key), self.next_call(key))
    }

    /// Returns a random call with a unique value. The number of the key decides which kinds of
    /// writes it gets.
    fn next_call(&mut self, key: u64) -> Call {
        let (serial, rng) = (self.serial, &mut self.rng);
        let reads = rng.random_bool(0.35);
        match key % 3 {
            _ if reads => Call::Get,
            0 => Call::Append(format!("{serial}{PIECE_END}")),
            1 => Call::Increment,
            _ => match rng.random_range(0..6) {
                0 => Call::Delete,
                1 => Call::CompareAndSet { expected: None, new: serial.to_string() },
                2 => {
                    let before = serial.saturating_sub(rng.random_range(1..30));
                    let (expected, new) = (Some(before.to_string()), serial.to_string());
                    Call::CompareAndSet { expected, new }
                }
                _ => Call::Put(serial.to_string()),
            },
        }
    }
}

fn name(key: u64) -> String {
    format!("k{key}")
}

fn shown(reply: &mut Reply, asked: Time) -> Option<Shown> {
    Some(match reply {
        Reply::Applied(entry, said) => Shown::Result { entry: *entry, result: said.clone(), asked },
        Reply::Read(_, said) => Shown::Read { state: take_state(said)?, asked },
        Reply::Recent(since, said) => Shown::CopyRead { state: take_state(said)?, since: *since },
        Reply::NotLeader(_)
        | Reply::Busy
        | Reply::NoRoom
        | Reply::Expired
        | Reply::Unknown
        | Reply::Leave(_) => return None,
    })
}

impl World {
    /// Handles a timer event of a client.
    pub fn client(&mut self, number: usize, wakeup: ClientTimer) {
        let client = &mut self.clients.all[number];
        match wakeup {
            ClientTimer::Next if client.in_progress.is_none() && !self.clients.stopped => {
                self.begin_operation(number);
            }
            ClientTimer::Timeout(attempt) if client.attempt == attempt => {
                if let Some(in_progress) = &mut client.in_progress {
                    in_progress.in_doubt = true;
                }
                self.retry(number, None);
            }
            ClientTimer::Retry(attempt) if client.attempt == attempt => self.attempt(number),
            ClientTimer::Next | ClientTimer::Timeout(_) | ClientTimer::Retry(_) => {}
        }
    }

    fn begin_operation(&mut self, number: usize) {
        let clients = &mut self.clients;
        let without = clients.rng.random_bool(0.1);
        let client = &mut clients.all[number];
        let (task, request) = if client.session == 0 && !without {
            let (kind, body) = (Kind::OpenSession, Bytes::new());
            let request = Request::Submit { kind, session: 0, sequence: 0, acked_below: 0, body };
            (Task::Open, request)
        } else {
            let (key, call) = clients.next_operation();
            let body = encode(&key, &call);
            let request = if matches!(call, Call::Get) {
                read_request(body, &self.plan, &mut clients.rng)
            } else {
                let (client, kind) = (&mut clients.all[number], Kind::Apply);
                let (session, sequence, acked_below) = if without {
                    (0, 0, 0)
                } else {
                    client.sequence += 1;
                    (client.session, client.sequence, client.acked_below)
                };
                Request::Submit { kind, session, sequence, acked_below, body }
            };
            (Task::Operation { key, call, in_session: !without }, request)
        };
        let invoked = self.now;
        let client = &mut self.clients.all[number];
        let (in_doubt, asked, shown) = (false, invoked, None);
        client.in_progress = Some(InProgress { task, request, invoked, in_doubt, asked, shown });
        self.attempt(number);
    }

    fn attempt(&mut self, number: usize) {
        let now = self.now;
        let client = &mut self.clients.all[number];
        let Some(in_progress) = &mut client.in_progress else { return };
        in_progress.asked = now;
        if now > in_progress.invoked + TIMEOUT {
            return self.give_up(number);
        }
        client.attempt += 1;
        let (attempt, to) = (client.attempt, client.target);
        let body = Body::Request(number, attempt, in_progress.request.clone());
        let late = self.clients.rng.random_range(600 * MS..1_500 * MS);
        self.at(late, Event::Client(number, ClientTimer::Timeout(attempt)));
        if let Some(delay) = self.network.deliver_client() {
            self.at(delay, Event::Packet(Box::new(Packet { from: None, to, body })));
        }
    }

    /// Retries at the known leader or a random node. Gives up if the request could be applied
    /// twice.
    fn retry(&mut self, number: usize, leader: Option<NodeId>) {
        let slots = self.slots.len();
        let hinted = leader.and_then(|leader| self.places.get(&leader)).copied();
        let pause = self.clients.rng.random_range(5 * MS..150 * MS);
        let client = &mut self.clients.all[number];
        client.target = hinted.unwrap_or_else(|| self.clients.rng.random_range(0..slots));
        client.attempt += 1;
        let attempt = client.attempt;
        let may_repeat = client
            .in_progress
            .as_ref()
            .is_some_and(|in_progress| !in_progress.in_doubt || in_progress.is_repeatable());
        if may_repeat {
            self.renumber(number);
            self.at(pause, Event::Client(number, ClientTimer::Retry(attempt)));
        } else {
            self.give_up(number);
        }
    }

    /// Planted violation: a retry gets a new sequence number.
    fn renumber(&mut self, number: usize) {
        let client = &mut self.clients.all[number];
        if self.plan.plant == Some(PlantedBug::RetryUnderNewNumber)
            && let Some(InProgress { request: Request::Submit { sequence, .. }, .. }) =
                &mut client.in_progress
            && client.session != 0
        {
            client.sequence += 1;
            *sequence = client.sequence;
        }
    }

    pub fn on_reply(&mut self, number: usize, attempt: u64, mut reply: Reply) {
        let client = &mut self.clients.all[number];
        if client.attempt != attempt {
            return;
        }
        let Some(in_progress) = &mut client.in_progress else { return };
        if self.plan.has(Feature::Packages) {
            in_progress.shown = shown(&mut reply, in_progress.asked);
        }
        match reply {
            Reply::Applied(index, mut outcome) => {
                let is_command = matches!(in_progress.task, Task::Operation { .. });
                self.check_acknowledged(index);
                if is_command && self.has_failed(index, &mut outcome) {
                    self.clients.answered += 1;
                    return self.end(number, Outcome::Refused { at: self.now });
                }
                self.finish(number, Some(index), &outcome);
            }
            Reply::Read(_, outcome) => self.finish(number, None, &outcome),
            Reply::Recent(since, outcome) => {
                // The check of the history then allows the promised age, and no more.
                in_progress.invoked = since;
                self.coverage.count(COPY_READS);
                self.finish(number, None, &outcome);
            }
            Reply::NotLeader(leader) => self.retry(number, leader),
            Reply::Busy => self.retry(number, None),
            Reply::Unknown => {
                in_progress.in_doubt = true;
                self.retry(number, None);
            }
            Reply::Expired => {
                // It is unknown whether an earlier attempt was applied.
                client.session = 0;
                self.end_without_result(number);
            }
            Reply::NoRoom => {
                self.check_refusal_for_room();
                self.end_without_result(number);
            }
            Reply::Leave(_) => {}
        }
    }

    fn finish(&mut self, number: usize, index: Option<u64>, said: &CommandOutcome) {
        let at = self.now;
        let client = &mut self.clients.all[number];
        let Some(in_progress) = &mut client.in_progress else { return };
        match (&in_progress.task, index) {
            (Task::Open, Some(session)) => {
                (client.session, client.sequence, client.acked_below) = (session, 0, 0);
                self.next(number);
            }
            (Task::Open, None) => {}
            _ if *said == CommandOutcome::Refused(PACKAGE_REFUSAL.into()) => {
                self.clients.answered += 1;
                self.end(number, Outcome::Refused { at });
            }
            (Task::Operation { .. }, Some(index))
                if self.features.exceptions.is_refused(index, said)
                    || self.plan.has_versions
                        && self.invariants.committed.is_refused(index, said) =>
            {
                // No package changes that.
                in_progress.shown = None;
                self.clients.answered += 1;
                self.end(number, Outcome::Refused { at });
            }
            (Task::Operation { call, .. }, _) => {
                let answer = match said {
                    CommandOutcome::Done(answer) => decode(call, answer),
                    // The command was applied, but its result is no longer stored.
                    CommandOutcome::Refused(_) | CommandOutcome::AlreadyApplied => Answer::Applied,
                };
                self.clients.answered += 1;
                self.end(number, Outcome::Ok { at, answer });
            }
        }
    }

    fn give_up(&mut self, number: usize) {
        self.coverage.count("operations that timed out");
        self.end_without_result(number);
    }

    fn end_without_result(&mut self, number: usize) {
        let client = &self.clients.all[number];
        let in_doubt = client.in_progress.as_ref().is_some_and(|in_progress| in_progress.in_doubt);
        let at = self.now;
        self.end(number, if in_doubt { Outcome::Unknown } else { Outcome::Refused { at } });
    }

    fn end(&mut self, number: usize, outcome: Outcome) {
        let client = &mut self.clients.all[number];
        client.attempt += 1;
        if let Some(InProgress { task, invoked, shown, .. }) = client.in_progress.take()
            && let Task::Operation { key, call, in_session } = task
        {
            if in_session {
                client.acked_below = client.sequence + 1;
            }
            let read_nothing = matches!(call, Call::Get) && !matches!(outcome, Outcome::Ok { .. });
            if !read_nothing {
                let operation = Operation { client: number as u64, key, call, invoked, outcome };
                match shown {
                    Some(shown) => self.invariants.answers.push(operation, shown),
                    None => self.clients.history.push(operation),
                }
            }
        }
        self.next(number);
    }

    fn next(&mut self, number: usize) {
        let client = &mut self.clients.all[number];
        client.in_progress = None;
        client.attempt += 1;
        let think = self.plan.think;
        let pause = self.clients.rng.random_range(think / 2..=think);
        self.at(pause, Event::Client(number, ClientTimer::Next));
    }
}

impl InProgress {
    /// Returns whether the request may be applied twice.
    fn is_repeatable(&self) -> bool {
        match &self.task {
            Task::Open | Task::Operation { call: Call::Get, .. } => true,
            Task::Operation { in_session, .. } => *in_session,
        }
    }
}
