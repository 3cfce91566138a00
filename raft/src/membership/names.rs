//! Names of nodes, for the log. A name need not be unique, so a node appears as `NAME/ID`.

use std::collections::VecDeque;

use crate::consensus::NodeId;

/// Nodes that have left are still named, until this many others were seen.
const MAX_NAMES: usize = 256;

/// The nodes that this process has heard of, the latest last.
#[derive(Debug, Default)]
pub(super) struct Names(VecDeque<(NodeId, String)>);

impl Names {
    pub(super) fn learn(&mut self, node: NodeId, name: &str) {
        if name.is_empty() {
            return;
        }
        self.0.retain(|(known, _)| *known != node);
        if self.0.len() == MAX_NAMES {
            self.0.pop_front();
        }
        self.0.push_back((node, name.escape_debug().to_string()));
    }

    /// Puts its name before each known node id in the text.
    pub(super) fn insert_into(&self, text: &str) -> String {
        let is_separator = |c: char| !c.is_ascii_alphanumeric();
        let name = |word: &str| {
            let id = u64::from_str_radix(word, 16).ok().filter(|_| word.len() == 16)?;
            self.0.iter().find(|(node, _)| node.0 == id).map(|(_, name)| name)
        };
        let named = |piece: &str| match name(piece.trim_end_matches(is_separator)) {
            Some(name) => format!("{name}/{piece}"),
            None => piece.to_owned(),
        };
        text.split_inclusive(is_separator).map(named).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_ids_get_the_latest_name_as_text() {
        let mut names = Names::default();
        names.learn(NodeId(7), "old");
        names.learn(NodeId(7), "a\nb");
        let text = format!("{{{}, {}}} at 7 in {:032x}", NodeId(7), NodeId(8), 7);
        assert_eq!(names.insert_into(&text), text.replace('{', "{a\\nb/"));
        (100..).take(MAX_NAMES).for_each(|id| names.learn(NodeId(id), "other"));
        assert_eq!(names.insert_into(&text), text, "the oldest name is forgotten");
    }
}
