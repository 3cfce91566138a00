//! Raises the [fence](protocol::tables::lineage) when an archiver has found the note of a successor, and decides when the cluster must look for one.
//!
//! After a *gap*, which is more than 10 s without a running leader, a restore may have replaced the cluster. So effects wait until a look at
//! the bucket has succeeded, and writes wait for up to 3 s. Without a gap, nothing waits for the bucket.
//!
//! Each node keeps the last moment at which the cluster was *sure*: it had a leader, and no gap since its last look. A sure leader moves that
//! moment on, and greetings spread it. So a new leader inherits both the certainty and the doubt, and needs no entry for that. A node
//! that has just started knows no such moment, unless a peer does.

use protocol::tables::lineage::{Change, Lineage, Succession};

/// A failover is over sooner, and a restore waits longer.
pub const GAP_MS: u64 = 10_000;
/// Writes wait no longer, because they must not depend on the bucket.
const WRITE_WAIT_MS: u64 = 3_000;

/// What one node knows about notes and gaps. Times are those of its steady clock, which also counts while the process is stopped.
#[derive(Debug, Default)]
pub struct Fence {
    /// Whether this node starts an archiver when it leads.
    pub has_archiver: bool,
    /// What the last look has found.
    note: Option<Succession>,
    /// It is negative if that was before this process has started.
    sure_at_ms: Option<i64>,
    /// When the machine has last woken up. What was asked before that says nothing about the time of its sleep.
    woke_at_ms: u64,
    /// Since when this node leads, and waits for a look.
    waits_since_ms: Option<u64>,
    now_ms: u64,
    wall_ms: Option<u64>,
}

impl Fence {
    /// Call it before all else in each turn.
    pub fn advance(&mut self, (wall_ms, steady_ms): (u64, u64), leads: bool, lineage: &Lineage) {
        let passed_ms = steady_ms.saturating_sub(self.now_ms);
        let passed_on_wall_ms = self.wall_ms.map_or(0, |before| wall_ms.saturating_sub(before));
        (self.now_ms, self.wall_ms) = (steady_ms, Some(wall_ms));

        // The steady clock stands still while the whole machine is suspended.
        if passed_on_wall_ms > passed_ms + GAP_MS {
            (self.sure_at_ms, self.woke_at_ms) = (None, steady_ms);
        }
        self.note.take_if(|note| lineage.is_overruled(note));

        // If this leader ends before its fence is committed, the next one must not go on for long.
        if leads && self.is_sure() && self.due_entry(lineage).is_none() {
            self.note_sure(steady_ms, 0);
        }

        let is_new_gap = passed_ms.max(passed_on_wall_ms) > GAP_MS;
        let since_ms = self.waits_since_ms.filter(|_| !is_new_gap).unwrap_or(steady_ms);
        self.waits_since_ms = (leads && self.needs_look(lineage)).then_some(since_ms);
    }

    fn is_sure(&self) -> bool {
        !self.has_archiver || self.sure_ago_ms().is_some_and(|ago_ms| ago_ms <= GAP_MS)
    }

    /// Returns what a greeting tells a peer.
    pub fn sure_ago_ms(&self) -> Option<u64> {
        self.sure_at_ms.map(|at_ms| self.now_ms.saturating_add_signed(at_ms.saturating_neg()))
    }

    /// Takes an answer to a question of the time `asked_ms`. The time of the answer would not do, because a gap can lie between the two.
    pub fn note_sure(&mut self, asked_ms: u64, ago_ms: u64) {
        if (self.woke_at_ms..=self.now_ms).contains(&asked_ms) {
            let at_ms = asked_ms.cast_signed().saturating_sub_unsigned(ago_ms);
            self.sure_at_ms = self.sure_at_ms.max(Some(at_ms));
        }
    }

    /// Takes what a look has found. The archiver of release 0.1.22 does not say when it has begun.
    pub fn note_look(
        &mut self,
        began_ms: Option<u64>,
        note: Option<Succession>,
        lineage: &Lineage,
    ) {
        self.note = note.filter(|note| !lineage.is_overruled(note));
        if self.note.is_none() {
            self.note_sure(began_ms.unwrap_or(self.now_ms), 0);
        }
    }

    /// Ends the wait for a look, on the word of an admin. Returns whether there was one.
    pub fn overrule_gap(&mut self, lineage: &Lineage) -> bool {
        let has_waited = self.needs_look(lineage);
        if has_waited {
            self.note_sure(self.now_ms, 0);
        }
        has_waited
    }

    /// Whether the archiver must look at once.
    pub fn needs_look(&self, lineage: &Lineage) -> bool {
        !self.is_sure() && self.note.is_none() && lineage.fence.is_none()
    }

    /// Whether this leader has waited in vain for so long that writes go on.
    pub fn is_look_overdue(&self, lineage: &Lineage) -> bool {
        self.needs_look(lineage)
            && self.waits_since_ms.is_some_and(|since_ms| self.now_ms >= since_ms + WRITE_WAIT_MS)
    }

    /// Returns the entry that a leader must write.
    pub fn due_entry(&self, lineage: &Lineage) -> Option<Change> {
        let is_new = |note: &&Succession| lineage.fence.is_none() && !lineage.is_overruled(note);
        self.note.as_ref().filter(is_new).cloned().map(Change::Fence)
    }

    /// Whether a leader must neither take nor refuse a write yet.
    pub fn holds_writes(&self, lineage: &Lineage) -> bool {
        self.due_entry(lineage).is_some()
            || self.needs_look(lineage) && !self.is_look_overdue(lineage)
    }

    /// Whether no effect may start. The note stops the effects of this leader even before its entry is committed.
    pub fn stops_effects(&self, lineage: &Lineage) -> bool {
        lineage.fence.is_some() || self.note.is_some() || !self.is_sure()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets it run for so long, in turns of 100 ms.
    fn run(fence: &mut Fence, leads: bool, ms: u64) {
        for _ in 0..ms / 100 {
            jump(fence, leads, 100, 100);
        }
    }

    fn jump(fence: &mut Fence, leads: bool, wall_ms: u64, steady_ms: u64) {
        let clocks = (fence.wall_ms.unwrap_or(0) + wall_ms, fence.now_ms + steady_ms);
        fence.advance(clocks, leads, &Lineage::default());
    }

    fn started() -> Fence {
        Fence { has_archiver: true, ..Fence::default() }
    }

    fn sure_leader() -> Fence {
        let mut fence = started();
        run(&mut fence, true, 100);
        fence.note_look(Some(fence.now_ms), None, &Lineage::default());
        run(&mut fence, true, 60_000);
        fence
    }

    /// Returns whether writes and effects wait.
    fn waits(fence: &Fence) -> (bool, bool) {
        (fence.holds_writes(&Lineage::default()), fence.stops_effects(&Lineage::default()))
    }

    #[test]
    fn after_a_gap_writes_wait_for_three_seconds_and_effects_until_a_look() {
        for (wall_ms, steady_ms) in [(10_100, 10_100), (60_000, 0)] {
            let mut fence = sure_leader();
            assert_eq!(waits(&fence), (false, false));
            let before_ms = fence.now_ms - 1;

            jump(&mut fence, true, wall_ms, steady_ms);
            run(&mut fence, true, 2_900);
            assert_eq!(waits(&fence), (true, true));
            fence.note_look(Some(before_ms), None, &Lineage::default());
            assert_eq!(waits(&fence), (true, true), "that look has begun before the gap");
            run(&mut fence, true, 3_600_000);
            assert_eq!(waits(&fence), (false, true));

            fence.note_look(Some(fence.now_ms), None, &Lineage::default());
            assert_eq!(waits(&fence), (false, false));
        }
    }

    #[test]
    fn new_leader_inherits_certainty_and_doubt() {
        for (frozen_ms, is_stopped) in [(5_000, false), (11_000, true)] {
            let mut old = sure_leader();
            jump(&mut old, true, frozen_ms, frozen_ms);
            run(&mut old, true, 1_000);

            let mut new = started();
            run(&mut new, false, 200);
            new.note_sure(100, old.sure_ago_ms().unwrap());
            run(&mut new, false, 2_000);
            run(&mut new, true, 60_000);
            assert_eq!(waits(&new), (false, is_stopped), "{frozen_ms}");
        }
    }
}
