//! Bytes as hexadecimal digits.

use bytes::Bytes;

/// Must be fast: `raft` calls it for values of 1 MiB on the thread of the consensus core.
pub fn to_hex(bytes: &[u8]) -> String {
    let digit = |half: u8| char::from(b"0123456789abcdef"[usize::from(half)]);
    let mut hex = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        hex.push(digit(byte >> 4));
        hex.push(digit(byte & 0xf));
    }
    hex
}

/// Returns `None` unless the text has two digits for each byte.
pub fn from_hex(hex: &str) -> Option<Bytes> {
    let half = |digit: u8| char::from(digit).to_digit(16);
    let (pairs, []) = hex.as_bytes().as_chunks::<2>() else { return None };
    pairs.iter().map(|&[high, low]| u8::try_from(half(high)? * 16 + half(low)?).ok()).collect()
}
