//! Histories with a known violation, and similar ones that are correct.

use std::collections::BTreeMap;

use proof::history::{
    Answer, Call, History, Limit, Operation, Verdict, Violation, check, check_appends,
};

use super::begin;

fn put(text: &str) -> Call {
    Call::Put(text.to_owned())
}

fn append(text: &str) -> Call {
    Call::Append(text.to_owned())
}

fn saw(text: &str) -> Answer {
    Answer::Value(Some(text.to_owned()))
}

fn verdict(operations: impl IntoIterator<Item = Operation>) -> Verdict {
    check(&operations.into_iter().collect(), Limit::default())
}

/// Returns the witness of the violation as text.
#[track_caller]
fn shown(operations: impl IntoIterator<Item = Operation>) -> Vec<String> {
    let Verdict::Violated(violation) = verdict(operations) else {
        panic!("no violation was found")
    };
    violation.operations.iter().map(ToString::to_string).collect()
}

#[test]
fn stale_read_is_detected() {
    let operations = [
        begin(1, "x", put("old"), 0).ok(10, Answer::Applied),
        begin(2, "x", Call::Get, 11).ok(12, saw("old")),
        begin(1, "x", put("new"), 20).ok(30, Answer::Applied),
        begin(2, "x", Call::Get, 40).ok(50, saw("old")),
    ];
    let witness = shown(operations);
    assert_eq!(
        witness.len(),
        3,
        "the new write, the stale read, and proof that the old write had ended: {witness:?}"
    );
    assert_eq!(witness[2], r#"40..50 client 2: get -> "old""#);
}

#[test]
fn concurrent_reads_may_not_go_back_to_old_value() {
    let during = |first: &str, second: &str| {
        [
            begin(1, "x", put("old"), 0).ok(10, Answer::Applied),
            begin(1, "x", put("new"), 20).ok(60, Answer::Applied),
            begin(2, "x", Call::Get, 30).ok(40, saw(first)),
            begin(3, "x", Call::Get, 45).ok(50, saw(second)),
        ]
    };
    assert_eq!(verdict(during("old", "new")), Verdict::Linearizable);
    assert_eq!(verdict(during("old", "old")), Verdict::Linearizable);
    assert_eq!(verdict(during("new", "new")), Verdict::Linearizable);
    assert_eq!(shown(during("new", "old")).len(), 3, "the write, and both reads");
}

#[test]
fn lost_write_is_detected() {
    let operations = [
        begin(1, "x", Call::Increment, 0).ok(10, Answer::Number(1)),
        begin(2, "x", Call::Increment, 11).ok(20, Answer::Number(2)),
        begin(1, "x", Call::Get, 30).ok(40, saw("1")),
    ];
    assert_eq!(shown(operations).len(), 2, "the second increment and the read");
}

#[test]
fn duplicate_write_is_detected() {
    let operations = [
        begin(1, "x", Call::Increment, 0).ok(10, Answer::Number(1)),
        begin(1, "x", Call::Get, 30).ok(40, saw("2")),
    ];
    assert_eq!(shown(operations), [r#"30..40 client 1: get -> "2""#]);
}

#[test]
fn unknown_write_takes_effect_at_most_once() {
    let read = |first: &str, second: &str| {
        [
            begin(1, "x", Call::Increment, 0).ok(10, Answer::Number(1)),
            begin(1, "x", Call::Increment, 11).unknown(),
            begin(2, "x", Call::Get, 30).ok(40, saw(first)),
            begin(2, "x", Call::Get, 50).ok(60, saw(second)),
        ]
    };
    assert_eq!(verdict(read("1", "1")), Verdict::Linearizable);
    assert_eq!(verdict(read("1", "2")), Verdict::Linearizable);
    assert_eq!(verdict(read("2", "2")), Verdict::Linearizable);
    assert!(matches!(verdict(read("2", "1")), Verdict::Violated(_)));
    assert!(matches!(verdict(read("2", "3")), Verdict::Violated(_)));
}

#[test]
fn read_of_refused_write_is_detected() {
    let operations = [
        begin(1, "x", put("aborted"), 0).refused(10),
        begin(2, "x", Call::Get, 20).ok(30, saw("aborted")),
    ];
    assert_eq!(
        shown(operations),
        [r#"0..10 client 1: put "aborted" -> refused"#, r#"20..30 client 2: get -> "aborted""#]
    );
}

#[test]
fn read_before_its_write_is_detected() {
    let operations = [
        begin(2, "x", Call::Get, 0).ok(10, saw("later")),
        begin(1, "x", put("later"), 20).ok(30, Answer::Applied),
    ];
    assert_eq!(shown(operations), [r#"0..10 client 2: get -> "later""#]);
}

#[test]
fn split_brain_is_detected() {
    let operations = [
        begin(1, "x", put("left"), 0).ok(10, Answer::Applied),
        begin(2, "x", put("right"), 0).ok(10, Answer::Applied),
        begin(1, "x", Call::Get, 20).ok(30, saw("left")),
        begin(2, "x", Call::Get, 20).ok(30, saw("right")),
        begin(1, "x", Call::Get, 40).ok(50, saw("left")),
        begin(2, "x", Call::Get, 40).ok(50, saw("right")),
    ];
    assert!(shown(operations).len() >= 3);
}

#[test]
fn two_successful_swaps_of_one_value_are_detected() {
    let swap = |new: &str| Call::CompareAndSet { expected: None, new: new.to_owned() };
    let operations = [
        begin(1, "lock", swap("one"), 0).ok(10, Answer::Swapped),
        begin(2, "lock", swap("two"), 5).ok(15, Answer::Swapped),
    ];
    assert_eq!(shown(operations).len(), 2);
    let operations = [
        begin(1, "lock", swap("one"), 0).ok(10, Answer::Swapped),
        begin(2, "lock", swap("two"), 5).ok(15, Answer::NotSwapped(Some("one".to_owned()))),
    ];
    assert_eq!(verdict(operations), Verdict::Linearizable);
}

#[test]
fn deleted_key_that_returns_is_detected() {
    let operations = [
        begin(1, "x", put("ghost"), 0).ok(10, Answer::Applied),
        begin(1, "x", Call::Delete, 20).ok(30, Answer::Removed(true)),
        begin(2, "x", Call::Get, 40).ok(50, saw("ghost")),
    ];
    assert_eq!(shown(operations).len(), 2, "the removal and the read");
}

#[test]
fn keys_are_checked_independently() {
    let operations = [
        begin(1, "x", put("value"), 0).ok(10, Answer::Applied),
        begin(2, "y", Call::Get, 20).ok(30, saw("value")),
    ];
    let Verdict::Violated(violation) = verdict(operations) else {
        panic!("no violation was found")
    };
    assert_eq!(violation.key, "y");
}

#[test]
fn reordered_appends_are_detected_by_both_checks() {
    let operations = [
        begin(1, "list", append("1.1;"), 0).ok(10, Answer::Applied),
        begin(1, "list", append("1.2;"), 20).ok(30, Answer::Applied),
        begin(2, "list", Call::Get, 40).ok(50, saw("1.2;1.1;")),
    ];
    assert_eq!(shown(operations.clone()).len(), 2, "the first append and the read");
    assert!(
        finally(operations, "1.2;1.1;").unwrap_err().reason.contains("comes after it in the list")
    );
}

fn finally(operations: impl IntoIterator<Item = Operation>, value: &str) -> Result<(), Violation> {
    let history: History = operations.into_iter().collect();
    check_appends(&history, &BTreeMap::from([("list".to_owned(), value.to_owned())]))
}

#[test]
fn pieces_in_list_must_match_append_outcomes() {
    let operations = || {
        [
            begin(1, "list", append("1.1;"), 0).ok(10, Answer::Length(4)),
            begin(1, "list", append("1.2;"), 11).refused(20),
            begin(1, "list", append("1.3;"), 21).unknown(),
            begin(2, "list", append("2.1;"), 0).ok(50, Answer::Applied),
        ]
    };
    for fine in ["1.1;2.1;", "2.1;1.1;", "1.1;1.3;2.1;", "1.1;2.1;1.3;"] {
        assert_eq!(finally(operations(), fine), Ok(()), "{fine}");
    }
    for (wrong, why) in [
        ("1.1;", "does not contain \"2.1;\", which was acknowledged"),
        ("1.1;2.1;1.1;", "contains \"1.1;\" twice"),
        ("1.1;1.3;1.3;2.1;", "contains \"1.3;\" twice"),
        ("1.1;1.2;2.1;", "contains \"1.2;\", which was refused"),
        ("1.1;7.7;2.1;", "contains \"7.7;\", which was never appended"),
        ("1.1;2.1;1", "contains \"1\", which was never appended"),
        ("1.3;1.1;2.1;", "comes after it in the list"),
    ] {
        let violation = finally(operations(), wrong).unwrap_err();
        assert!(violation.to_string().contains(why), "{wrong}: {violation}");
    }
}

#[test]
fn append_check_skips_keys_with_other_writes() {
    let operations = [
        begin(1, "list", append("1.1;"), 0).ok(10, Answer::Applied),
        begin(1, "list", Call::Delete, 20).ok(30, Answer::Removed(true)),
    ];
    assert_eq!(finally(operations, ""), Ok(()));
}

#[test]
fn exhausted_budget_gives_undecided() {
    let operation = begin(1, "x", put("value"), 0).ok(10, Answer::Applied);
    let history: History = [operation].into_iter().collect();
    assert_eq!(check(&history, Limit(0)), Verdict::Undecided);
    assert_eq!(check(&history, Limit(10)), Verdict::Linearizable);
}
