//! A client of etcd, for one call after the other. It speaks gRPC: etcd's JSON refuses some certificates.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use clap::Args;
use h2::client::{Builder, SendRequest};
use hyper::{HeaderMap, Request, Uri};
use percent_encoding::percent_decode;
use prost::Message;
use protocol::etcd::messages::AuthenticateResponse;
use protocol::wire::{pem, provider};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::os::error::usage;
use crate::os::waiting::runtime;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_mins(2);
const WINDOW_BYTES: u32 = 16 << 20;
/// Longest answer (512 MiB).
const MAX_ANSWER_BYTES: usize = 512 << 20;

/// How to reach etcd. The flags are those of etcdctl.
#[derive(Args, Debug)]
pub(crate) struct Source {
    /// A member of etcd, such as `https://10.0.0.1:2379`
    url: String,
    /// Trust this authority (PEM)
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CACERT")]
    cacert: Option<PathBuf>,
    /// Show this certificate (PEM)
    #[arg(long, value_name = "FILE", env = "ETCDCTL_CERT", requires = "key")]
    cert: Option<PathBuf>,
    /// The key of that certificate (PEM)
    #[arg(long, value_name = "FILE", env = "ETCDCTL_KEY", requires = "cert")]
    key: Option<PathBuf>,
    /// Log in. Prefer the environment variable: other users can see flags
    #[arg(long, value_name = "NAME:PASSWORD", env = "ETCDCTL_USER", hide_env_values = true)]
    user: Option<String>,
}

#[derive(Message)]
struct Login {
    #[prost(string, tag = 1)]
    name: String,
    #[prost(string, tag = 2)]
    password: String,
}

pub(super) struct Etcd {
    /// `SCHEME://HOST:PORT`
    url: String,
    token: Option<String>,
    connection: SendRequest<Bytes>,
    runtime: Runtime,
}

impl Etcd {
    pub(super) fn connect(source: &Source) -> Result<Self> {
        let wrong =
            || usage(format!("{:?} must be http://HOST:PORT or https://HOST:PORT", source.url));
        let uri: Uri = source.url.parse().map_err(|_invalid| wrong())?;
        let (Some(scheme @ ("http" | "https")), Some(host), Some(port), "/") =
            (uri.scheme_str(), uri.host(), uri.port_u16(), uri.path())
        else {
            return Err(wrong());
        };
        let address = format!("{host}:{port}");
        let (url, host) = (format!("{scheme}://{address}"), host.trim_matches(['[', ']']));
        let (tls, runtime) = ((scheme == "https").then(|| tls(source)).transpose()?, runtime()?);
        let connecting = async {
            let stream =
                TcpStream::connect(&protocol::wire::net::resolve(&address).await?[..]).await?;
            stream.set_nodelay(true)?;
            let Some(tls) = tls else { return handshake(stream).await };
            handshake(tls.connect(ServerName::try_from(host.to_owned())?, stream).await?).await
        };
        let connection = runtime.block_on(async { timeout(CONNECT_TIMEOUT, connecting).await? });
        let connection = connection.map_err(|error| {
            let advice =
                if error.to_string().contains("UnknownIssuer") { ". Check --cacert" } else { "" };
            anyhow!("cannot connect to {url}: {error}{advice}")
        })?;
        let mut etcd = Self { url, token: None, connection, runtime };
        if let Some(user) = &source.user {
            let (name, password) =
                user.split_once(':').ok_or_else(|| usage("--user must be NAME:PASSWORD"))?;
            let login = Login { name: name.to_owned(), password: password.to_owned() };
            let answer: AuthenticateResponse =
                etcd.call("etcdserverpb.Auth/Authenticate", &login)?;
            etcd.token = Some(answer.token);
        }
        Ok(etcd)
    }

    pub(super) fn call<A: Message + Default>(
        &self,
        path: &str,
        request: &impl Message,
    ) -> Result<A> {
        let calling =
            async { timeout(CALL_TIMEOUT, self.exchange(path, request.encode_to_vec())).await };
        let answer = self.runtime.block_on(calling).context("no answer in time").flatten();
        let answer = answer.and_then(|answer| Ok(A::decode(answer)?));
        answer.map_err(|error| {
            anyhow!("{} at {}: {error}", path.rsplit('.').next().unwrap_or(path), self.url)
        })
    }

    async fn exchange(&self, path: &str, message: Vec<u8>) -> Result<Bytes> {
        let mut request = Request::post(format!("{}/{path}", self.url))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = &self.token {
            request = request.header("token", token);
        }
        let request = request.body(())?;
        let framed = [&[0][..], &u32::try_from(message.len())?.to_be_bytes(), &message].concat();
        let sending = async {
            let (answer, mut stream) =
                self.connection.clone().ready().await?.send_request(request, false)?;
            stream.send_data(framed.into(), true)?;
            answer.await
        };
        let advice = "Check the scheme and the port, and that --cert and --key are of an authority that etcd trusts";
        let (head, mut body) =
            sending.await.map_err(|error| anyhow!("{error}. {advice}"))?.into_parts();
        let mut answer = Vec::new();
        while let Some(data) = body.data().await.transpose()? {
            body.flow_control().release_capacity(data.len())?;
            answer.extend_from_slice(&data);
            ensure!(answer.len() <= MAX_ANSWER_BYTES, "the answer has more than 512 MiB");
        }
        check_status(&body.trailers().await?.unwrap_or(head.headers))?;
        ensure!(answer.len() >= 5 && answer[0] == 0, "the answer is no plain message of gRPC");
        Ok(Bytes::from(answer).slice(5..))
    }
}

fn check_status(trailers: &HeaderMap) -> Result<()> {
    let text =
        trailers.get("grpc-message").map(|it| percent_decode(it.as_bytes()).decode_utf8_lossy());
    match trailers.get("grpc-status") {
        Some(code) if code == "0" => Ok(()),
        Some(_) => bail!("{}", text.unwrap_or_default().escape_debug()),
        None => bail!("this is not the port of etcd's clients"),
    }
}

async fn handshake(
    io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<Bytes>> {
    // One instance of the library's code is enough.
    trait Io: AsyncRead + AsyncWrite + Unpin + Send {}
    impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}
    let mut builder = Builder::new();
    builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
    let (sender, connection) = builder.handshake(Box::new(io) as Box<dyn Io>).await?;
    // The calls report its error.
    tokio::spawn(connection);
    Ok(sender)
}

fn tls(source: &Source) -> Result<TlsConnector> {
    fn read<T: PemObject>(file: &Path, what: &str) -> Result<Vec<T>> {
        pem::sections(file, what)
            .map_err(|error| usage(format!("cannot read {}: {error}", file.display())))
    }
    let authority = source.cacert.as_ref().ok_or_else(|| usage("https:// needs --cacert FILE"))?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(read(authority, "certificate")?);
    let builder = ClientConfig::builder_with_provider(provider().into())
        .with_safe_default_protocol_versions()?;
    let builder = builder.with_root_certificates(roots);
    let mut config = match source.cert.as_ref().zip(source.key.as_ref()) {
        Some((certificate, key)) => {
            let key = read::<PrivateKeyDer<'_>>(key, "private key")?.remove(0);
            let config = builder.with_client_auth_cert(read(certificate, "certificate")?, key);
            config.map_err(|error| usage(format!("cannot use --cert and --key: {error}")))?
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config).into())
}
