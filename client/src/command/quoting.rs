//! Shows any bytes on one line, so that different bytes never give the same text.
//!
//! Plain text stays as it is. Everything else is written as `$'…'`, which bash and zsh read back.

/// Shows a value or a command.
pub(super) fn value(bytes: &[u8]) -> String {
    plain(bytes).map_or_else(|| escaped(bytes), str::to_owned)
}

/// Shows a key in a list. If it `has_value`, ` = ` follows.
pub(super) fn key(bytes: &[u8], has_value: bool) -> String {
    let is_clear = |key: &&str| {
        let has_separator = has_value && (key.contains(" = ") || key.ends_with(" ="));
        !has_separator && !key.starts_with("… there is more") && *key != "No such keys"
    };
    plain(bytes).filter(is_clear).map_or_else(|| escaped(bytes), str::to_owned)
}

/// Shows bytes within a sentence.
pub(super) fn quoted(bytes: &[u8]) -> String {
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    text.map_or_else(|| escaped(bytes), |text| format!("\"{text}\""))
}

/// Shows bytes as one argument for a shell. An argument cannot contain a zero byte.
pub(super) fn argument(bytes: &[u8]) -> Option<String> {
    let simple = text(bytes).filter(|text| !text.contains('\'')).map(|text| format!("'{text}'"));
    simple.or_else(|| (!bytes.contains(&0)).then(|| escaped(bytes)))
}

fn text(bytes: &[u8]) -> Option<&str> {
    let is_invisible = |c: char| c.is_control() || c == '\u{feff}';
    str::from_utf8(bytes).ok().filter(|text| !text.contains(is_invisible))
}

fn plain(bytes: &[u8]) -> Option<&str> {
    text(bytes).filter(|text| !text.starts_with("$'"))
}

fn escaped(bytes: &[u8]) -> String {
    format!("$'{}'", bytes.escape_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_keys_look_different() {
        for (bytes, shown) in [
            ("Zürich a=b".as_bytes(), "Zürich a=b"),
            (b"a\nb", r"$'a\nb'"),
            (br"a\nb", r"a\nb"),
            (br"$'a\nb'", r"$'$\'a\\nb\''"),
            (b"a = b", "$'a = b'"),
            (b"a =", "$'a ='"),
            (b"\xff", r"$'\xff'"),
        ] {
            assert_eq!(key(bytes, true), shown);
        }
    }

    #[test]
    fn ordinary_text_is_not_quoted() {
        for text in ["a ", " é", "a =b", "…", r"C:\dir", "it's"] {
            assert_eq!([key(text.as_bytes(), true), value(text.as_bytes())], [text, text]);
        }
        assert_eq!(key(b"a = b", false), "a = b");
    }
}
