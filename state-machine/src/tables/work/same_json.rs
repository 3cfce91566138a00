//! Compares two texts of JSON by what they say, with all digits of their numbers.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

/// What is nested deeper must have the same text.
const MAX_DEPTH: usize = 128;

/// Whether they differ only in spaces, escapes, the order of members, or the spelling of a fraction.
/// A program can tell `1` from `1.0`, so those differ. Both must be valid JSON.
pub(super) fn is_same(first: &str, second: &str) -> bool {
    is_same_within(MAX_DEPTH, [first.trim(), second.trim()])
}

fn is_same_within(depth: usize, both: [&str; 2]) -> bool {
    if both[0] == both[1] {
        return true;
    }
    let are_same = |(first, second): (&&RawValue, &&RawValue)| {
        depth > 0 && is_same_within(depth - 1, [first.get(), second.get()])
    };
    match both[0].bytes().next() {
        Some(b'{') => read::<BTreeMap<String, &RawValue>>(both).is_some_and(|(first, second)| {
            first.keys().eq(second.keys()) && first.values().zip(second.values()).all(are_same)
        }),
        Some(b'[') => read::<Vec<&RawValue>>(both).is_some_and(|(first, second)| {
            first.len() == second.len() && first.iter().zip(&second).all(are_same)
        }),
        Some(b'"') => read::<String>(both).is_some_and(|(first, second)| first == second),
        _ => fraction(both[0]).is_some_and(|first| Some(first) == fraction(both[1])),
    }
}

fn read<'a, T: Deserialize<'a>>([first, second]: [&'a str; 2]) -> Option<(T, T)> {
    serde_json::from_str(first).ok().zip(serde_json::from_str(second).ok())
}

/// Returns the sign, the digits without outer zeros, and the power of ten of a number that is no integer.
fn fraction(json: &str) -> Option<(bool, String, i64)> {
    let number = json.trim_start_matches('-');
    if !number.starts_with(|it: char| it.is_ascii_digit()) || !number.contains(['.', 'e', 'E']) {
        return None;
    }
    let (number, power) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    let all = [whole, decimals].concat();
    let digits = all.trim_end_matches('0');
    if digits.is_empty() {
        return Some((false, String::new(), 0));
    }
    let shift = i64::try_from(whole.len()).ok()? - i64::try_from(digits.len()).ok()?;
    let power = power.parse::<i64>().ok()?.checked_add(shift)?;
    Some((json.starts_with('-'), digits.trim_start_matches('0').to_owned(), power))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spelling_does_not_count_and_each_digit_does() {
        let deep = |inner| format!("{}{inner}{}", "[".repeat(5000), "]".repeat(5000));
        for (first, second, expected) in [
            (r#"{"a": [1, "ä"], "b": null}"#, r#"{"b":null,"\u0061":[1,"\u00e4"]}"#, true),
            ("[1.50, 100.0, 0.012, 0.0]", "[15e-1, 1E+2, 1.2e-2, -0e7]", true),
            ("[1e400]", "[10e399]", true),
            ("1e400", "2e400", false),
            ("18446744073709551616", "18446744073709551617", false),
            ("0.1", "0.10000000000000000001", false),
            ("1.5", "-1.5", false),
            ("1.5", "15.0", false),
            ("1", "1.0", false),
            ("true", "false", false),
            ("1.5", r#""1.5""#, false),
            ("[1]", "[1, 2]", false),
            (r#"{"a": 1}"#, r#"{"b": 1}"#, false),
            (r#""\ud800""#, r#""\ud801""#, false),
            (&deep(1), &deep(2), false),
        ] {
            assert_eq!(
                [is_same(first, second), is_same(second, first)],
                [expected; 2],
                "{first:.40}"
            );
        }
    }
}
