//! Finds the name that a person probably meant.

/// Longer words are not compared.
const MAX_WORD_BYTES: usize = 256;

/// Returns the name that is most similar to `typed`, if one is similar: about a third of the letters
/// differ at most, or only its end is missing. Case does not count, and `-` is the same as `_`.
pub fn nearest<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let plain = |word: &str| word.to_lowercase().replace('-', "_");
    let typed = Some(plain(typed)).filter(|typed| typed.len() <= MAX_WORD_BYTES)?;
    let similar = names.into_iter().filter_map(|name| {
        let edits = strsim::osa_distance(&typed, &plain(name));
        let is_beginning = plain(name).starts_with(&format!("{typed}_"));
        (is_beginning || edits <= typed.len() / 3).then_some((edits, name))
    });
    similar.min_by_key(|(edits, _)| *edits).map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_similar_name_is_suggested() {
        for (typed, meant) in [
            ("nmae", Some("name")),
            ("Port-Base", Some("port_base")),
            ("portbase", Some("port_base")),
            ("port", Some("port_base")),
            ("seeds", Some("seed")),
            ("colour", None),
            ("", None),
        ] {
            assert_eq!(nearest(typed, ["name", "port_base", "seed", "peers"]), meant, "{typed}");
        }
    }
}
