//! TLS 1.3 between nodes, and from clients on other machines.
//!
//! There are no certificates. Each cluster key is the seed of a key pair, and each side proves that
//! it has this pair (raw public keys, RFC 7250). So nothing expires, and neither clocks nor host
//! names matter.
//!
//! A client without the cluster key sends a [`Token`] before its hello: two bytes with its length,
//! and its text. It knows only the key that has made the token, and names that as its server.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::ResolvesClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{
    CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, CipherSuite, ClientConfig, DigitallySignedStruct, DistinguishedName,
    NamedGroup, ServerConfig, SignatureScheme, version,
};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::io::Io;
use super::net::TcpStream;
use crate::keys::{ClusterKey, ClusterKeys};
use crate::token::{MAX_TOKEN_BYTES, Role, Token};

/// In PKCS #8, an Ed25519 private key is this prefix and the 32 bytes of the key (RFC 8410).
const PKCS8_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// Public key of a cluster key, as `SubjectPublicKeyInfo` in DER.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicKey(Vec<u8>);

impl PublicKey {
    /// Returns the public key of a cluster key.
    pub fn of(key: &ClusterKey) -> Self {
        Self::of_pair(&key_pair(key, &provider()))
    }

    fn of_pair(pair: &CertifiedKey) -> Self {
        Self(pair.cert[0].to_vec())
    }

    fn server_name(&self) -> String {
        format!("k{:08x}.outrigger", crc32c::crc32c(&self.0))
    }
}

/// Encrypts the connections of a client, and proves its rights. Cheap to clone.
#[derive(Clone)]
pub struct Credentials {
    connector: TlsConnector,
    /// The token, if the client has no cluster key.
    pub(super) token: Option<Arc<Token>>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(not shown)")
    }
}

impl Credentials {
    /// For nodes and operators. The client proves that it has the first key, and accepts nodes with
    /// any of the keys.
    pub fn from_keys(keys: &ClusterKeys) -> Self {
        let provider = Arc::new(provider());
        let own = Arc::new(key_pair(keys.first(), &provider));
        let connector = connector(&provider, &KnownKeys::of(keys, &provider), Some(own));
        Self { connector, token: None }
    }

    /// For clients with a token.
    pub fn from_token(token: &Token) -> Self {
        let provider = Arc::new(provider());
        let known = KnownKeys::new(vec![token.cluster().clone()], &provider);
        let connector = connector(&provider, &known, None);
        Self { connector, token: Some(Arc::new(token.clone())) }
    }

    /// Returns how long the token is still valid. `None` for a cluster key, which does not expire.
    pub fn time_left(&self) -> Option<Duration> {
        self.token.as_deref().map(Token::time_left)
    }

    pub(super) async fn connect(&self, stream: TcpStream) -> io::Result<Io> {
        let name = self.token.as_ref().map(|token| token.cluster().server_name());
        let name = ServerName::try_from(name.unwrap_or("outrigger".into())).expect("a valid name");
        let mut stream =
            self.connector.connect(name, stream).await.map_err(describe_key_mismatch)?;
        if let Some(token) = &self.token {
            let token = token.to_string();
            let length = u16::try_from(token.len()).expect("tokens are short");
            stream.write_u16(length).await?;
            stream.write_all(token.as_bytes()).await?;
        }
        Ok(Io::Tls(Box::new(stream.into())))
    }
}

/// Rights of a client, and their time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Role of the client.
    pub role: Role,
    /// Time until the connection must end.
    pub time_left: Duration,
}

/// Accepts encrypted connections, and determines the rights of the client. Cheap to clone.
#[derive(Clone)]
pub struct Authenticator {
    acceptor: TlsAcceptor,
    keys: ClusterKeys,
}

impl fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authenticator")
    }
}

impl Authenticator {
    /// Creates the authenticator of a node.
    pub fn new(keys: &ClusterKeys) -> Self {
        let provider = Arc::new(server_provider());
        let pairs = keys.iter().chain(keys.retired().map(|(key, _)| key)).map(|key| {
            let pair = key_pair(key, &provider);
            (PublicKey::of_pair(&pair).server_name(), Arc::new(pair))
        });
        let (own, known) = (OwnKeys(pairs.collect()), KnownKeys::of(keys, &provider));
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&version::TLS13])
            .expect("the provider supports TLS 1.3")
            .with_client_cert_verifier(known)
            .with_cert_resolver(Arc::new(own));
        // Connections are rare and long. Resuming them would save nothing.
        config.send_tls13_tickets = 0;
        Self { acceptor: TlsAcceptor::from(Arc::new(config)), keys: keys.clone() }
    }

    /// Encrypts the connection if the client asks for it. Returns the rights that the client has
    /// proved. [`Role::Join`] means that the client has the cluster key.
    ///
    /// # Errors
    /// The client has another cluster key, or the connection failed.
    pub async fn accept(&self, io: Io) -> io::Result<(Io, Option<Grant>)> {
        let (io, grant, token) = self.accept_with_token(io).await?;
        Ok((io, grant.filter(|_| token.is_none_or(|token| token.has_whole_role()))))
    }

    /// Like [`Self::accept`], for a caller that enforces the limits of the token.
    ///
    /// # Errors
    /// The same.
    #[doc(hidden)]
    pub async fn accept_with_token(
        &self,
        mut io: Io,
    ) -> io::Result<(Io, Option<Grant>, Option<Token>)> {
        if !io.begins_with_tls().await? {
            return Ok((io, None, None));
        }
        let Io::Tcp(stream) = io else { return Ok((io, None, None)) };
        let mut stream = self.acceptor.accept(stream).await.map_err(describe_key_mismatch)?;
        let has_key = stream.get_ref().1.peer_certificates().is_some_and(|keys| !keys.is_empty());
        let (grant, token) = if has_key {
            (Some(Grant { role: Role::Join, time_left: Duration::MAX }), None)
        } else {
            let token = read_token(&mut stream).await?;
            (token.as_ref().and_then(|token| token.grant(&self.keys)), token)
        };
        Ok((Io::Tls(Box::new(stream.into())), grant, token))
    }
}

async fn read_token(stream: &mut TlsStream<TcpStream>) -> io::Result<Option<Token>> {
    let length = usize::from(stream.read_u16().await?);
    let mut text = vec![0; length.min(MAX_TOKEN_BYTES)];
    stream.read_exact(&mut text).await?;
    Ok(str::from_utf8(&text).ok().and_then(|text| text.parse().ok()))
}

/// Returns the cryptography of all encrypted connections.
#[allow(deprecated, reason = "the alternative takes a minute to build")]
pub fn provider() -> CryptoProvider {
    let mut provider = ring::default_provider();
    // Prefer AES-128: it is strong enough, and faster than AES-256.
    provider
        .cipher_suites
        .sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    provider.kx_groups.sort_by_key(|group| group.name() == NamedGroup::secp384r1);
    provider
}

/// Like [`provider`], without P-384. A server of rustls would ask each client for it. That costs a round trip, and
/// far more CPU than X25519.
#[doc(hidden)]
pub fn server_provider() -> CryptoProvider {
    let mut provider = provider();
    provider.kx_groups.retain(|group| group.name() != NamedGroup::secp384r1);
    provider
}

fn key_pair(key: &ClusterKey, provider: &CryptoProvider) -> CertifiedKey {
    let private = [&PKCS8_PREFIX[..], &key.derive("tls")].concat();
    let private = provider.key_provider.load_private_key(PrivatePkcs8KeyDer::from(private).into());
    let private = private.expect("every 32 bytes are a private key");
    let public = private.public_key().expect("Ed25519 has public keys").to_vec();
    CertifiedKey::new(vec![CertificateDer::from(public)], private)
}

fn connector(
    provider: &Arc<CryptoProvider>,
    known: &Arc<KnownKeys>,
    own: Option<Arc<CertifiedKey>>,
) -> TlsConnector {
    let names_server = own.is_none();
    let mut config = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&version::TLS13])
        .expect("the provider supports TLS 1.3")
        .dangerous() // rustls requires this call for every custom verifier.
        .with_custom_certificate_verifier(Arc::clone(known) as Arc<dyn ServerCertVerifier>)
        .with_client_cert_resolver(Arc::new(OwnKey(own)));
    config.enable_sni = names_server;
    config.resumption = rustls::client::Resumption::disabled();
    TlsConnector::from(Arc::new(config))
}

/// Explains the errors that operators see most often.
fn describe_key_mismatch(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    let is_foreign = matches!(
        cause,
        Some(rustls::Error::InvalidCertificate(_) | rustls::Error::AlertReceived(_))
    );
    if let Some(rustls::Error::InvalidMessage(_)) = cause {
        return io::Error::new(
            io::ErrorKind::InvalidData,
            "the peer does not use TLS; check the port",
        );
    }
    if is_foreign {
        let text = "the cluster keys differ. In the same cluster, copy cluster.key from another node, or \
                    get a new token with `outrigger token`. After --load, an old node must join with \
                    an empty directory";
        return io::Error::new(io::ErrorKind::PermissionDenied, text);
    }
    error
}

/// The key pairs of a node, by their server names. The first one is for a client that names none.
#[derive(Debug)]
struct OwnKeys(Vec<(String, Arc<CertifiedKey>)>);

impl ResolvesServerCert for OwnKeys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let named = self.0.iter().find(|(name, _)| hello.server_name() == Some(name));
        named.or(self.0.first()).map(|(_, pair)| Arc::clone(pair))
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }
}

/// The key pair of a client. rustls has a type for this, but it cannot be empty.
#[derive(Debug)]
struct OwnKey(Option<Arc<CertifiedKey>>);

impl ResolvesClientCert for OwnKey {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.0.clone()
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }

    fn has_certs(&self) -> bool {
        self.0.is_some()
    }
}

/// Accepts the public keys of the cluster, and no certificates.
#[derive(Debug)]
struct KnownKeys {
    accepted: Vec<PublicKey>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl KnownKeys {
    fn new(accepted: Vec<PublicKey>, provider: &CryptoProvider) -> Arc<Self> {
        let algorithms = provider.signature_verification_algorithms;
        Arc::new(Self { accepted, algorithms })
    }

    fn of(keys: &ClusterKeys, provider: &CryptoProvider) -> Arc<Self> {
        let accepted = keys.iter().map(|key| PublicKey::of_pair(&key_pair(key, provider)));
        Self::new(accepted.collect(), provider)
    }

    fn check(&self, key: &CertificateDer<'_>) -> Result<(), rustls::Error> {
        if self.accepted.iter().any(|accepted| accepted.0 == key.as_ref()) {
            return Ok(());
        }
        Err(CertificateError::UnknownIssuer.into())
    }
}

/// The methods that [`ServerCertVerifier`] and [`ClientCertVerifier`] have in common.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            Err(rustls::Error::General("only TLS 1.3 is supported".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            let key = SubjectPublicKeyInfoDer::from(key.as_ref());
            verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for KnownKeys {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check(key).map(|()| ServerCertVerified::assertion())
    }

    signature_methods!();
}

impl ClientCertVerifier for KnownKeys {
    /// Clients with a token have no cluster key.
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.check(key).map(|()| ClientCertVerified::assertion())
    }

    signature_methods!();
}

#[cfg(test)]
mod tests {
    use super::super::{Endpoint, Listener};
    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    /// Connects. Returns the results of client and server.
    async fn meet(
        client: Option<Credentials>,
        server: &ClusterKeys,
    ) -> (io::Result<Io>, io::Result<Option<Role>>) {
        let listener = Listener::tcp("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint::Tcp(listener.local_address().unwrap().to_string());
        let calling = async {
            let mut io = endpoint.connect(client.as_ref(), LIMIT).await?;
            io.write_all(b"hello").await?;
            io.flush().await?;
            Ok(io)
        };
        let answering = async {
            let io = listener.accept().await.unwrap();
            let (mut io, grant) = Authenticator::new(server).accept(io).await?;
            let mut text = [0; 5];
            io.read_exact(&mut text).await?;
            assert_eq!(&text, b"hello");
            Ok(grant.map(|grant| grant.role))
        };
        tokio::join!(calling, answering)
    }

    fn two_keys() -> (ClusterKeys, ClusterKeys, ClusterKeys) {
        let (old, new) = (ClusterKeys::random(), ClusterKeys::random());
        let both = (new.to_text() + &old.to_text()).parse().unwrap();
        (old, new, both)
    }

    #[tokio::test]
    async fn client_with_cluster_key_gets_all_rights() {
        let (old, new, both) = two_keys();
        for (client, server) in [(&old, &old), (&both, &new), (&new, &both), (&both, &both)] {
            let (_, role) = meet(Some(Credentials::from_keys(client)), server).await;
            assert_eq!(role.unwrap(), Some(Role::Join));
        }
    }

    #[tokio::test]
    async fn server_refuses_unknown_and_copied_public_keys() {
        let (ours, foreign) = (ClusterKeys::random(), ClusterKeys::random());
        let provider = Arc::new(provider());
        // The client accepts the server. So only the server can refuse the connection.
        let known = KnownKeys::of(&ours, &provider);
        let unknown = key_pair(foreign.first(), &provider);
        let mut copied = unknown.clone();
        copied.cert = key_pair(ours.first(), &provider).cert;
        for own in [unknown, copied] {
            let connector = connector(&provider, &known, Some(Arc::new(own)));
            let (_, role) = meet(Some(Credentials { connector, token: None }), &ours).await;
            assert!(role.is_err());
        }
    }

    #[tokio::test]
    async fn client_with_other_key_is_refused() {
        let (old, new, _) = two_keys();
        let (client, server) = meet(Some(Credentials::from_keys(&old)), &new).await;
        assert!(client.unwrap_err().to_string().contains("cluster keys differ"));
        assert!(server.is_err());
    }

    #[tokio::test]
    async fn token_gives_its_role() {
        let (old, new, both) = two_keys();
        let token = Token::new(&old, Role::Write, LIMIT, &[]);
        let expired = Token::new(&old, Role::Write, Duration::ZERO, &[]);
        for (token, server, role) in [(&token, &old, Some(Role::Write)), (&expired, &old, None)] {
            let (_, found) = meet(Some(Credentials::from_token(token)), server).await;
            assert_eq!(found.unwrap(), role);
        }
        // A token lasts until the nodes forget its key.
        assert!(meet(Some(Credentials::from_token(&token)), &new).await.0.is_err());
        assert_eq!(
            meet(Some(Credentials::from_token(&token)), &both).await.1.unwrap(),
            Some(Role::Write)
        );
    }

    #[tokio::test]
    async fn plain_client_has_no_role() {
        let (_, role) = meet(None, &ClusterKeys::random()).await;
        assert_eq!(role.unwrap(), None);
    }
}
