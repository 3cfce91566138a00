//! What commands and queries read: an [`Engine`], or a state that it has [pinned](Engine::pin).

use std::ops::Bound::{self, Excluded, Included, Unbounded};

use bytes::Bytes;

use super::engine::{Engine, Pairs};
use crate::machine::MachineError;

/// Neighbouring keys. An iterator is slow where many keys were deleted, so it must know its end.
#[derive(Clone, Copy, Debug)]
pub struct Span<'a> {
    pub(super) from: Bound<&'a [u8]>,
    /// The first key after them.
    pub(super) before: Option<&'a [u8]>,
}

impl<'a> Span<'a> {
    pub(super) const ALL: Self = Self { from: Unbounded, before: None };

    pub(super) fn between(first: &'a [u8], before: &'a [u8]) -> Self {
        Self { from: Included(first), before: Some(before) }
    }

    pub(super) fn is_empty(self) -> bool {
        matches!((self.from, self.before), (Included(from) | Excluded(from), Some(before)) if from >= before)
    }

    pub(super) fn bounds(self) -> (Bound<&'a [u8]>, Bound<&'a [u8]>) {
        (self.from, self.before.map_or(Unbounded, Excluded))
    }
}

/// Which values an iterator reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Values {
    /// Each.
    All,
    /// It may give the [stub](super::stored) of a long one.
    Short,
}

/// A state. Its errors mean that the engine is broken.
pub trait Reader: Send {
    /// The last entry in it.
    fn index(&self) -> u64;

    /// Returns the value of a key.
    fn value(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError>;

    /// Returns the pairs of a span that is not empty.
    fn pairs(&self, span: Span<'_>, values: Values) -> Pairs;

    /// Returns the memory for later writes that the engine cannot free because of this state.
    fn burden_bytes(&self) -> u64 {
        0
    }
}

impl<E: Engine> Reader for E {
    fn index(&self) -> u64 {
        self.applied().index
    }

    fn value(&self, key: &[u8]) -> Result<Option<Bytes>, MachineError> {
        self.get(key)
    }

    fn pairs(&self, span: Span<'_>, values: Values) -> Pairs {
        self.pairs_in(span, values)
    }
}
