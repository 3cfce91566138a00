//! The key-value store as etcd's API sees it: revisions, leases, transactions and history.
//!
//! A [`Request`] is one [command](crate::kv::command::Command::Etcd) of the store, in protobuf. So
//! the etcd port passes messages on, and the store has the only copy of their rules.
//!
//! | module | content |
//! |---|---|
//! | [`messages`] | the messages of etcd's API |
//! | `schema` | how a message is declared; its JSON |
//! | `request`, `check`, `refusal` | what the store accepts, and why it refuses |
//! | `range`, `history` | answers that the store gives in parts, and how they are joined |
//! | `inquiry` | what only a node asks the store: answers of any size, and the state of the history |
//! | `queue` | locks and elections, made of keys |

mod check;
mod history;
#[doc(hidden)]
pub mod inquiry;
pub mod messages;
mod queue;
mod range;
mod refusal;
mod request;
mod schema;

pub use self::check::MAX_TTL_S;
pub use self::history::{History, HistoryPart, HistoryRequest, changes_to_json, read_history};
pub use self::queue::Place;
pub use self::range::{KeyRange, RangePart};
pub use self::refusal::Refusal;
pub use self::request::{Call, Operation, Request};
pub use self::schema::Json;

/// The store has these requests from this [level](crate::level) on.
pub const LEVEL: crate::level::Level = 3;
