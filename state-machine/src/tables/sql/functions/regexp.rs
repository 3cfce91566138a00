//! `text REGEXP pattern`. The search never goes back in the text, so its time is at most the size of the
//! pattern times the length of the text. That product has a limit, because nothing can interrupt a call.

use std::cell::RefCell;
use std::collections::VecDeque;

use regex_automata::Input;
use regex_automata::hybrid::dfa::{self, DFA};
use regex_automata::nfa::thompson::pikevm::{self, PikeVM};
use regex_automata::nfa::thompson::{self, NFA, WhichCaptures};
use rusqlite::Result;
use rusqlite::types::{Value, ValueRef};

use super::{error, pure, text_of};

const MAX_PATTERN_BYTES: usize = 10_000;
/// Of the automaton. A class of Unicode, such as `\w`, has about 300.
const MAX_STATES: usize = 100_000;
/// Only stops the construction early. It is far above what [`MAX_STATES`] need, because it depends on the machine.
const MAX_AUTOMATON_BYTES: usize = 64 << 20;
/// States times bytes of the text. At worst, they take a few seconds.
const MAX_STEPS: usize = 1_000_000_000;
/// For each connection.
const KEPT_PATTERNS: usize = 4;

struct Pattern {
    text: String,
    /// It gives up at some patterns and texts. Both ways give the same answer.
    quick: Option<(DFA, dfa::Cache)>,
    sure: (PikeVM, pikevm::Cache),
}

pub(super) fn function() -> super::Pure {
    let kept = RefCell::new(VecDeque::<Pattern>::new());
    pure("regexp", 2, move |call| {
        let (Some(pattern), Some(text)) = (text_of(call.get_raw(0)), bytes_of(call.get_raw(1)))
        else {
            return Ok(Value::Null);
        };
        let mut kept = kept.borrow_mut();
        let place = if let Some(place) = kept.iter().position(|it| it.text == pattern) {
            place
        } else {
            kept.push_front(Pattern::new(&pattern)?);
            kept.truncate(KEPT_PATTERNS);
            0
        };
        kept[place].is_found_in(&text).map(Value::from)
    })
}

fn bytes_of(value: ValueRef<'_>) -> Option<std::borrow::Cow<'_, [u8]>> {
    let of_number = || text_of(value).map(|it| it.into_owned().into_bytes().into());
    value.as_bytes().ok().map(Into::into).or_else(of_number)
}

impl Pattern {
    fn new(text: &str) -> Result<Self> {
        let too_large = || {
            error(
                "the pattern of REGEXP is too large. Repeat less, or write [0-9] for \\d and [a-z] for \\w",
            )
        };
        if text.len() > MAX_PATTERN_BYTES {
            return Err(too_large());
        }
        let tree = regex_syntax::parse(text).map_err(|why| {
            // The lines before it draw the place.
            let why = why.to_string();
            let why = why.lines().last().unwrap_or_default().trim_start_matches("error: ");
            error(format!("the pattern of REGEXP is invalid: {why}"))
        })?;
        let config = thompson::Config::new()
            .nfa_size_limit(Some(MAX_AUTOMATON_BYTES))
            .which_captures(WhichCaptures::Implicit);
        let nfa = NFA::compiler().configure(config).build_from_hir(&tree);
        let nfa = nfa.ok().filter(|it| it.states().len() <= MAX_STATES).ok_or_else(too_large)?;
        let config = DFA::config()
            .unicode_word_boundary(true)
            .minimum_cache_clear_count(Some(3))
            .minimum_bytes_per_state(Some(10));
        let quick = DFA::builder().configure(config).build_from_nfa(nfa.clone()).ok();
        let quick = quick.map(|it| (it.create_cache(), it)).map(|(cache, it)| (it, cache));
        let sure = PikeVM::new_from_nfa(nfa).ok().ok_or_else(too_large)?;
        let cache = sure.create_cache();
        Ok(Self { text: text.to_owned(), quick, sure: (sure, cache) })
    }

    fn is_found_in(&mut self, text: &[u8]) -> Result<bool> {
        let (sure, cache) = &mut self.sure;
        let most_bytes = MAX_STEPS / sure.get_nfa().states().len();
        if text.len() > most_bytes {
            return Err(error(format!(
                "this pattern of REGEXP could take too long for a text of more than {most_bytes} bytes. \
                 Make the pattern simpler, or search with FTS5"
            )));
        }
        let input = Input::new(text).earliest(true);
        let quick =
            self.quick.as_mut().and_then(|(it, cache)| it.try_search_fwd(cache, &input).ok());
        Ok(quick.map_or_else(|| sure.is_match(cache, input), |found| found.is_some()))
    }
}
