//! Finds out when the certificate of this node expires.

use std::sync::Arc;
use std::time::Duration;

use protocol::wire::certificate::Certificate;
use protocol::wire::provider;
use rustls::pki_types::ServerName;
use rustls::server::Acceptor;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig};

use crate::observe::reports::Reports;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Runs forever. The certificate of this node can be renewed.
pub(crate) async fn follow_expiry(config: Arc<ServerConfig>, reports: Arc<Reports>) {
    loop {
        reports.certificate_expiry_s.send_replace(expiry_s(&config));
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
    key.cert.iter().filter_map(|der| Certificate(der).not_after_s()).min()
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
        assert!(
            (0..whole.len()).all(|length| Certificate(&whole[..length]).not_after_s().is_none())
        );
    }
}
