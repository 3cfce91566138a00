use bytes::Bytes;
use proptest::prelude::*;
use protocol::client::SESSION_WINDOW;

use protocol::level::PAUSES;

use super::*;

const NO_TIME: u64 = 0;

fn open() -> Command {
    open_for(0)
}

fn open_for(ttl_ms: u64) -> Command {
    Command { body: Command::ttl_body(ttl_ms), ..of_kind(Kind::OpenSession, 0) }
}

fn of_kind(kind: Kind, session: u64) -> Command {
    let (time_ms, sequence, acked_below) = (NO_TIME, 0, 0);
    Command { kind, time_ms, session, sequence, acked_below, body: Bytes::new() }
}

fn command(session: u64, sequence: u64, acked_below: u64) -> Command {
    Command { sequence, acked_below, ..of_kind(Kind::Apply, session) }
}

fn at(time_ms: u64, command: Command) -> Command {
    Command { time_ms, ..command }
}

fn command_id(session: u64, sequence: u64) -> CommandId {
    CommandId { session, sequence }
}

fn with_session_at_1() -> Sessions {
    let mut sessions = Sessions::default();
    assert_eq!(sessions.fold(Index(1), &open()), Verdict::Opened);
    sessions
}

#[test]
fn sequence_number_applies_once_in_any_order() {
    let mut sessions = with_session_at_1();
    assert_eq!(sessions.fold(Index(2), &command(1, 5, 1)), Verdict::Apply);
    assert_eq!(sessions.fold(Index(3), &command(1, 3, 1)), Verdict::Apply);
    let again = sessions.fold(Index(4), &command(1, 5, 1));
    assert_eq!(again, Verdict::Duplicate { first: Index(2) });
    let again = sessions.fold(Index(5), &command(1, 3, 1));
    assert_eq!(again, Verdict::Duplicate { first: Index(3) });
}

/// Found with a client that forked: both processes continued with the same number.
#[test]
fn number_of_another_command_is_refused() {
    let mut sessions = with_session_at_1();
    let seventh = |body: &'static str| Command { body: body.into(), ..command(1, 7, 1) };
    assert_eq!(sessions.fold(Index(2), &seventh("1")), Verdict::Apply);
    let mut bytes = sessions.session_table().encode();
    let restored = |bytes: &[u8]| Sessions::from_table(SessionTable::decode(bytes).unwrap());
    let retry = Verdict::Duplicate { first: Index(2) };
    for mut sessions in [sessions, restored(&bytes)] {
        let refused = Verdict::Refused(SubmitError::sequence_reused(7));
        assert_eq!(sessions.fold(Index(3), &seventh("500")), refused);
        assert!(sessions.skips(Index(3)));
        assert_eq!(sessions.fold(Index(4), &seventh("1")), retry);
    }

    bytes[0] = 2;
    bytes.drain(34 + 44 + 16..34 + 44 + 20);
    assert_eq!(restored(&bytes).fold(Index(3), &seventh("1")), retry, "format 2 has no checksum");
}

#[test]
fn commands_without_session_always_apply() {
    let mut sessions = Sessions::default();
    for index in 1..4 {
        assert_eq!(sessions.fold(Index(index), &command(0, 1, 0)), Verdict::Apply);
    }
}

#[test]
fn command_of_unknown_session_is_refused() {
    let mut sessions = with_session_at_1();
    assert_eq!(sessions.fold(Index(2), &command(9, 1, 0)), expired(9));
    assert_eq!(sessions.fold(Index(3), &of_kind(Kind::RenewSession, 9)), expired(9));
    assert_eq!(sessions.fold(Index(4), &of_kind(Kind::RenewSession, 0)), expired(0));
}

#[test]
fn session_window_is_half_open() {
    let mut sessions = with_session_at_1();
    let beyond = 10 + SESSION_WINDOW;
    let cases = [
        (9, Verdict::Refused(SubmitError::AlreadyAcknowledged { sequence: 9 })),
        (10, Verdict::Apply),
        (beyond - 1, Verdict::Apply),
        (beyond, Verdict::Refused(SubmitError::OutsideWindow { sequence: beyond })),
    ];
    for (index, (sequence, verdict)) in (2..).zip(cases) {
        assert_eq!(sessions.fold(Index(index), &command(1, sequence, 10)), verdict, "{sequence}");
    }
    assert_eq!(
        sessions.fold(Index(9), &command(1, 10, 5)),
        Verdict::Duplicate { first: Index(3) },
        "a lower acked_below has no effect"
    );
}

#[test]
fn least_recently_used_session_is_evicted() {
    let mut sessions = Sessions::default();
    let full = MAX_SESSIONS as u64;
    for index in 1..=full {
        sessions.fold(Index(index), &open());
    }
    assert_eq!(sessions.fold(Index(full + 1), &command(1, 1, 0)), Verdict::Apply);
    sessions.fold(Index(full + 2), &open());
    assert_eq!(sessions.fold(Index(full + 3), &command(2, 1, 0)), expired(2));
    assert_eq!(sessions.fold(Index(full + 4), &command(1, 2, 0)), Verdict::Apply);
    assert_eq!(sessions.fold(Index(full + 5), &of_kind(Kind::RenewSession, 3)), Verdict::Renewed);
    sessions.fold(Index(full + 6), &open());
    assert!(sessions.is_open(3) && !sessions.is_open(4), "a renewed session was used");
    assert_eq!(sessions.table.open.len(), MAX_SESSIONS);
    assert_eq!(
        (sessions.by_eviction_order.len(), sessions.deadlines.len()),
        (MAX_SESSIONS, MAX_SESSIONS)
    );
}

#[test]
fn unused_sessions_are_evicted_first() {
    let mut sessions = with_session_at_1();
    assert_eq!(sessions.fold(Index(2), &command(1, 1, 1)), Verdict::Apply);
    assert_eq!(sessions.fold(Index(3), &command(1, 2, 2)), Verdict::Apply);
    for index in 4..4 + 2 * MAX_SESSIONS as u64 {
        sessions.fold(Index(index), &open());
    }
    assert!(sessions.is_open(1) && !sessions.is_open(4));
    assert_eq!(sessions.table.open.len(), MAX_SESSIONS);
}

#[test]
fn repeated_request_opens_another_session() {
    let mut sessions = Sessions::default();
    let open = Command { session: 77, ..open() };
    let (first, second) = (session_id(77, Index(1)), session_id(77, Index(3)));
    assert_eq!(sessions.fold(Index(1), &open), Verdict::Opened);
    assert_eq!(sessions.fold(Index(2), &of_kind(Kind::CloseSession, first)), Verdict::Closed);
    assert_eq!(sessions.fold(Index(3), &open), Verdict::Opened);
    assert!(!sessions.is_open(first) && sessions.is_open(second), "ids are never reused");
    assert!(!sessions.is_open(77) && !sessions.is_open(3), "ids cannot be guessed");
}

#[test]
fn too_many_unacknowledged_commands_evict_sessions() {
    let mut sessions = Sessions::default();
    let full = (MAX_REMEMBERED_COMMANDS as u64).div_ceil(SESSION_WINDOW);
    for index in 1..=full + 2 {
        sessions.fold(Index(index), &open());
    }
    let mut index = full + 2;
    for session in 1..=full {
        for sequence in 0..SESSION_WINDOW {
            index += 1;
            sessions.fold(Index(index), &command(session, sequence, 0));
        }
    }
    assert!(sessions.is_open(1) && sessions.remembered == MAX_REMEMBERED_COMMANDS);
    let last = full + 1;
    assert_eq!(sessions.fold(Index(index + 1), &command(last, 1, 0)), Verdict::Apply);
    assert!(!sessions.is_open(full + 2), "least recently used, without commands");
    assert!(!sessions.is_open(1), "next in the eviction order");
    assert!(sessions.is_open(2) && sessions.is_open(last));
    assert!(sessions.remembered <= MAX_REMEMBERED_COMMANDS);
}

#[test]
fn session_expires_by_log_time() {
    let mut sessions = Sessions::default();
    sessions.fold(Index(1), &at(1_000, open_for(50)));
    assert_eq!(sessions.fold(Index(2), &at(1_050, command(1, 1, 1))), Verdict::Apply);
    assert_eq!(sessions.fold(Index(3), &at(1_100, command(1, 2, 1))), Verdict::Apply);
    assert_eq!(sessions.fold(Index(4), &at(900, command(0, 0, 0))), Verdict::Apply);
    assert_eq!(sessions.fold(Index(5), &at(1_140, command(1, 3, 1))), Verdict::Apply);
    assert_eq!(sessions.fold(Index(6), &at(1_191, command(0, 0, 0))), Verdict::Apply);
    assert!(!sessions.is_open(1), "the command of another client advances the log time");
    assert_eq!(sessions.fold(Index(7), &at(1_000, command(1, 1, 1))), expired(1));
    assert_eq!((sessions.remembered, sessions.deadlines.len()), (0, 0));
}

#[test]
fn session_keeps_its_remaining_time_when_the_time_is_set_back() {
    let mut sessions = Sessions::default();
    sessions.fold(Index(1), &at(9_000, open_for(50)));
    sessions.fold(Index(2), &at(9_020, command(0, 0, 0)));
    assert_eq!(sessions.fold(Index(3), &at(1_000, of_kind(Kind::SetTime, 0))), Verdict::TimeSet);
    sessions.fold(Index(4), &at(1_030, command(0, 0, 0)));
    assert!(sessions.is_open(1));
    sessions.fold(Index(5), &at(1_031, command(0, 0, 0)));
    assert!(!sessions.is_open(1));
}

#[test]
fn time_that_has_not_counted_ends_no_session_from_its_level_on() {
    let mut event = protocol::machine::agenda::Event::default();
    event.counted_until_ms = Some(1_020);
    for level in [PAUSES - 1, PAUSES] {
        let mut sessions = Sessions::default();
        sessions.fold(Index(1), &at(1_000, open_for(50)));
        let raise = Command { body: Command::level_body(level), ..of_kind(Kind::Level, 0) };
        sessions.fold(Index(2), &at(1_000, raise));
        sessions.fold(
            Index(3),
            &at(9_000, Command { body: event.encode(), ..of_kind(Kind::Event, 0) }),
        );
        sessions.fold(Index(4), &at(9_030, command(0, 0, 0)));
        assert_eq!(sessions.is_open(1), level == PAUSES);
        sessions.fold(Index(5), &at(9_031, command(0, 0, 0)));
        assert!(!sessions.is_open(1));
    }
}

#[test]
fn renewed_session_lives_until_it_is_closed() {
    let mut sessions = Sessions::default();
    sessions.fold(Index(1), &at(0, open_for(100)));
    let renew = of_kind(Kind::RenewSession, 1);
    assert_eq!(sessions.fold(Index(2), &at(90, renew.clone())), Verdict::Renewed);
    assert_eq!(sessions.fold(Index(3), &at(190, command(1, 1, 1))), Verdict::Apply);
    sessions.keep_result(command_id(1, 1), Index(3), &Outcome::Done(Bytes::from_static(b"r")));
    let close = of_kind(Kind::CloseSession, 1);
    assert_eq!(sessions.fold(Index(4), &at(190, close.clone())), Verdict::Closed);
    assert_eq!(sessions.fold(Index(5), &at(190, command(1, 1, 1))), expired(1));
    assert_eq!(sessions.fold(Index(6), &at(190, renew)), expired(1));
    assert_eq!(sessions.fold(Index(7), &at(190, close)), Verdict::Closed, "already closed");
    assert_eq!(sessions.results.bytes, 0);
}

#[test]
fn requested_time_to_live_is_limited() {
    assert_eq!(granted_ttl_ms(0), DEFAULT_TTL_MS);
    assert_eq!(granted_ttl_ms(1), 1);
    assert_eq!(granted_ttl_ms(u64::MAX), MAX_TTL_MS);
    let mut sessions = Sessions::default();
    sessions.fold(Index(1), &of_kind(Kind::OpenSession, 0));
    sessions.fold(Index(2), &open_for(u64::MAX));
    sessions.fold(Index(3), &at(DEFAULT_TTL_MS, command(0, 0, 0)));
    assert!(sessions.is_open(1) && sessions.is_open(2));
    sessions.fold(Index(4), &at(DEFAULT_TTL_MS + 1, command(0, 0, 0)));
    assert!(!sessions.is_open(1) && sessions.is_open(2));
    sessions.fold(Index(5), &at(u64::MAX, command(0, 0, 0)));
    assert!(!sessions.is_open(2));
    sessions.fold(Index(6), &open_for(1));
    sessions.fold(Index(7), &at(u64::MAX, command(0, 0, 0)));
    assert!(sessions.is_open(6), "the highest time stamp expires no session");
}

#[test]
fn results_are_kept_until_acknowledged() {
    let mut sessions = with_session_at_1();
    sessions.fold(Index(2), &command(1, 1, 1));
    let outcome = Outcome::Done(Bytes::from_static(b"41"));
    sessions.keep_result(command_id(1, 1), Index(2), &outcome);
    sessions.keep_result(command_id(1, 1), Index(2), &Outcome::AlreadyApplied);
    assert_eq!(sessions.result(command_id(1, 1), Index(2)), Some(&outcome));
    assert_eq!(sessions.result(command_id(1, 1), Index(3)), None, "another index");
    sessions.fold(Index(3), &command(1, 2, 2));
    assert_eq!(sessions.result(command_id(1, 1), Index(2)), None);
    sessions.keep_result(command_id(1, 1), Index(2), &outcome);
    assert_eq!(sessions.results.bytes, 0, "an acknowledged command has no result");
}

#[test]
fn quarantine_replaces_the_result() {
    let quarantine = |entry| Command {
        body: Command::quarantine_body(Index(entry)),
        ..of_kind(Kind::Quarantine, 0)
    };
    let mut sessions = with_session_at_1();
    sessions.fold(Index(2), &command(1, 1, 1));
    sessions.keep_result(command_id(1, 1), Index(2), &Outcome::Done(Bytes::from_static(b"41")));
    assert_eq!(sessions.fold(Index(3), &quarantine(2)), Verdict::Quarantined(Index(2)));
    assert_eq!(sessions.result(command_id(1, 1), Index(2)), Some(&quarantined_outcome(Index(2))));
    assert_eq!(sessions.fold(Index(4), &quarantine(1)), Verdict::Quarantined(Index(1)));
    for entry in [0, 5] {
        assert!(matches!(sessions.fold(Index(5), &quarantine(entry)), Verdict::Refused(_)));
    }
}

#[test]
fn oldest_results_are_dropped_over_the_limit() {
    let mut sessions = with_session_at_1();
    let outcome = Outcome::Done(Bytes::from(vec![0; 1024 * 1024]));
    for index in 2..100 {
        sessions.fold(Index(index), &command(1, index, 1));
        sessions.keep_result(command_id(1, index), Index(index), &outcome);
        assert!(sessions.results.bytes <= MAX_RESULT_BYTES);
    }
    assert_eq!(sessions.result(command_id(1, 2), Index(2)), None);
    assert_eq!(
        sessions.place(command_id(1, 2)),
        Some(Index(2)),
        "the verdict does not need the result"
    );
    assert_eq!(sessions.result(command_id(1, 99), Index(99)), Some(&outcome));
    let restored = Sessions::from_table(sessions.session_table());
    assert_eq!(restored, sessions);
}

#[test]
fn level_never_falls_and_is_loaded_as_it_was_at_the_saved_entry() {
    let mut sessions = Sessions::default();
    for (index, level) in [(2, 1), (4, 2), (5, 2), (6, 1)] {
        let raise = Command { body: Command::level_body(level), ..of_kind(Kind::Level, 0) };
        sessions.fold(Index(index), &raise);
    }
    for (last, level) in [(1, 0), (2, 1), (3, 1), (4, 2), (6, 2)] {
        assert_eq!(sessions.level_at(Index(last)), level);
        let loaded = sessions.session_table().without_sessions(Index(last));
        assert_eq!(SessionTable::decode(&loaded.encode()).map(|table| table.level()), Ok(level));
    }
}

#[test]
fn session_table_copy_does_not_change() {
    let mut sessions = with_session_at_1();
    sessions.fold(Index(2), &command(1, 1, 1));
    let table = sessions.session_table();
    let before = table.encode();
    sessions.keep_result(command_id(1, 1), Index(2), &Outcome::Done(Bytes::from_static(b"r")));
    sessions.fold(Index(3), &command(1, 2, 2));
    assert_eq!(table.encode(), before);
}

/// An entry of a random log. The result of the state machine arrives `result_after` entries later.
#[derive(Clone, Debug)]
struct Step {
    command: Command,
    result_after: usize,
}

fn step() -> impl Strategy<Value = Step> {
    let kind = prop_oneof![
        2 => Just(Kind::OpenSession),
        12 => Just(Kind::Apply),
        1 => Just(Kind::RenewSession),
        1 => Just(Kind::CloseSession),
        1 => Just(Kind::Quarantine),
        1 => Just(Kind::Machine),
        1 => Just(Kind::SetTime),
        1 => Just(Kind::Level),
        1 => Just(Kind::Switch),
        1 => prop_oneof![Just(Kind::Event), Just(Kind::Resume)],
    ];
    let numbers = (0..24u64, 0..12u64, 0..8u64);
    (kind, numbers, 0..400u64, 1..60u64, 0..9usize).prop_map(
        |(kind, (session, sequence, acked_below), time_ms, ttl_ms, result_after)| {
            let mut command = at(time_ms, command(session, sequence, acked_below));
            command.kind = kind;
            match kind {
                Kind::OpenSession => command.body = Command::ttl_body(ttl_ms),
                Kind::RenewSession | Kind::CloseSession | Kind::SetTime | Kind::Resume => {
                    command.body = Bytes::new();
                }
                Kind::Quarantine => command.body = Command::quarantine_body(Index(ttl_ms)),
                Kind::Level => command.body = Command::level_body((ttl_ms % 4) as Level),
                Kind::Switch => {
                    command.body = Command::switch_body(Version(ttl_ms), Some(Index(ttl_ms / 2)));
                }
                Kind::Event => command.body = "{}".into(),
                Kind::Machine => command.body = Bytes::from(format!("m{ttl_ms}")),
                Kind::Apply => command.body = Bytes::from((ttl_ms / 40).to_string()),
            }
            Step { command, result_after }
        },
    )
}

/// A node that processes a log and gets the results later.
#[derive(Debug, Default, PartialEq)]
struct Node {
    sessions: Sessions,
    verdicts: Vec<Verdict>,
    answers: Vec<Option<Outcome>>,
}

impl Node {
    fn fold(&mut self, index: Index, log: &[Step], due: &[(usize, usize)]) {
        let at = usize::try_from(index.0).unwrap() - 1;
        let command = &log[at].command;
        let verdict = self.sessions.fold(index, command);
        if let Verdict::Duplicate { first } = verdict {
            let command_id = CommandId::new(command.session, command.sequence).unwrap();
            self.answers.push(self.sessions.result(command_id, first).cloned());
        }
        self.verdicts.push(verdict);
        for (_, applied) in due.iter().filter(|(when, _)| *when == at) {
            let index = Index(*applied as u64 + 1);
            let command = &log[*applied].command;
            if let Some(command_id) = CommandId::new(command.session, command.sequence) {
                let result = Outcome::Done(Bytes::from(format!("r{index}")));
                self.sessions.keep_result(command_id, index, &result);
            }
        }
    }
}

fn table_of(log: &[Step]) -> (Node, SessionTable) {
    let mut node = Node::default();
    for index in 1..=log.len() as u64 {
        node.fold(Index(index), log, &[]);
    }
    let table = node.sessions.session_table();
    (node, table)
}

proptest! {
    /// A node that restores the table in the middle of the log ends in the same state as a node
    /// that has processed the whole log.
    #[test]
    fn restored_session_table_continues_like_the_original(
        mut log in prop::collection::vec(step(), 1..250),
        cut in any::<prop::sample::Index>(),
    ) {
        // The clock advances, and sometimes goes back.
        for (place, step) in log.iter_mut().enumerate() {
            step.command.time_ms += place as u64 * 4;
        }
        let due: Vec<_> =
            log.iter().enumerate().map(|(place, step)| (place + step.result_after, place)).collect();
        let cut = cut.index(log.len()) as u64;
        let (mut through, mut half) = (Node::default(), Node::default());
        for index in 1..=log.len() as u64 {
            through.fold(Index(index), &log, &due);
            half.fold(Index(index), &log, &due);
            if index == cut {
                let bytes = half.sessions.session_table().encode();
                let table = SessionTable::decode(&bytes).expect("a valid session table");
                prop_assert_eq!(table.last_index(), Index(index));
                half.sessions = Sessions::from_table(table);
            }
        }
        prop_assert_eq!(through, half);
    }

    /// The leader relies on it when it runs a command before its commit.
    #[test]
    fn verdict_on_the_next_command_is_known_beforehand(log in prop::collection::vec(step(), 1..250)) {
        let mut sessions = Sessions::default();
        for (index, Step { command, .. }) in (1..).zip(log) {
            let command = at(command.time_ms / 8 + index * 4, command);
            let foreseen = sessions.table().would_apply(&command);
            prop_assert_eq!(foreseen, sessions.fold(Index(index), &command) == Verdict::Apply);
        }
    }

    #[test]
    fn decoding_a_random_table_never_panics(bytes: Vec<u8>) {
        let _outcome = SessionTable::decode(&bytes);
        let with_version = [&[1, 0], &bytes[..]].concat();
        let _outcome = SessionTable::decode(&with_version);
    }

    /// A damaged session table is refused, or it is still a consistent table.
    #[test]
    fn damaged_table_is_refused_or_consistent(
        log in prop::collection::vec(step(), 1..60),
        place in any::<prop::sample::Index>(),
        byte: u8,
        cut: bool,
    ) {
        let (_, table) = table_of(&log);
        let mut bytes = table.encode();
        let place = place.index(bytes.len());
        if cut { bytes.truncate(place) } else { bytes[place] = byte }
        if let Ok(read) = SessionTable::decode(&bytes) {
            prop_assert!(!cut, "a truncated session table is refused");
            prop_assert_eq!(SessionTable::decode(&read.encode()), Ok(read.clone()));
            let mut sessions = Sessions::from_table(read);
            let next = Index(sessions.last_index().0.saturating_add(1));
            sessions.fold(next, &at(u64::MAX, command(0, 0, 0)));
            prop_assert_eq!((sessions.remembered, sessions.results.bytes), (0, 0));
        }
    }
}

#[test]
fn invalid_session_table_is_refused_with_reason() {
    let (_, table) = table_of(&[]);
    let mut bytes = table.encode();
    bytes[0] = 99;
    assert_eq!(
        SessionTable::decode(&bytes),
        Err(SessionTableError::UnknownVersion { version: 99 })
    );
    let what = |bytes: &[u8]| match SessionTable::decode(bytes) {
        Err(SessionTableError::Malformed { what, .. }) => what,
        other => panic!("{other:?}"),
    };
    let claims = |sessions: u32, skipped: u32| {
        let mut bytes = table.encode();
        bytes[18..22].copy_from_slice(&sessions.to_le_bytes());
        bytes[22..26].copy_from_slice(&skipped.to_le_bytes());
        bytes
    };
    assert_eq!(what(&claims(10_001, 0)), "too many sessions");
    assert_eq!(what(&claims(10_000, 0)), "cut off", "no memory is reserved for missing sessions");
    assert_eq!(what(&claims(0, u32::MAX)), "cut off");
    assert_eq!(what(&[table.encode(), vec![0]].concat()), "there is data after the end");
    assert_eq!(what(&[]), "cut off");
}
