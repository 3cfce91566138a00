//! Reads certificates: when they expire, and whom they name.

use std::sync::Arc;
use std::time::Duration;

use protocol::wire::provider;
use rustls::pki_types::ServerName;
use rustls::server::Acceptor;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig};

use crate::counters::Metrics;

const SEQUENCE: u8 = 0x30;
const UTC_TIME: u8 = 0x17;
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Runs forever. The certificate of this node can be renewed.
pub(crate) async fn follow_expiry(config: Arc<ServerConfig>, metrics: Arc<Metrics>) {
    loop {
        metrics.certificate_expiry_s.send_replace(expiry_s(&config));
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Returns the earliest end of a certificate in the chain, in seconds since 1970. `None` if none can
/// be read.
fn expiry_s(config: &ServerConfig) -> Option<u64> {
    // A configuration shows its chain only to the hello of a client.
    let client = ClientConfig::builder_with_provider(Arc::new(provider()));
    let client = client.with_safe_default_protocol_versions().ok()?;
    let client = client.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    let name = ServerName::try_from("localhost").ok()?;
    let (mut hello, mut acceptor) = (Vec::new(), Acceptor::default());
    ClientConnection::new(Arc::new(client), name).ok()?.write_tls(&mut hello).ok()?;
    acceptor.read_tls(&mut &hello[..]).ok()?;
    let key = config.cert_resolver.resolve(acceptor.accept().ok()??.client_hello())?;
    key.cert.iter().filter_map(|certificate| not_after_s(certificate)).min()
}

/// RFC 5280, §4.1: the sequences in the signed part are algorithm, issuer, validity and subject.
fn sequence(certificate: &[u8], place: usize) -> Option<&[u8]> {
    let (_, signed) = values(values(certificate).next()?.1).next()?;
    Some(values(signed).filter(|(tag, _)| *tag == SEQUENCE).nth(place)?.1)
}

/// `None` unless the subject has exactly one.
pub(super) fn common_name(certificate: &[u8]) -> Option<&str> {
    let pairs = values(sequence(certificate, 3)?).flat_map(|(_, set)| values(set));
    let mut names = pairs.filter_map(|(_, pair)| {
        let mut parts = values(pair);
        (parts.next()?.1 == COMMON_NAME).then(|| parts.next())?
    });
    str::from_utf8(names.next().filter(|_| names.next().is_none())?.1).ok()
}

pub(super) fn not_after_s(certificate: &[u8]) -> Option<u64> {
    let (tag, time) = values(sequence(certificate, 2)?).nth(1)?;
    let time = str::from_utf8(time).ok()?;
    let century = match tag {
        UTC_TIME if time < "50" => "20",
        UTC_TIME => "19",
        _ => "",
    };
    let mut time = format!("{century}{time}");
    (time.len() == 15 && time.is_ascii()).then_some(())?;
    for (at, separator) in [(12, ':'), (10, ':'), (8, 'T'), (6, '-'), (4, '-')] {
        time.insert(at, separator);
    }
    Some(
        humantime::parse_rfc3339(&time).ok()?.duration_since(std::time::UNIX_EPOCH).ok()?.as_secs(),
    )
}

/// Returns the tag and the content of each value in DER.
fn values(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let [tag, first, rest @ ..] = bytes else { return None };
        let (length, rest) = if let Some(digits) = first.checked_sub(0x80) {
            let (digits, rest) = rest.split_at_checked(digits.into())?;
            let add = |sum: usize, digit: &u8| sum.checked_mul(256)?.checked_add((*digit).into());
            (digits.iter().try_fold(0, add)?, rest)
        } else {
            ((*first).into(), rest)
        };
        let (content, rest) = rest.split_at_checked(length)?;
        bytes = rest;
        Some((*tag, content))
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    use super::*;

    #[test]
    fn expiry_is_read_and_no_cut_certificate_has_one() {
        let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/api/http/test-data");
        let file = data.join("certificate.pem");
        let config = super::super::https::read(&file, &data.join("key.pem")).unwrap();
        // 2126-11-28 11:05:50
        assert_eq!(expiry_s(&config), Some(4_951_537_550));
        let whole = CertificateDer::from_pem_file(file).unwrap();
        assert!((0..whole.len()).all(|length| not_after_s(&whole[..length]).is_none()));
    }
}
