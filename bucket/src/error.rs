//! Why a bucket cannot be used.

use std::io;
use std::path::PathBuf;

use crate::access::Access;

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

/// The codes of S3 that an operator can act on.
const ADVICE: [(&str, &str); 7] = [
    ("NoSuchBucket", "the bucket does not exist. Create it, or check its name and the endpoint"),
    (
        "InvalidAccessKeyId",
        "the id of the access key is not known. Check the credentials and the endpoint",
    ),
    ("SignatureDoesNotMatch", "the secret access key is wrong. Check the credentials"),
    (
        "ExpiredToken InvalidToken",
        "the session token has expired, or is wrong. Renew the credentials",
    ),
    (
        "AccessDenied AllAccessDisabled",
        "the credentials do not allow it. An archive must list, get, put and delete",
    ),
    ("RequestTimeTooSkewed", "the clock of this machine is off. Set it"),
    (
        "AuthorizationHeaderMalformed PermanentRedirect TemporaryRedirect IllegalLocationConstraintException InvalidRegionName",
        "the bucket is in another region. Name that in AWS_REGION, or as `region` in the file of the credentials",
    ),
];

const OF_OVERLOAD: [&str; 4] =
    ["SlowDown", "ServiceUnavailable", "InternalError", "RequestTimeout"];
const OF_CHECKSUMS: [&str; 2] = ["InvalidRequest", "MissingContentMD5"];
const MAX_MESSAGE_BYTES: usize = 300;
const UNTRUSTED: &str = "the certificate of the bucket's server is self-signed, or is of an authority that this machine does not trust. \
                         Name a file with it as ca_bundle in the file of the credentials, or in AWS_CA_BUNDLE";

/// Servers have codes of their own for it, such as `SlowDownRead`.
fn is_overload(status: &str) -> bool {
    status.starts_with("429") || status.starts_with('5') && !status.starts_with("501")
}

/// Returns the explanation of the server, with a colon before it.
fn explanation(message: &str, access: &Access) -> String {
    let message = access.redacted(message).replace(char::is_control, " ");
    let words = message.split_whitespace().filter(|word| !word.contains("Signature="));
    let message = words.collect::<Vec<_>>().join(" ");
    format!(": {}", &message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)])
}

impl Error {
    pub(crate) fn of(error: &object_store::Error, access: &Access) -> Self {
        let text = error.to_string();
        let between = |start, end| Some(text.split_once(start)?.1.split_once(end)?.0);
        let code = between("<Code>", "</Code>")
            .filter(|it| it.len() < 64 && it.bytes().all(|it| it.is_ascii_alphanumeric()));
        let code =
            code.or(text.contains("redirect without LOCATION").then_some("PermanentRedirect"));
        let status = between("status code: ", ":");
        let Some(code) = code else {
            return Self::without_code(error, status);
        };

        let message = between("<Message>", "</Message>").map(|it| explanation(it, access));
        let said = format!("{code}{}", message.unwrap_or_default());
        match ADVICE.iter().find(|(codes, _)| codes.split(' ').any(|it| it == code)) {
            Some((_, advice)) => Self::Request(format!("{advice} ({said})")),
            None if code == "NoSuchKey" => Self::Missing,
            None if OF_OVERLOAD.contains(&code) || status.is_some_and(is_overload) => {
                Self::Overloaded(format!("the bucket is overloaded, or fails ({said})"))
            }
            None if OF_CHECKSUMS.contains(&code) => {
                Self::Invalid(format!("the bucket answers {said}"))
            }
            None => Self::Request(format!("the bucket answers {said}")),
        }
    }

    fn without_code(error: &object_store::Error, status: Option<&str>) -> Self {
        if let Some(status) = status {
            let text = format!("the bucket answers {status}");
            return if is_overload(status) { Self::Overloaded(text) } else { Self::Request(text) };
        }

        let causes = std::iter::successors(Some(error as &dyn std::error::Error), |it| it.source());
        let cause = causes.last().map(ToString::to_string).unwrap_or_default();
        let cause = cause.split(['<', '\n']).next().unwrap_or_default();
        if ["CaUsedAsEndEntity", "UnknownIssuer"].iter().any(|word| cause.contains(word)) {
            Self::Request(UNTRUSTED.to_owned())
        } else if cause.contains("certificate") {
            Self::Request(format!("no usable answer from the bucket: {cause}"))
        } else {
            Self::NoAnswer(cause.to_owned())
        }
    }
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
            | Error::Overloaded(_)
            | Error::NoAnswer(_)
            | Error::Invalid(_)
            | Error::Request(_) => io::ErrorKind::NotConnected,
        };
        Self::new(kind, error)
    }
}
