//! The files that replace the beginning of the log.

pub mod continuity;
pub mod rate_limiter;
pub mod storage;
