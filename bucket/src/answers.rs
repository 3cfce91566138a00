//! Turns what a bucket has answered into an [`Error`].

use crate::access::Access;
use crate::error::Error;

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
const REFUSED_KEY: &str = "DeleteObjects request failed for key ";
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
        if matches!(error, object_store::Error::AlreadyExists { .. }) {
            return Self::Exists;
        }
        let text = error.to_string();
        let between = |start, end| Some(text.split_once(start)?.1.split_once(end)?.0);
        // The library has read the answer about one key of a `DeleteObjects`, which has the status 200.
        let of_key = text.contains(REFUSED_KEY).then(|| between("(code: ", ")")).flatten();
        let code = between("<Code>", "</Code>")
            .or(of_key)
            .filter(|it| it.len() < 64 && it.bytes().all(|it| it.is_ascii_alphanumeric()));
        let code =
            code.or(text.contains("redirect without LOCATION").then_some("PermanentRedirect"));
        let status = between("status code: ", ":");
        let Some(code) = code else {
            return Self::without_code(error, status);
        };

        let message = between("<Message>", "</Message>").or(between(REFUSED_KEY, " (code: "));
        let message = message.map(|it| explanation(it, access));
        let said = format!("{code}{}", message.unwrap_or_default());
        match ADVICE.iter().find(|(codes, _)| codes.split(' ').any(|it| it == code)) {
            Some((_, advice)) => Self::Request(format!("{advice} ({said})")),
            None if code == "NoSuchKey" => Self::Missing,
            None if code == "NotImplemented" => {
                Self::Unsupported(format!("the bucket answers {said}"))
            }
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
        let cause = causes.last().map_or_default(ToString::to_string);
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
