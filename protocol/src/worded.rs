//! The mark for errors that are sentences. All layers have some; `compat` exports it.

/// The result of a call or function whose error is a sentence. Show it, and decide nothing
/// by it. New code has error types.
pub type Worded<T> = Result<T, String>;
