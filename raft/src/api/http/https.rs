//! HTTPS, with a certificate of the operator. The port also accepts HTTP.

use std::io;
use std::path::Path;
use std::sync::Arc;

use protocol::compat::Worded;
use protocol::text_file;
use protocol::wire::{Io, provider};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

const MAX_FILE_BYTES: u64 = 1 << 20;

/// Reads the certificate chain and the private key, both in PEM format.
///
/// # Errors
/// The invalid file, and the reason.
pub fn read(certificate: &Path, key: &Path) -> Worded<Arc<ServerConfig>> {
    load(certificate, key)
        .map_err(|(file, error)| format!("cannot read {}: {error}", file.display()))
}

/// Like [`read`], but keeps the file and its error apart.
pub(crate) fn load<'p>(
    certificate: &'p Path,
    key: &'p Path,
) -> Result<Arc<ServerConfig>, (&'p Path, io::Error)> {
    let chain = sections::<CertificateDer<'_>>(certificate, "certificate");
    let chain = chain.map_err(|error| (certificate, error))?;
    let private = sections::<PrivateKeyDer<'_>>(key, "private key without a passphrase");
    let private = private.map_err(|error| (key, error))?.swap_remove(0);
    let usable = provider().key_provider.load_private_key(private.clone_key());
    usable.map_err(|error| (key, io::Error::other(error)))?;
    let config = ServerConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, private));
    config.map(Arc::new).map_err(|error| (certificate, io::Error::other(error)))
}

/// Returns at least one section. The parser's errors are not shown: they can contain the key.
fn sections<T: PemObject>(file: &Path, what: &str) -> io::Result<Vec<T>> {
    let text = text_file::read_bytes(file, MAX_FILE_BYTES)?;
    // The parser would skip an indented section without an error.
    let lines: Vec<_> = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).collect();
    let found: Result<Vec<T>, _> = T::pem_slice_iter(&lines.join(&b'\n')).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| io::Error::other(format!("it must be a complete {what}, in PEM format")))
}

/// Waits until the client sends something, and encrypts the connection if the client asks for it.
pub(in crate::api) async fn accept(
    config: Option<Arc<ServerConfig>>,
    mut io: Io,
) -> io::Result<Io> {
    let asks_for_tls = io.begins_with_tls().await?;
    let Some(config) = config.filter(|_| asks_for_tls) else { return Ok(io) };
    let Io::Tcp(stream) = io else { return Ok(io) };
    let stream = TlsAcceptor::from(config).accept(stream).await?;
    Ok(Io::Tls(Box::new(stream.into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chain_is_whole_however_its_parts_were_saved() {
        let (certificate, key) =
            (include_str!("test-data/certificate.pem"), include_str!("test-data/key.pem"));
        let file = tempfile::NamedTempFile::new().unwrap();
        for (start, line_end) in [("\u{feff}", "\r\n"), ("\n", "\n\n"), ("  ", " \n  ")] {
            let parts = [certificate, certificate, key];
            let text = parts.map(|part| start.to_owned() + &part.replace('\n', line_end)).concat();
            std::fs::write(&file, text).unwrap();
            assert_eq!(sections::<CertificateDer<'_>>(file.path(), "").unwrap().len(), 2);
            read(file.path(), file.path()).unwrap();
        }
        let damaged = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&damaged, key.to_uppercase()).unwrap();
        assert_eq!(load(file.path(), damaged.path()).unwrap_err().0, damaged.path());
    }
}
