//! Several requests in one message of the program.

use super::*;
use crate::tables::work::Replied;

/// Plays a node whose reply to a request is its text. Returns the reply or the end, and how many requests it has seen.
fn answer(message: &Value) -> (Result<Value, End>, usize) {
    answer_until(Instant::now() + QUERY_LIMIT, message)
}

fn answer_until(deadline: Instant, message: &Value) -> (Result<Value, End>, usize) {
    let mut count = 0;
    let said: Said = serde_json::from_str(&message.to_string()).unwrap();
    let members = said.answer(deadline, &mut |ask| {
        count += 1;
        let text = ask.get();
        let members = text.as_bytes()[1..text.len() - 1].to_vec();
        Replied { members, is_error: text.contains("error") }
    });
    (members.map(|it| serde_json::from_slice(&[b"{", &it[..], b"}"].concat()).unwrap()), count)
}

#[test]
fn list_is_answered_in_order_up_to_its_first_error() {
    let (one, two, error) = (json!({"rows": 1}), json!({"rows": 2}), json!({"error": {}}));
    assert_eq!(answer(&json!({"ask": []})), (Ok(json!({"answers": []})), 0));
    assert_eq!(answer(&json!({"ask": [one, two]})), (Ok(json!({"answers": [one, two]})), 2));
    let replied = answer(&json!({"ask": [one, error, two]}));
    assert_eq!(replied, (Ok(json!({"answers": [one, error]})), 2));
}

/// Found by a review: SQLite does not notice the deadline in statements that have few instructions.
#[test]
fn list_ends_at_the_deadline_of_its_run() {
    let good = json!({"rows": 1});
    let replied = answer_until(Instant::now(), &json!({"ask": [good, good], "value": 7}));
    assert_eq!(replied, (Ok(json!({"answers": [good]})), 1));
}

#[test]
fn value_beside_a_list_ends_the_run_only_if_all_requests_have_succeeded() {
    let (good, error) = (json!({"rows": 1}), json!({"error": {}}));
    let long = json!({"rows": "x".repeat(1 << 20)});
    assert_eq!(answer(&json!({"ask": [good, good], "value": 7})), (Err(End::Value("7".into())), 2));
    for (asks, answered) in [([&good, &error], 2), ([&error, &good], 1), ([&long, &good], 1)] {
        let replied = answer(&json!({"ask": asks, "value": 7}));
        assert!(replied == (Ok(json!({"answers": asks[..answered]})), answered), "{answered}");
    }
}
