//! The clusters, their clients, the bank, and what must hold for them.

use std::collections::{BTreeMap, BTreeSet};

use protocol::client::operator::Request;
use protocol::tables::lineage::{Change, FenceStatus, Lineage};
use raft::pipeline::digest_entries::{Fence, GAP_MS};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::super::prefix::NOTE;

pub(super) const STEP_MS: u64 = 100;
/// The wall clock at the start.
pub(super) const WALL_MS: u64 = 1 << 40;
pub(super) const OLD: &str = "000000000000000000000000000000aa";
const UPLOAD_MS: u64 = 2_000;
/// A write must survive if the bucket was up for this long before it, and both the bucket and a leader for this long after it.
const FAIR_MS: u64 = 7_000;
const CALL_MS: u64 = 10_000;
/// A new balance is due at this interval.
const BALANCE_MS: u64 = 5_000;

/// A payout is known by its balance, and by the id that its effect has for the bank.
type Payout = (u64, u64);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Entry {
    Command(Payout),
    Outcome(Payout),
    Other,
}

/// One start of one node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Process {
    cluster: usize,
    node: usize,
    started_at_ms: u64,
}

#[derive(Default)]
struct Node {
    /// `None` while it is off.
    process: Option<(u64, Fence)>,
    /// It boots or thaws at this time.
    away_until_ms: u64,
}

#[derive(Default)]
pub(super) struct Cluster {
    id: String,
    nodes: Vec<Node>,
    leader: Option<usize>,
    log: Vec<Entry>,
    lineage: Lineage,
    /// The attempt of the leader, and when it ends.
    running: Option<(Payout, u64)>,
    /// The acknowledged writes of the last moments, with their times.
    recent: Vec<(Payout, u64)>,
    /// When it has last had a leader that runs.
    led_at_ms: u64,
    /// Whether it has a reason to wait for a look.
    may_doubt: bool,
}

pub(super) struct World {
    seed: u64,
    pub(super) rng: StdRng,
    pub(super) now_ms: u64,
    pub(super) clusters: Vec<Cluster>,
    /// The cluster that has begun last, or that an admin has let go on.
    live: usize,

    /// By their clusters and their names.
    pub(super) notes: BTreeMap<(String, String), Vec<u8>>,
    /// The uploaded log of each cluster, and the time of its last file.
    pub(super) archives: BTreeMap<String, (Vec<Entry>, u64)>,
    pub(super) ignores_conditions: bool,
    bucket_up_at_ms: u64,
    /// The call of an overrule waits for its reversal until then.
    admin_waits_until_ms: u64,

    /// The id that a restore has left in each directory.
    pub(super) directories: [Option<String>; 2],
    pub(super) has_asked_to_replace: bool,
    /// It drops an id that it knows.
    bank: BTreeSet<Payout>,
    /// The writes that no restore may lose.
    owed: BTreeSet<Payout>,

    pub(super) counts: BTreeMap<&'static str, u64>,
    lines: Vec<String>,
}

impl Node {
    fn runs(&self, now_ms: u64) -> bool {
        self.process.is_some() && now_ms >= self.away_until_ms
    }
}

impl Cluster {
    fn new(id: String, log: Vec<Entry>, nodes: usize) -> Self {
        let nodes = std::iter::repeat_with(Node::default).take(nodes).collect();
        Self { id, nodes, log, may_doubt: true, ..Self::default() }
    }

    /// Boots the nodes whose time has come, and lets those that run see their clocks and greet each other.
    fn run_nodes(&mut self, now_ms: u64) {
        for (at, node) in
            self.nodes.iter_mut().enumerate().filter(|(_, node)| now_ms >= node.away_until_ms)
        {
            let (started_at_ms, fence) =
                node.process.get_or_insert_with(|| (now_ms, Fence::default()));
            fence.has_archiver = true;
            let clocks = (WALL_MS + now_ms, now_ms - *started_at_ms);
            fence.advance(clocks, self.leader == Some(at), &self.lineage);
        }

        let running = self.nodes.iter_mut().filter(|node| node.runs(now_ms));
        let mut running: Vec<_> = running.filter_map(|node| node.process.as_mut()).collect();
        let Some(ago_ms) = running.iter().filter_map(|(_, fence)| fence.sure_ago_ms()).min() else {
            return;
        };
        for (started_at_ms, fence) in &mut running {
            fence.note_sure(now_ms - *started_at_ms, ago_ms);
        }
    }

    /// A frozen leader stays until the others have elected a new one. Returns whether a leader runs, and has a majority.
    fn elect(&mut self, now_ms: u64, rng: &mut StdRng) -> bool {
        let running: Vec<_> =
            (0..self.nodes.len()).filter(|at| self.nodes[*at].runs(now_ms)).collect();
        let has_majority = 2 * running.len() > self.nodes.len();
        let leader_runs = self.leader.is_some_and(|at| running.contains(&at));
        let leader_is_off = self.leader.is_some_and(|at| self.nodes[at].process.is_none());

        let before = self.leader;
        if leader_is_off || leader_runs && !has_majority {
            self.leader = None;
        } else if !leader_runs && has_majority && rng.random_ratio(1, 5) {
            self.leader = running.choose(rng).copied();
        }
        if self.leader != before {
            self.running = None;
        }

        self.may_doubt |= !has_majority || now_ms > self.led_at_ms + GAP_MS / 2;
        if leader_runs && has_majority {
            self.led_at_ms = now_ms;
        }
        leader_runs && has_majority
    }

    fn fence_of_leader(&self) -> Option<&Fence> {
        Some(&self.nodes[self.leader?].process.as_ref()?.1)
    }

    fn fold(&mut self, change: &Change) {
        self.lineage.fold(change);
        self.log.push(Entry::Other);
    }

    fn waiting_effect(&self) -> Option<Payout> {
        // Effects end in their order.
        let commands = self
            .log
            .iter()
            .filter_map(|entry| if let Entry::Command(it) = entry { Some(*it) } else { None });
        let ended = self.log.iter().filter(|entry| matches!(entry, Entry::Outcome(_))).count();
        commands.into_iter().nth(ended)
    }
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let old = Cluster::new(OLD.to_owned(), Vec::new(), *[1, 3].choose(&mut rng).unwrap());
        Self {
            seed,
            now_ms: 0,
            clusters: vec![old],
            live: 0,
            notes: BTreeMap::new(),
            archives: BTreeMap::new(),
            ignores_conditions: rng.random_ratio(1, 4),
            bucket_up_at_ms: 0,
            admin_waits_until_ms: 0,
            directories: [None, None],
            has_asked_to_replace: false,
            bank: BTreeSet::new(),
            owed: BTreeSet::new(),
            counts: BTreeMap::new(),
            lines: Vec::new(),
            rng,
        }
    }

    pub(super) fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    pub(super) fn trace(&mut self, line: &str) {
        self.lines.push(format!("{:>7} ms  {line}", self.now_ms));
    }

    pub(super) fn failure(&self, what: &str) -> String {
        format!(
            "{}\nFIRST_SEED={} SEEDS=1, at {} ms: {what}",
            self.lines.join("\n"),
            self.seed,
            self.now_ms
        )
    }

    pub(super) fn is_bucket_down(&self) -> bool {
        self.now_ms < self.bucket_up_at_ms
    }

    pub(super) fn is_frozen(&self, process: Process) -> bool {
        !self.clusters[process.cluster].nodes[process.node].runs(self.now_ms)
    }

    /// Returns each node that believes that it leads, with the id of its cluster.
    pub(super) fn leaders(&self) -> Vec<(Process, String)> {
        let leader = |(at, cluster): (usize, &Cluster)| {
            let node = cluster.leader?;
            let started_at_ms = cluster.nodes[node].process.as_ref()?.0;
            Some((Process { cluster: at, node, started_at_ms }, cluster.id.clone()))
        };
        self.clusters.iter().enumerate().filter_map(leader).collect()
    }

    /// What a leader answers its archiver.
    pub(super) fn answer(&mut self, process: Process, request: &Request) -> FenceStatus {
        let needs_reversal = process.cluster == 0 && self.now_ms < self.admin_waits_until_ms;
        if needs_reversal && matches!(request, Request::NoteReversal) {
            self.commit_overrule();
        }

        let Cluster { nodes, lineage, running, log, .. } = &mut self.clusters[process.cluster];
        let (_, fence) = nodes[process.node].process.as_mut().unwrap();
        if let Request::NoteSuccessor { note, began_ms } = request {
            fence.note_look(*began_ms, note.clone(), lineage);
        }
        let is_settled = lineage.fence.is_some() && running.is_none();
        FenceStatus {
            lineage: lineage.clone(),
            now_ms: Some(self.now_ms - process.started_at_ms),
            needs_look: fence.needs_look(lineage),
            settled_at: is_settled.then_some(log.len() as u64),
            has_archiver: true,
            needs_reversal,
        }
    }

    /// Returns the new time.
    pub(super) fn step(&mut self) -> u64 {
        self.now_ms += STEP_MS;
        for at in 0..self.clusters.len() {
            self.clusters[at].run_nodes(self.now_ms);
            let is_led = self.clusters[at].elect(self.now_ms, &mut self.rng);
            self.note_owed(at, is_led);
            if is_led {
                self.raise_fence(at);
                self.take_write(at);
                self.perform_effect(at);
                self.upload(at);
            }
        }
        self.now_ms
    }

    fn raise_fence(&mut self, at: usize) {
        let cluster = &mut self.clusters[at];
        let fence = cluster.fence_of_leader().unwrap();
        let (is_overdue, has_doubt) =
            (fence.is_look_overdue(&cluster.lineage), fence.stops_effects(&cluster.lineage));
        let due = fence.due_entry(&cluster.lineage);
        let is_needless = is_overdue && !cluster.may_doubt;
        cluster.may_doubt &= has_doubt;

        // Its commit takes a while, in which the leader can fail.
        if let Some(change) = due.filter(|_| self.rng.random_ratio(1, 3)) {
            cluster.fold(&change);
            self.trace(&format!("cluster {at} has raised its fence"));
            self.count("fences");
        }
        assert!(
            !is_needless,
            "{}",
            self.failure(&format!("cluster {at} has kept a leader, but waits for its bucket"))
        );
    }

    /// The clients ask each cluster that answers for the last balances, again and again. Sometimes there are none for minutes.
    fn take_write(&mut self, at: usize) {
        let is_idle = (self.now_ms / 150_000 + self.seed).is_multiple_of(3);
        let balance = (self.now_ms / BALANCE_MS).saturating_sub(self.rng.random_range(0..3));
        let cluster = &mut self.clusters[at];
        let takes_writes = cluster.lineage.fence.is_none()
            && !cluster.fence_of_leader().unwrap().holds_writes(&cluster.lineage);
        let is_paid =
            |entry: &Entry| matches!(entry, Entry::Command((paid, _)) if *paid == balance);

        if takes_writes && !is_idle && !cluster.log.iter().any(is_paid) {
            let payout = (balance, self.rng.random());
            cluster.log.push(Entry::Command(payout));
            cluster.recent.push((payout, self.now_ms));
        }
    }

    fn note_owed(&mut self, at: usize, is_led: bool) {
        let (now_ms, up_at_ms) = (self.now_ms, self.bucket_up_at_ms);
        let recent = &mut self.clusters[at].recent;
        recent.retain(|(_, at_ms)| is_led && up_at_ms + FAIR_MS <= *at_ms);
        let settled: Vec<_> =
            recent.extract_if(.., |(_, at_ms)| *at_ms + FAIR_MS <= now_ms).collect();
        if !settled.is_empty() {
            self.owed.extend(settled.into_iter().map(|(payout, _)| payout));
            self.check_nothing_is_lost();
        }
    }

    fn perform_effect(&mut self, at: usize) {
        let cluster = &mut self.clusters[at];
        if let Some((payout, _)) =
            cluster.running.take_if(|(_, ends_at_ms)| self.now_ms >= *ends_at_ms)
        {
            cluster.log.push(Entry::Outcome(payout));
        }
        let is_stopped = cluster.running.is_some()
            || cluster.fence_of_leader().unwrap().stops_effects(&cluster.lineage);
        let Some(payout) = (!is_stopped).then(|| cluster.waiting_effect()).flatten() else {
            return;
        };
        cluster.running = Some((payout, self.now_ms + self.rng.random_range(0..3_000)));

        assert_eq!(at, self.live, "{}", self.failure("a cluster that is replaced pays"));
        let mut of_balance = self.bank.range((payout.0, 0)..=(payout.0, u64::MAX));
        let is_twice = of_balance.any(|earlier| *earlier != payout && self.owed.contains(earlier));
        assert!(!is_twice, "{}", self.failure("a balance is paid twice"));
        self.bank.insert(payout);
    }

    fn upload(&mut self, at: usize) {
        let Cluster { id, log, .. } = &self.clusters[at];
        let is_new = self.archives.get(id).is_none_or(|(stored, _)| stored.len() < log.len());
        if self.now_ms.is_multiple_of(UPLOAD_MS) && !self.is_bucket_down() && is_new {
            self.archives.insert(id.clone(), (log.clone(), self.now_ms));
        }
    }

    /// Its operator resumes the effects at once.
    pub(super) fn begin_successor(&mut self, id: String, log: Vec<Entry>) {
        self.trace(&format!("cluster {} begins, as {id}", self.clusters.len()));
        self.count("successors");
        // An overrule can overtake its start.
        let is_live = !self.notes.contains_key(&(id.clone(), NOTE.to_owned()));
        self.clusters.push(Cluster::new(id, log, *[1, 3].choose(&mut self.rng).unwrap()));
        if is_live {
            self.live = self.clusters.len() - 1;
            self.check_nothing_is_lost();
        }
    }

    fn give_up_the_others(&mut self) {
        let log = &self.clusters[self.live].log;
        self.owed.retain(|payout| log.contains(&Entry::Command(*payout)));
        self.clusters.iter_mut().for_each(|cluster| cluster.recent.clear());
    }

    fn check_nothing_is_lost(&self) {
        let log = &self.clusters[self.live].log;
        let lost = self.owed.iter().find(|payout| !log.contains(&Entry::Command(**payout)));
        assert_eq!(lost, None, "{}", self.failure("an acknowledged write is lost"));
    }

    /// An admin asks the old cluster to go on.
    pub(super) fn overrule(&mut self) {
        if self.clusters[0].lineage.fence.is_some() {
            self.admin_waits_until_ms = self.now_ms + CALL_MS;
            self.trace("an admin wants to overrule the note of cluster 0");
        }
    }

    /// It fails without a leader. The admin has switched the successors off, and they come back when the old cluster has deleted its note.
    fn commit_overrule(&mut self) {
        self.admin_waits_until_ms = 0;
        let old = &mut self.clusters[0];
        let Some(note) = old.lineage.fence.as_ref().filter(|_| old.led_at_ms == self.now_ms) else {
            return;
        };
        old.fold(&Change::Overrule { note: note.id.clone(), user: "admin".to_owned() });
        for node in self.clusters[1..].iter_mut().flat_map(|cluster| &mut cluster.nodes) {
            *node = Node { process: None, away_until_ms: u64::MAX };
        }
        self.live = 0;
        self.give_up_the_others();
        self.trace("an admin overrules the note of cluster 0");
        self.count("overrules");
    }

    /// Whether the old cluster still has to tell the bucket of an overrule.
    pub(super) fn is_overrule_open(&self) -> bool {
        let note = self.notes.get(&(OLD.to_owned(), NOTE.to_owned()));
        let note = note.map(|json| serde_json::from_slice(json).unwrap());
        note.is_some_and(|note| self.clusters[0].lineage.is_overruled(&note))
    }

    pub(super) fn take_bucket_down(&mut self) {
        let ms = *[300, 4_000, 30_000, 100_000].choose(&mut self.rng).unwrap();
        self.bucket_up_at_ms = self.bucket_up_at_ms.max(self.now_ms + ms);
        self.trace(&format!("the bucket is down for {ms} ms"));
    }

    /// Kills or freezes one node of a cluster, or all. That also ends an earlier fault of these nodes.
    pub(super) fn fail_nodes(&mut self) {
        let at =
            if self.is_overrule_open() { 0 } else { self.rng.random_range(0..self.clusters.len()) };
        let ms = *[500, 5_000, 9_000, 12_000, 80_000, 200_000].choose(&mut self.rng).unwrap();
        let (kills, is_whole) = (self.rng.random_bool(0.5), self.rng.random_bool(0.5));
        let cluster = &mut self.clusters[at];
        let one = self.rng.random_range(0..cluster.nodes.len());

        for (_, node) in
            cluster.nodes.iter_mut().enumerate().filter(|(at, _)| is_whole || *at == one)
        {
            node.away_until_ms = self.now_ms + ms;
            node.process.take_if(|_| kills);
        }
        let (what, how) =
            (if is_whole { "all nodes" } else { "a node" }, if kills { "off" } else { "frozen" });
        self.trace(&format!("cluster {at} has {what} {how} for {ms} ms"));
    }

    /// The bucket and the old cluster come back first, so that an overrule is complete when the successors do.
    pub(super) fn heal(&mut self) {
        self.bucket_up_at_ms = self.bucket_up_at_ms.min(self.now_ms);
        for (at, cluster) in self.clusters.iter_mut().enumerate() {
            let back_at_ms = self.now_ms + if at == 0 { 0 } else { 30_000 };
            cluster
                .nodes
                .iter_mut()
                .for_each(|node| node.away_until_ms = node.away_until_ms.min(back_at_ms));
        }
        self.trace("the faults end");
    }

    /// Returns the clusters that take writes and perform effects.
    pub(super) fn working(&self) -> Vec<usize> {
        let works = |at: &usize| {
            let cluster = &self.clusters[*at];
            cluster.fence_of_leader().is_some_and(|fence| !fence.stops_effects(&cluster.lineage))
        };
        (0..self.clusters.len()).filter(works).collect()
    }

    pub(super) fn check_end(&self) {
        assert_eq!(self.working(), [self.live], "{}", self.failure("these clusters work"));
        self.check_nothing_is_lost();
    }
}
