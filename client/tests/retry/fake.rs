//! A fake node that gives scripted answers over a real connection.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use protocol::client::introduction::Introduction;
use protocol::client::operation::{Operate, OperationError, OperationOutcome};
use protocol::client::{
    Answer, ChangeSession, ClientService, JoinResponse, LeaderHint, LogFilter, MemberStatus,
    NodeStatus, OpenSession, Outcome, Query, QueryError, SessionChange, SessionOpened, Submit,
    SubmitError, Submitted, Watch, WatchError, WatchResponse, batch,
};
use protocol::token::{Denied, Role};
use protocol::wire::{Hello, Listener, Service};
use raft::session::granted_ttl_ms;
use raft_client::Endpoint;
use tarpc::context::Context;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// Default cluster id of fake nodes.
pub(crate) const CLUSTER: u128 = 0xc1;

/// How the node handles a command.
#[derive(Clone)]
pub(crate) enum Step {
    Say(SubmitError),
    /// Closes the connection without an answer.
    Break,
    Hang,
    /// Reports the command as applied after a notification.
    Wait(Arc<Notify>),
    SayAfter(Arc<Notify>, SubmitError),
}

/// A running fake node, stopped on drop.
pub(crate) struct Fake {
    pub(crate) endpoint: Endpoint,
    state: Arc<Mutex<State>>,
    running: JoinHandle<()>,
}

/// What the node will answer, and what it was asked. When a queue is empty, requests succeed.
#[derive(Default)]
pub(crate) struct State {
    /// This many of the first connections are never read after their hello.
    pub(crate) deaf_connections: u64,
    steps: VecDeque<Step>,
    pub(crate) failing_openings: VecDeque<SubmitError>,
    pub(crate) failing_changes: VecDeque<SubmitError>,
    pub(crate) failing_queries: VecDeque<QueryError>,
    pub(crate) failing_operations: VecDeque<OperationError>,
    members: Vec<MemberStatus>,
    pub(crate) role: Option<&'static str>,
    leader: Option<LeaderHint>,
    pub(crate) sessions: u64,
    pub(crate) connections: u64,
    pub(crate) asked_to_operate: u64,
    pub(crate) asked_for_members: u64,
    pub(crate) asked_for_status: u64,
    pub(crate) submits: Vec<Submit>,
    pub(crate) changes: Vec<(u64, SessionChange)>,
}

#[derive(Clone)]
struct Connection {
    state: Arc<Mutex<State>>,
    closed: Arc<Notify>,
}

impl State {
    fn is_deaf(&self) -> bool {
        self.connections <= self.deaf_connections
    }
}

impl Fake {
    pub(crate) async fn start() -> Self {
        Self::of_cluster(CLUSTER).await
    }

    pub(crate) async fn with(prepare: impl FnOnce(&mut State)) -> Self {
        let fake = Self::start().await;
        prepare(&mut fake.state());
        fake
    }

    pub(crate) async fn of_cluster(cluster: u128) -> Self {
        let listener = Listener::tcp("127.0.0.1:0").await.unwrap();
        let endpoint = listener.local_address().unwrap().to_string().parse().unwrap();
        let state = Arc::<Mutex<State>>::default();
        let running = tokio::spawn(listen(listener, cluster, Arc::clone(&state)));
        Self { endpoint, state, running }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Sets the answers to the next commands, in order. Later commands are applied.
    pub(crate) fn then(self, steps: impl IntoIterator<Item = Step>) -> Self {
        self.state().steps.extend(steps);
        self
    }

    /// Adds a node to the list that this node reports, as the leader if `leader` is set.
    pub(crate) fn knowing(self, other: &Fake, leader: bool) -> Self {
        let raft_address = other.endpoint.to_string();
        if leader {
            self.state().leader = Some(LeaderHint { node: 9, address: raft_address.clone() });
        }
        self.state().members.push(MemberStatus {
            name: "other".to_owned(),
            id: "0000000000000009".to_owned(),
            state: "alive".to_owned(),
            configured: "voter".to_owned(),
            raft_address,
            gossip_address: String::new(),
            http_address: String::new(),
        });
        self
    }

    /// Session and number of every command received.
    pub(crate) fn command_ids(&self) -> Vec<(u64, u64)> {
        self.state().submits.iter().map(|submit| (submit.session, submit.sequence)).collect()
    }

    /// Stops the node as a crash would. Returns its address, where nothing listens any more.
    pub(crate) async fn crash(mut self) -> Endpoint {
        self.running.abort();
        assert!((&mut self.running).await.unwrap_err().is_cancelled());
        self.endpoint.clone()
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        self.running.abort();
    }
}

async fn listen(listener: Listener, cluster: u128, state: Arc<Mutex<State>>) {
    // Connections close when the node stops.
    let mut connections = tokio::task::JoinSet::new();
    while let Ok(mut io) = listener.accept().await {
        let connection = Connection { state: Arc::clone(&state), closed: Arc::default() };
        let closed = Arc::clone(&connection.closed);
        connections.spawn(async move {
            let mut hello = Hello::new(Service::Client, cluster, 1, 1);
            hello.versions.1 = batch::VERSION;
            if hello.answer(&mut io, |_| Ok(())).await.is_err() {
                return;
            }
            connection.state.lock().unwrap().connections += 1;
            if connection.state.lock().unwrap().is_deaf() {
                std::future::pending::<()>().await;
            }
            tokio::select! {
                _ = batch::serve(io, connection.serve()) => {}
                () = closed.notified() => {}
            }
        });
    }
}

impl ClientService for Connection {
    async fn open_session(
        self,
        _: Context,
        request: OpenSession,
    ) -> Result<SessionOpened, SubmitError> {
        let mut state = self.state.lock().unwrap();
        if let Some(error) = state.failing_openings.pop_front() {
            return Err(error);
        }
        state.sessions += 1;
        let ttl_ms = granted_ttl_ms(request.ttl_ms);
        Ok(SessionOpened { session: 100 + state.sessions, ttl_ms })
    }

    async fn change_session(self, _: Context, request: ChangeSession) -> Result<(), SubmitError> {
        let mut state = self.state.lock().unwrap();
        state.changes.push((request.session, request.change));
        state.failing_changes.pop_front().map_or(Ok(()), Err)
    }

    async fn submit(self, _: Context, request: Submit) -> Result<Submitted, SubmitError> {
        let (step, index) = {
            let mut state = self.state.lock().unwrap();
            state.submits.push(request);
            (state.steps.pop_front(), state.submits.len() as u64)
        };
        match step {
            None => {}
            Some(Step::Say(error)) => return Err(error),
            Some(Step::Wait(released)) => released.notified().await,
            Some(Step::SayAfter(released, error)) => {
                released.notified().await;
                return Err(error);
            }
            Some(Step::Hang) => std::future::pending::<()>().await,
            Some(Step::Break) => {
                self.closed.notify_one();
                std::future::pending::<()>().await;
            }
        }
        Ok(Submitted { index, outcome: Outcome::Done(Bytes::from_static(b"done")) })
    }

    async fn query(self, _: Context, request: Query) -> Result<Answer, QueryError> {
        let answer = Answer { read_index: 1, outcome: Outcome::Done(request.query) };
        self.state.lock().unwrap().failing_queries.pop_front().map_or(Ok(answer), Err)
    }

    async fn status(self, _: Context) -> NodeStatus {
        let mut state = self.state.lock().unwrap();
        state.asked_for_status += 1;
        NodeStatus {
            name: "fake".to_owned(),
            id: "0000000000000001".to_owned(),
            role: state.role.unwrap_or("follower").to_owned(),
            leader: state.leader.clone(),
            machine_type: "kv".to_owned(),
            state_machine: "attached".to_owned(),
            member: "connected".to_owned(),
            ..NodeStatus::default()
        }
    }

    async fn members(self, _: Context) -> Vec<MemberStatus> {
        let mut state = self.state.lock().unwrap();
        state.asked_for_members += 1;
        state.members.clone()
    }

    async fn operate(self, _: Context, _: Operate) -> Result<OperationOutcome, OperationError> {
        let mut state = self.state.lock().unwrap();
        state.asked_to_operate += 1;
        let leader = LeaderHint { node: 9, address: "there:1".to_owned() };
        state.failing_operations.pop_front().map_or(Ok(OperationOutcome::Leads(leader)), Err)
    }

    async fn watch(self, _: Context, request: Watch) -> Result<WatchResponse, WatchError> {
        Ok(WatchResponse { entries: Vec::new(), next: request.from })
    }

    /// Never answers.
    async fn log_filter(self, _: Context, _: Option<String>) -> Result<LogFilter, String> {
        self.state.lock().unwrap().asked_to_operate += 1;
        std::future::pending().await
    }

    async fn join(self, _: Context) -> Result<JoinResponse, Denied> {
        Err(Denied { role: Role::Write, needed: Role::Join })
    }

    async fn set_keys(self, _: Context, _: String) -> Result<(), String> {
        Err("a fake has no key".to_owned())
    }

    async fn introduce(self, _: Context, _: String) -> Result<Introduction, Denied> {
        Err(Denied { role: Role::Write, needed: Role::Join })
    }
}
