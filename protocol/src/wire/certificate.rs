//! Reads certificates (RFC 5280): whom they name, when they are valid, and whether they can vouch for clients.
//!
//! Of a trusted authority, rustls uses only the name, the key and the name constraints. So its time, its
//! purpose and the length of its chains are checked here.

use std::time::{Duration, UNIX_EPOCH};

use x509_parser::certificate::X509Certificate;
use x509_parser::oid_registry::{
    OID_EC_P256, OID_KEY_TYPE_EC_PUBLIC_KEY, OID_NIST_EC_P384, OID_SIG_ED25519,
};
use x509_parser::public_key::PublicKey;
use x509_parser::time::ASN1Time;
use x509_parser::x509::SubjectPublicKeyInfo;

/// The ids of all standard extensions begin like this: 2.5.29.
const STANDARD: &[u8] = &[0x55, 29];

const MAX_SHOWN_CHARS: usize = 100;

/// Why the certificate of an authority vouches for no client. Times are in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Flaw {
    /// It has no times that can be read.
    #[error("is no certificate of X.509")]
    Unreadable,
    /// Its basic constraints do not make it an authority.
    #[error("is a certificate without CA:TRUE")]
    NoAuthority,
    /// By its key usage.
    #[error("may not sign certificates: its key usage lacks keyCertSign")]
    NoSigning,
    /// By its extended key usage.
    #[error("is not for clients: its extended key usage lacks clientAuth")]
    NotForClients,
    /// It demands a check that nodes do not know.
    #[error("has an unknown critical extension")]
    Extension,
    /// No signature of its key can be checked.
    #[error(
        "has a key that is not supported (only P-256, P-384, Ed25519, and RSA with 2048 to 8192 bits are)"
    )]
    Key,
    /// Its end.
    #[error("has expired at {}", shown_time(*.0))]
    Expired(u64),
    /// Its beginning. Only this flaw passes by itself.
    #[error("is not valid before {}", shown_time(*.0))]
    Early(u64),
}

/// A certificate in DER. Its methods accept any bytes, and check no signature.
#[derive(Clone, Copy, Debug)]
pub struct Certificate<'a>(pub &'a [u8]);

impl<'a> Certificate<'a> {
    /// `None` unless the subject has exactly one.
    pub fn common_name(self) -> Option<&'a str> {
        let parsed = self.parsed()?;
        let mut names = parsed.subject.iter_common_name();
        let name = names.next().filter(|_| names.next().is_none())?;
        str::from_utf8(name.attr_value().data).ok()
    }

    /// Returns the common name in a form that is safe in a terminal, and in the label of a metric.
    pub fn shown_name(self) -> String {
        let safe =
            |it: char| if it.is_alphanumeric() || " ._-:@/+".contains(it) { it } else { '?' };
        self.common_name()
            .unwrap_or("without name")
            .chars()
            .take(MAX_SHOWN_CHARS)
            .map(safe)
            .collect()
    }

    /// Returns its beginning in seconds since 1970. An earlier one is 0.
    pub fn not_before_s(self) -> u64 {
        self.parsed().and_then(|it| seconds(it.validity.not_before)).unwrap_or_default()
    }

    /// Returns its last valid second since 1970.
    pub fn not_after_s(self) -> Option<u64> {
        seconds(self.parsed()?.validity.not_after)
    }

    /// Returns why it cannot be the authority of clients at this time.
    pub fn flaw_as_authority(self, now_s: u64) -> Option<Flaw> {
        let (Some(parsed), Some(until_s)) = (self.parsed(), self.not_after_s()) else {
            return Some(Flaw::Unreadable);
        };
        let is_for_clients = parsed
            .extended_key_usage()
            .is_ok_and(|usage| usage.is_none_or(|it| it.value.client_auth || it.value.any));
        let is_understood = parsed
            .iter_extensions()
            .all(|it| !it.critical || it.oid.as_bytes().starts_with(STANDARD));
        let from_s = self.not_before_s();
        let checks = [
            (parsed.is_ca(), Flaw::NoAuthority),
            (self.may_sign_certificates(), Flaw::NoSigning),
            (is_for_clients, Flaw::NotForClients),
            (is_understood, Flaw::Extension),
            (is_supported(parsed.public_key()), Flaw::Key),
            (now_s <= until_s, Flaw::Expired(until_s)),
            (now_s >= from_s, Flaw::Early(from_s)),
        ];
        checks.into_iter().find(|(passes, _)| !passes).map(|(_, flaw)| flaw)
    }

    /// Whether its key usage allows that, or it has none.
    pub fn may_sign_certificates(self) -> bool {
        self.parsed().is_some_and(|parsed| {
            parsed.key_usage().is_ok_and(|usage| usage.is_none_or(|it| it.value.key_cert_sign()))
        })
    }

    /// Returns how many further authorities may stand between this one and a client.
    pub fn most_intermediates(self) -> usize {
        let most =
            self.parsed().and_then(|it| it.basic_constraints().ok()??.value.path_len_constraint);
        most.map_or(usize::MAX, |most| most as usize)
    }

    fn parsed(self) -> Option<X509Certificate<'a>> {
        x509_parser::parse_x509_certificate(self.0).ok().map(|(_, parsed)| parsed)
    }
}

/// Whether ring, the provider of rustls, can check the signatures of this key.
fn is_supported(key: &SubjectPublicKeyInfo<'_>) -> bool {
    if let Ok(PublicKey::RSA(rsa)) = key.parsed() {
        let bytes = rsa.modulus.strip_prefix(&[0]).unwrap_or(rsa.modulus).len();
        return (2048 / 8..=8192 / 8).contains(&bytes);
    }
    let algorithm = &key.algorithm.algorithm;
    let curve = key.algorithm.parameters().and_then(|it| it.as_oid().ok());
    let is_known_curve = curve.is_some_and(|it| it == OID_EC_P256 || it == OID_NIST_EC_P384);
    *algorithm == OID_SIG_ED25519 || *algorithm == OID_KEY_TYPE_EC_PUBLIC_KEY && is_known_curve
}

/// `None` before 1970.
fn seconds(time: ASN1Time) -> Option<u64> {
    time.timestamp().try_into().ok()
}

/// Returns a time of a certificate as people read it.
pub fn shown_time(time_s: u64) -> String {
    const END_OF_9999_S: u64 = 253_402_300_799;
    let time = UNIX_EPOCH + Duration::from_secs(time_s.min(END_OF_9999_S));
    humantime::format_rfc3339_seconds(time).to_string()
}
