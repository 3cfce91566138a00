//! The clients of one bucket, and the runtime in which they work.

use std::io;
use std::sync::LazyLock;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientOptions, RetryConfig};
use reqwest::{Url, redirect::Policy};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::runtime::{Builder, Runtime};

use crate::access::Access;
use crate::error::Error;
use crate::resolver::Resolver;
use crate::trust;

/// All parts but the last have one size, as R2 demands. S3 takes 10,000 parts of at least 5 MiB.
pub(crate) const PART_BYTES: u64 = 8 << 20;
/// A part that is slower than this is sent again.
pub(crate) const SLOWEST_BYTES_PER_S: u64 = 64 << 10;
/// Time for an answer to begin, or to go on.
pub(crate) const SILENCE: Duration = Duration::from_secs(15);
/// The library repeats a request for this long. Then the caller must hear of the trouble, and tries again by itself.
const RETRY_TIME: Duration = Duration::from_secs(10);
/// A large upload is worth more patience.
const LONG_RETRY_TIME: Duration = Duration::from_mins(3);
/// A list or a download is given up after this time without progress.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);

static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(1).thread_name("bucket").enable_all().build()
});

pub(crate) fn runtime() -> Result<&'static Runtime, Error> {
    RUNTIME.as_ref().map_err(|error| io::Error::new(error.kind(), error.to_string()).into())
}

#[derive(Debug)]
struct Connector(reqwest::Client);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

/// One client for each kind of request, because the library sets its limits for a whole client.
pub(crate) struct Clients {
    pub(crate) access: Access,
    pub(crate) has_checksums: bool,
    pub(crate) quick: AmazonS3,
    /// It repeats nothing, because the library would also count the tries that have brought bytes.
    pub(crate) reader: AmazonS3,
    pub(crate) parts: AmazonS3,
}

fn has_name_in_host(access: &Access) -> Result<bool, Error> {
    match access.get("addressing_style").map(str::to_ascii_lowercase).as_deref() {
        None | Some("path" | "auto") => Ok(false),
        Some("virtual") => Ok(true),
        Some(_) => Err(Error::Style),
    }
}

/// Returns `None` for Amazon. The library wants an endpoint that has the bucket's name already, if that belongs in the host.
fn endpoint(bucket: &str, access: &Access) -> Result<Option<Url>, Error> {
    let Some(endpoint) = access.endpoint() else { return Ok(None) };
    let is_plain =
        |it: &Url| ["http", "https"].contains(&it.scheme()) && !endpoint.contains(['@', '?', '#']);
    let mut url = Url::parse(endpoint).ok().filter(is_plain).ok_or(Error::Endpoint)?;

    if has_name_in_host(access)? {
        let host = url.domain().ok_or(Error::Style)?;
        let host = format!("{bucket}.{}", host.strip_prefix(&format!("{bucket}.")).unwrap_or(host));
        url.set_host(Some(&host)).map_err(|_invalid| Error::Style)?;
    }
    Ok(Some(url))
}

/// Returns `None` if only the authorities of this machine count.
fn own_trust(access: &Access) -> Result<Option<ClientConfig>, Error> {
    let Some(file) = access.get("ca_bundle") else { return Ok(None) };
    let read = || {
        let pem = std::fs::read(file)?;
        let bundle = CertificateDer::pem_slice_iter(&pem).collect::<Result<_, _>>();
        trust::config(bundle.map_err(io::Error::other)?).map_err(io::Error::other)
    };
    read().map(Some).map_err(|error| Error::File(file.into(), error))
}

impl Clients {
    pub(crate) fn new(bucket: &str, access: Access, has_checksums: bool) -> Result<Self, Error> {
        // It fails only if this process has a provider already.
        #[allow(deprecated, reason = "the alternative takes a minute to build")]
        drop(rustls::crypto::ring::default_provider().install_default());
        let endpoint = endpoint(bucket, &access)?;
        let is_http = endpoint.as_ref().is_some_and(|url| url.scheme() == "http");
        let trust = own_trust(&access)?;

        let region =
            access.word("region")?.or(access.word("default_region")?).unwrap_or("us-east-1");
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(region)
            .with_allow_http(is_http)
            .with_virtual_hosted_style_request(has_name_in_host(&access)?)
            .with_access_key_id(access.word("access_key_id")?.unwrap_or_default())
            .with_secret_access_key(access.word("secret_access_key")?.unwrap_or_default());
        if let Some(token) = access.word("session_token")? {
            builder = builder.with_token(token);
        }
        if let Some(url) = endpoint {
            builder = builder.with_endpoint(url.as_str().trim_end_matches('/'));
        }
        if has_checksums {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }

        let client = |silence, retry_timeout, max_retries| {
            // A redirect would take the session token to any host.
            let http = reqwest::Client::builder()
                .redirect(Policy::none())
                .dns_resolver(Resolver)
                .connect_timeout(SILENCE)
                .read_timeout(silence);
            let http = match &trust {
                _ if is_http => http.tls_certs_only([]),
                Some(trust) => http.tls_backend_preconfigured(trust.clone()),
                None => http,
            };
            let http = Connector(http.http1_only().build().map_err(|_none| Error::NoAuthorities)?);
            let retry = RetryConfig { max_retries, retry_timeout, ..RetryConfig::default() };
            let built = builder.clone().with_http_connector(http).with_retry(retry).build();
            built.map_err(|error| Error::of(&error, &access))
        };
        // The time for an answer includes that of its request.
        let of_part = SILENCE + Duration::from_secs(PART_BYTES / SLOWEST_BYTES_PER_S);
        Ok(Self {
            quick: client(SILENCE, RETRY_TIME, 5)?,
            reader: client(SILENCE, RETRY_TIME, 0)?,
            parts: client(of_part, LONG_RETRY_TIME, 10)?,
            has_checksums,
            access,
        })
    }

    /// Waits for the outcome of a request.
    pub(crate) fn finish<T>(
        &self,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, Error> {
        runtime()?.block_on(request).map_err(|error| Error::of(&error, &self.access))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_the_bucket_stands_in_the_host_once() {
        let of = |endpoint_url: &str, style: &str| {
            let text = format!("endpoint_url = {endpoint_url}\ns3 =\n  addressing_style = {style}");
            endpoint("shop", &Access::parse(&text, "default")).ok().flatten().map(String::from)
        };
        assert_eq!(of("https://s3.test", "path").as_deref(), Some("https://s3.test/"));
        assert_eq!(of("https://s3.test:9", "Virtual").as_deref(), Some("https://shop.s3.test:9/"));
        assert_eq!(of("https://shop.s3.test", "virtual").as_deref(), Some("https://shop.s3.test/"));
        assert_eq!(
            [of("http://127.0.0.1", "virtual"), of("https://s3.test", "host")],
            [None, None]
        );
    }
}
