//! Encrypted files in a bucket of S3. All calls block, and none may be made within a runtime. Any release can change this crate.
//!
//! | module | content |
//! |---|---|
//! | `address` | `s3://bucket/prefix` |
//! | `access` | the credentials, the region and the endpoint, from the variables and files of AWS |
//! | `keys`, `sealing` | the file with the keys; the format of an encrypted file |
//! | `clients`, `resolver`, `trust` | the connections: their limits, the addresses of a host, its certificate |
//! | `store`, `download` | lists, writes and deletes; reads |
//! | `error`, `answers` | what has failed, without any secret |

mod access;
mod address;
mod answers;
mod clients;
mod download;
mod error;
mod keys;
mod resolver;
mod sealing;
mod store;
mod trust;

pub use self::address::Address;
pub use self::download::Download;
pub use self::error::{Error, KEY_VARIABLE};
pub use self::keys::{Keys, Secrets};
pub use self::sealing::{is_sealed, unseal};
pub use self::store::Bucket;
