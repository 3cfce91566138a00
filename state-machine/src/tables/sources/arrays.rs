//! Turns an array of PostgreSQL, such as `{a,"b c",NULL}`, into JSON.

/// `item` returns the JSON of an item that is not NULL. Returns `None` if `item` does, or if the text is no array that begins
/// at the index 1.
pub(super) fn to_json(array: &str, mut item: impl FnMut(&str) -> Option<String>) -> Option<String> {
    let (mut json, mut rest, mut depth) = (String::from("["), array.strip_prefix('{')?, 1_usize);
    while depth > 0 {
        let is_due = json.ends_with(['[', ',']);
        let mut letters = rest.chars();
        match letters.next()? {
            '{' if is_due => {
                depth += 1;
                json.push('[');
            }
            '}' if !json.ends_with(',') => {
                depth -= 1;
                json.push(']');
            }
            ',' if !is_due => json.push(','),
            '"' if is_due => {
                let mut text = String::new();
                loop {
                    match letters.next()? {
                        '"' => break,
                        '\\' => text.push(letters.next()?),
                        letter => text.push(letter),
                    }
                }
                json += &item(&text)?;
            }
            _ => {
                let end = rest.find([',', '{', '}', '"', ' ']).filter(|it| is_due && *it > 0)?;
                let (text, after) = rest.split_at(end);
                json += &if text == "NULL" { "null".to_owned() } else { item(text)? };
                letters = after.chars();
            }
        }
        rest = letters.as_str();
    }
    rest.is_empty().then_some(json)
}

pub(super) fn json_text(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn array_keeps_its_dimensions_and_tells_null_from_the_word() {
        for (array, expected) in [
            ("{}", Some("[]")),
            (r#"{{a,NULL},{"NULL","\"\\, }"}}"#, Some(r#"[["a",null],["NULL","\"\\, }"]]"#)),
            ("[0:1]={a,b}", None),
            ("{a,}", None),
            ("{a}b", None),
            (r#"{"a": 1"#, None),
        ] {
            assert_eq!(to_json(array, |it| Some(json_text(it))).as_deref(), expected, "{array}");
        }
    }
}
