//! Why a bucket cannot be used.

use std::io;
use std::path::PathBuf;

/// Names the file with the keys.
pub const KEY_VARIABLE: &str = "OUTRIGGER_ARCHIVE_KEY_FILE";

/// Each text says what to do. None has a secret. An answer can quote the request, so only its code and its message are shown.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the texts explain them")]
pub enum Error {
    #[error(
        "write s3://BUCKET/PREFIX, without credentials and without empty parts. AWS_ENDPOINT_URL names another host"
    )]
    Address,
    #[error("cannot read {}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
    #[error("there are no credentials for the bucket {0}")]
    NoCredentials(String),
    #[error("the {0} of the bucket has a character that it cannot have")]
    Malformed(&'static str),
    #[error(
        "the endpoint of the bucket must be https://HOST or http://HOST:PORT, without credentials"
    )]
    Endpoint,
    #[error(
        "this machine trusts no authority for certificates. Install ca-certificates, or name a file in AWS_CA_BUNDLE"
    )]
    NoAuthorities,
    #[error(
        "files in a bucket are encrypted. Make a key with `outrigger new-key --archive FILE`, and name that file in {KEY_VARIABLE}, or for a \
         node in archive_key_file. The name `none` stands for plain files"
    )]
    NoKey,
    #[error("line {1} of {file} is no whole key of `outrigger new-key --archive`", file = .0.display())]
    BadKey(PathBuf, usize),
    #[error("{} has no key. `outrigger new-key --archive FILE` adds one", .0.display())]
    EmptyKeys(PathBuf),
    #[error(
        "it is encrypted with the key {0}. Name a file that has this key in {KEY_VARIABLE}, or for a node in archive_key_file (--archive-key-file)"
    )]
    OtherKey(String),
    #[error(
        "it is not encrypted, so anybody who can write to the bucket may have made it. To trust it, add the line `none` to the key file"
    )]
    Plain,
    #[error("it is encrypted in a newer format. Use the release of Outrigger that has written it")]
    Newer,
    #[error("it has the content of {0:?}")]
    Swapped(String),
    #[error("it was changed or cut off")]
    Changed,
    #[error("the bucket has no such file")]
    Missing,
    #[error("the bucket has such a file already")]
    Exists,
    /// The provider lacks this kind of request.
    #[error("{0}")]
    Unsupported(String),
    #[error("{0}")]
    Request(String),
    /// The same request may work later.
    #[error("{0}")]
    Overloaded(String),
    /// The same request may work later.
    #[error("no usable answer from the bucket: {0}")]
    NoAnswer(String),
    /// A bucket with Object Lock says so of an upload without a checksum.
    #[error("{0}")]
    Invalid(String),
    #[error(
        "addressing_style must be path or virtual. With virtual, the endpoint must have a host name"
    )]
    Style,
    #[error(transparent)]
    Local(#[from] io::Error),
}

/// A reader tells by the kind whether a file is bad, or only out of reach.
impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        let kind = match error {
            Error::Local(error) => return error,
            Error::Missing => io::ErrorKind::NotFound,
            Error::Swapped(_) | Error::Changed => io::ErrorKind::InvalidData,
            Error::Address
            | Error::File(..)
            | Error::NoCredentials(_)
            | Error::Malformed(_)
            | Error::Endpoint
            | Error::NoAuthorities
            | Error::NoKey
            | Error::BadKey(..)
            | Error::EmptyKeys(_)
            | Error::OtherKey(_)
            | Error::Plain
            | Error::Newer
            | Error::Style
            | Error::Exists
            | Error::Unsupported(_)
            | Error::Overloaded(_)
            | Error::NoAnswer(_)
            | Error::Invalid(_)
            | Error::Request(_) => io::ErrorKind::NotConnected,
        };
        Self::new(kind, error)
    }
}
