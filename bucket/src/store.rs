//! Lists, writes, reads and deletes the files in a folder of a bucket.

use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{
    ClientOptions, GetResult, MultipartUpload, ObjectStore, ObjectStoreExt, RetryConfig,
};
use reqwest::{Certificate, Url, redirect::Policy};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use crate::access::Access;
use crate::resolver::Resolver;
use crate::sealing::{seal, unseal};
use crate::{address::Address, error::Error, keys::Keys};

/// All parts but the last have one size, as R2 demands. S3 takes 10,000 parts of at least 5 MiB.
const PART_BYTES: u64 = 8 << 20;
const MAX_PARTS: u64 = 9000;
/// A part that is slower than this is sent again.
const SLOWEST_BYTES_PER_S: u64 = 64 << 10;
/// Time for an answer to begin, or to go on.
const SILENCE: Duration = Duration::from_secs(15);
/// The library repeats a request for this long. Then the caller must hear of the trouble, and tries again by itself.
const RETRY_TIME: Duration = Duration::from_secs(10);
/// A large upload is worth more patience.
const LONG_RETRY_TIME: Duration = Duration::from_mins(3);
/// The library goes on with a download that breaks off, but counts this time from its beginning.
const DOWNLOAD_TIME: Duration = Duration::from_hours(24);
/// The library does not repeat a page of a list that breaks off.
const PAGE_TRIES: u32 = 3;

static RUNTIME: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_multi_thread().worker_threads(1).thread_name("bucket").enable_all().build()
});

fn runtime() -> Result<&'static Runtime, Error> {
    RUNTIME.as_ref().map_err(|error| io::Error::new(error.kind(), error.to_string()).into())
}

/// The files with the secrets. They are read at each use, so they can change while an archive is written.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    /// The keys, or `none`.
    pub key_file: Option<PathBuf>,
    /// In the format of AWS. Without it, the usual variables and files count.
    pub credentials: Option<PathBuf>,
}

impl Secrets {
    /// # Errors
    /// The file is unusable.
    pub fn keys(&self) -> Result<Keys, Error> {
        Keys::read(self.key_file.as_deref())
    }
}

#[derive(Debug)]
struct Connector(reqwest::Client);

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

/// One client for each kind of request, because the library sets its limits for a whole client.
struct Clients {
    access: Access,
    quick: AmazonS3,
    reader: AmazonS3,
    parts: AmazonS3,
}

impl Clients {
    fn new(bucket: &str, access: Access) -> Result<Self, Error> {
        // It fails only if this process has a provider already.
        #[allow(deprecated, reason = "the alternative takes a minute to build")]
        drop(rustls::crypto::ring::default_provider().install_default());
        let region =
            access.word("region")?.or(access.word("default_region")?).unwrap_or("us-east-1");
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(region)
            .with_access_key_id(access.word("access_key_id")?.unwrap_or_default())
            .with_secret_access_key(access.word("secret_access_key")?.unwrap_or_default());
        if let Some(token) = access.word("session_token")? {
            builder = builder.with_token(token);
        }
        let (mut is_http, mut authorities) = (false, Vec::new());
        if let Some(endpoint) = access.endpoint() {
            let is_plain = |it: &Url| {
                ["http", "https"].contains(&it.scheme()) && !endpoint.contains(['@', '?', '#'])
            };
            let url = Url::parse(endpoint).ok().filter(is_plain).ok_or(Error::Endpoint)?;
            (is_http, builder) = (url.scheme() == "http", builder.with_endpoint(url));
        }
        if let Some(file) = access.get("ca_bundle") {
            let read = std::fs::read(file)
                .and_then(|it| Certificate::from_pem_bundle(&it).map_err(io::Error::other));
            authorities = read.map_err(|error| Error::File(file.into(), error))?;
        }
        let client = |silence, retry_timeout, max_retries| {
            // A redirect would take the session token to any host.
            let http = reqwest::Client::builder()
                .redirect(Policy::none())
                .dns_resolver(Resolver)
                .connect_timeout(SILENCE)
                .read_timeout(silence);
            let http = if is_http {
                http.tls_certs_only([])
            } else {
                http.tls_certs_merge(authorities.clone())
            };
            let http = Connector(http.http1_only().build().map_err(|_none| Error::NoAuthorities)?);
            let retry = RetryConfig { max_retries, retry_timeout, ..RetryConfig::default() };
            Ok::<_, Error>(
                builder
                    .clone()
                    .with_allow_http(is_http)
                    .with_http_connector(http)
                    .with_retry(retry)
                    .build()?,
            )
        };
        // The time for an answer includes that of its request.
        let of_part = SILENCE + Duration::from_secs(PART_BYTES / SLOWEST_BYTES_PER_S);
        let (quick, reader) =
            (client(SILENCE, RETRY_TIME, 5)?, client(SILENCE, DOWNLOAD_TIME, 10)?);
        Ok(Self { quick, reader, parts: client(of_part, LONG_RETRY_TIME, 10)?, access })
    }
}

/// A folder in a bucket.
#[derive(Clone)]
pub struct Bucket {
    address: Address,
    secrets: Secrets,
    clients: Arc<Mutex<Arc<Clients>>>,
}

impl Bucket {
    /// Sends nothing.
    ///
    /// # Errors
    /// A secret or a setting is missing, or unusable.
    pub fn open(address: Address, secrets: Secrets) -> Result<Self, Error> {
        let clients = Clients::new(&address.bucket, Access::find(secrets.credentials.as_deref())?)?;
        secrets.keys()?;
        Ok(Self { address, secrets, clients: Arc::new(Mutex::new(Arc::new(clients))) })
    }

    /// Of the folder.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Returns a folder in this one.
    ///
    /// # Errors
    /// No folder can have this name.
    pub fn within(&self, name: &str) -> Result<Self, Error> {
        Ok(Self { address: self.address.join(name)?, ..self.clone() })
    }

    fn clients(&self) -> Result<Arc<Clients>, Error> {
        let (access, mut clients) = (
            Access::find(self.secrets.credentials.as_deref())?,
            self.clients.lock().unwrap_or_else(PoisonError::into_inner),
        );
        if clients.access != access {
            *clients = Arc::new(Clients::new(&self.address.bucket, access)?);
        }
        Ok(Arc::clone(&clients))
    }

    /// Returns the names of the folders in this one, and those of its files.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn folders_and_files(&self) -> Result<(Vec<String>, Vec<String>), Error> {
        let (clients, runtime) = (self.clients()?, runtime()?);
        let list = || runtime.block_on(clients.quick.list_with_delimiter(Some(&self.address.path)));
        let found = (1..PAGE_TRIES).fold(list(), |found, _| found.or_else(|_| list()))?;
        let name = |it: &object_store::path::Path| it.filename().map(str::to_owned);
        Ok((
            found.common_prefixes.iter().filter_map(name).collect(),
            found.objects.iter().filter_map(|it| name(&it.location)).collect(),
        ))
    }

    /// Gives the name of each file to `each`. It keeps only one page of the list in memory.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn each_file(&self, mut each: impl FnMut(&str)) -> Result<(), Error> {
        let (clients, folder, runtime) = (self.clients()?, &self.address.path, runtime()?);
        let (mut files, mut last, mut tries) =
            (clients.quick.list(Some(folder)), folder.clone(), 1);
        loop {
            match runtime.block_on(files.try_next()) {
                Ok(None) => return Ok(()),
                Ok(Some(file)) => {
                    (last, tries) = (file.location, 1);
                    last.filename()
                        .filter(|_| last.parts().count() == folder.parts().count() + 1)
                        .map(&mut each);
                }
                Err(error) if tries >= PAGE_TRIES => return Err(error.into()),
                // SeaweedFS lists nothing after the name of the folder itself.
                Err(_) if last == *folder => {
                    (files, tries) = (clients.quick.list(Some(folder)), tries + 1);
                }
                Err(_) => {
                    (files, tries) =
                        (clients.quick.list_with_offset(Some(folder), &last), tries + 1);
                }
            }
        }
    }

    /// Encrypts and stores about so many bytes. The file appears whole, or not at all.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn put(&self, name: &str, plain: impl Read, bytes: u64) -> Result<(), Error> {
        let (clients, path, runtime) = (self.clients()?, self.address.join(name)?.path, runtime()?);
        let (mut stored, size) =
            (seal(plain, name, &self.secrets.keys()?)?, PART_BYTES.max(bytes / MAX_PARTS));
        let mut next = || {
            let mut part = Vec::new();
            (&mut stored).take(size).read_to_end(&mut part).map(|_| part)
        };
        let mut part = next()?;
        if (part.len() as u64) < size {
            let client = if part.len() as u64 <= 4 * SLOWEST_BYTES_PER_S {
                &clients.quick
            } else {
                &clients.parts
            };
            return Ok(runtime.block_on(client.put(&path, part.into())).map(drop)?);
        }
        let mut upload: Box<dyn MultipartUpload> =
            runtime.block_on(clients.parts.put_multipart(&path))?;
        let mut send = || {
            // One part is on its way while the next is read.
            while !part.is_empty() {
                let sending = runtime.spawn(upload.put_part(std::mem::take(&mut part).into()));
                let read = next();
                runtime.block_on(sending).map_err(io::Error::from)??;
                part = read?;
            }
            Ok(runtime.block_on(upload.complete()).map(drop)?)
        };
        // Otherwise its parts would cost money until a rule of the bucket removes them.
        send().inspect_err(|_| {
            drop(runtime.block_on(async { tokio::time::timeout(SILENCE, upload.abort()).await }));
        })
    }

    /// Asks for a file, and does not wait.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn get(&self, name: &str) -> Result<Download, Error> {
        let (clients, path) = (self.clients()?, self.address.join(name)?.path);
        let answer = runtime()?.spawn(async move { clients.reader.get(&path).await });
        Ok(Download { answer, name: name.to_owned(), secrets: self.secrets.clone() })
    }

    /// Takes a thousand files with one request.
    ///
    /// # Errors
    /// See [`Error`]. Some may be deleted.
    pub fn delete(&self, names: impl IntoIterator<Item = String>) -> Result<(), Error> {
        let paths = names
            .into_iter()
            .map(|name| Ok(Ok(self.address.join(&name)?.path)))
            .collect::<Result<Vec<_>, Error>>()?;
        let deleted = self.clients()?.quick.delete_stream(stream::iter(paths).boxed());
        Ok(runtime()?.block_on(deleted.try_for_each(async |_| Ok(())))?)
    }
}

/// A file that was asked for. Its bytes wait in the network until they are read.
pub struct Download {
    answer: JoinHandle<object_store::Result<GetResult>>,
    name: String,
    secrets: Secrets,
}

impl Download {
    /// Returns its content. The library goes on where an answer breaks off.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn open(self) -> Result<Box<dyn Read + Send>, Error> {
        let answer = runtime()?.block_on(self.answer).map_err(io::Error::from)??;
        let body = Body { pieces: answer.into_stream().fuse().boxed(), piece: Bytes::new() };
        unseal(body, (&self.name, false), || self.secrets.keys())
    }
}

struct Body {
    pieces: BoxStream<'static, object_store::Result<Bytes>>,
    piece: Bytes,
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            let Some(piece) = runtime()?.block_on(self.pieces.try_next()).map_err(Error::from)?
            else {
                return Ok(0);
            };
            self.piece = piece;
        }
        (&mut self.piece).reader().read(buffer)
    }
}
