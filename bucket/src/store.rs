//! Lists, writes and deletes the files in a folder of a bucket.

use std::io::{self, Read};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt, PutMode};

use crate::access::Access;
use crate::clients::{Clients, PART_BYTES, PATIENCE, SILENCE, SLOWEST_BYTES_PER_S, runtime};
use crate::download::Download;
use crate::sealing::{FIXED_BYTES, prefer_key_of, seal, unseal};
use crate::{
    address::Address,
    error::Error,
    keys::{Keys, Secrets},
};

const MAX_PARTS: u64 = 9000;
/// The library does not repeat a page of a list that breaks off.
const PAGE_TRIES: u32 = 3;
const MAX_NOTE_BYTES: u64 = 64 << 10;

/// The failed tries for one page of a list.
struct PageTries {
    count: u32,
    since: Instant,
}

impl PageTries {
    fn new() -> Self {
        Self { count: 0, since: Instant::now() }
    }

    /// Returns the error if there is no further try. The library has made pauses already.
    fn note(&mut self, error: Error) -> Result<(), Error> {
        self.count += 1;
        let is_waiting = matches!(error, Error::Overloaded(_)) && self.since.elapsed() < PATIENCE;
        if self.count < PAGE_TRIES || is_waiting { Ok(()) } else { Err(error) }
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
        let clients =
            Clients::new(&address.bucket, Access::find(secrets.credentials.as_deref())?, false)?;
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
        self.clients_with(false)
    }

    /// Once the uploads have checksums, they keep them.
    fn clients_with(&self, needs_checksums: bool) -> Result<Arc<Clients>, Error> {
        let access = Access::find(self.secrets.credentials.as_deref())?;
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let has_checksums = needs_checksums || clients.has_checksums;

        if clients.access != access || clients.has_checksums != has_checksums {
            *clients = Arc::new(Clients::new(&self.address.bucket, access, has_checksums)?);
        }
        Ok(Arc::clone(&clients))
    }

    /// Returns the names of the folders in this one, and those of its files.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn folders_and_files(&self) -> Result<(Vec<String>, Vec<String>), Error> {
        let clients = self.clients()?;
        let mut tries = PageTries::new();
        let found = loop {
            match clients.finish(clients.quick.list_with_delimiter(Some(&self.address.path))) {
                Ok(found) => break found,
                Err(error) => tries.note(error)?,
            }
        };

        let name = |it: &Path| it.filename().map(str::to_owned);
        Ok((
            found.common_prefixes.iter().filter_map(name).collect(),
            found.objects.iter().filter_map(|it| name(&it.location)).collect(),
        ))
    }

    /// Gives the name of each file to `each`. It keeps only one page of the list in memory.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn each_file(&self, each: impl FnMut(&str)) -> Result<(), Error> {
        self.each_file_after(None, each)
    }

    /// The same for the names that come after this one in the alphabet.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn each_file_after(
        &self,
        name: Option<&str>,
        mut each: impl FnMut(&str),
    ) -> Result<(), Error> {
        let clients = self.clients()?;
        let folder = &self.address.path;
        // SeaweedFS lists nothing after the name of the folder itself.
        let list_after = |last: Option<&Path>| match last {
            Some(last) => clients.quick.list_with_offset(Some(folder), last),
            None => clients.quick.list(Some(folder)),
        };

        let mut last = name.map(|name| self.address.join(name)).transpose()?.map(|it| it.path);
        let mut files = list_after(last.as_ref());
        let mut tries = PageTries::new();
        loop {
            match clients.finish(files.try_next()) {
                Ok(None) => return Ok(()),
                Ok(Some(file)) => {
                    let is_in_folder = file.location.parts().count() == folder.parts().count() + 1;
                    file.location.filename().filter(|_| is_in_folder).map(&mut each);
                    last = Some(file.location);
                    tries = PageTries::new();
                }
                Err(error) => {
                    tries.note(error)?;
                    files = list_after(last.as_ref());
                }
            }
        }
    }

    /// Encrypts and stores about so many bytes. The file appears whole, or not at all.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn put(&self, name: &str, plain: impl Read, bytes: u64) -> Result<(), Error> {
        self.put_with(&self.secrets.keys()?, name, plain, bytes, &PutMode::Overwrite)
    }

    /// Stores a small file unless there is one with this name, and returns whether it has. Some providers store it in any case.
    /// The writer of the file `model` can read it, although that may lack newer keys.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn create(&self, name: &str, plain: &[u8], model: Option<&str>) -> Result<bool, Error> {
        let mut keys = self.secrets.keys()?;
        if let Some(model) = model {
            let (clients, model) = (self.clients()?, self.address.join(model)?.path);
            let head = clients.finish(clients.quick.get_range(&model, 0..FIXED_BYTES as u64))?;
            prefer_key_of(&head, &mut keys);
        }

        let put = |mode| self.put_with(&keys, name, plain, plain.len() as u64, &mode);
        match put(PutMode::Create) {
            Err(Error::Exists) => Ok(false),
            Err(Error::Unsupported(_)) => put(PutMode::Overwrite).map(|()| true),
            stored => stored.map(|()| true),
        }
    }

    /// The `mode` holds only for a file of one part.
    fn put_with(
        &self,
        keys: &Keys,
        name: &str,
        plain: impl Read,
        bytes: u64,
        mode: &PutMode,
    ) -> Result<(), Error> {
        let path = self.address.join(name)?.path;
        let mut stored = seal(plain, name, keys)?;
        let size = PART_BYTES.max(bytes / MAX_PARTS);
        let mut next = || {
            let mut part = Vec::new();
            (&mut stored).take(size).read_to_end(&mut part).map(|_| Bytes::from(part))
        };

        let first = next()?;
        let whole = ((first.len() as u64) < size).then_some(mode);
        let mut clients = self.clients()?;
        let mut begun = begin_upload(&clients, &path, first.clone(), whole);
        // A bucket with Object Lock needs a checksum, but other servers refuse one.
        if matches!(begun, Err(Error::Invalid(_))) && !clients.has_checksums {
            clients = self.clients_with(true)?;
            begun = begin_upload(&clients, &path, first.clone(), whole);
        }
        drop(first);
        let Some(mut upload) = begun? else { return Ok(()) };

        let mut send = || {
            // One part is on its way while the next is read.
            let mut part = next()?;
            while !part.is_empty() {
                let sending = runtime()?.spawn(upload.put_part(std::mem::take(&mut part).into()));
                let read = next();
                let sent = runtime()?.block_on(sending).map_err(io::Error::from)?;
                sent.map_err(|error| Error::of(&error, &clients.access))?;
                part = read?;
            }
            clients.finish(upload.complete()).map(drop)
        };
        send().inspect_err(|_| abort(&mut *upload))
    }

    /// Asks for a file, and does not wait.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn get(&self, name: &str) -> Result<Download, Error> {
        Download::begin(self.clients()?, self.address.join(name)?.path, self.secrets.clone())
    }

    /// Returns the content of a small file, if there is one. Unlike a download, it gives up soon.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn read_note(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        let clients = self.clients()?;
        let answer = match clients.finish(clients.quick.get(&self.address.join(name)?.path)) {
            Err(Error::Missing) => return Ok(None),
            answer => answer?,
        };
        if answer.meta.size > MAX_NOTE_BYTES {
            return Err(Error::Changed);
        }

        let stored = io::Cursor::new(clients.finish(answer.bytes())?);
        let mut content = Vec::new();
        unseal(stored, (name, false), || self.secrets.keys())?.read_to_end(&mut content)?;
        Ok(Some(content))
    }

    /// Asks only for the head of a file.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn has(&self, name: &str) -> Result<bool, Error> {
        let clients = self.clients()?;
        match runtime()?.block_on(clients.quick.head(&self.address.join(name)?.path)) {
            Ok(_) => Ok(true),
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(Error::of(&error, &clients.access)),
        }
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
        let clients = self.clients()?;
        let deleted = clients.quick.delete_stream(stream::iter(paths).boxed());
        clients.finish(deleted.try_for_each(async |_| Ok(())))
    }
}

/// Sends the first part of a file. Returns the upload for its other parts, unless it is `whole`.
fn begin_upload(
    clients: &Clients,
    path: &Path,
    first: Bytes,
    whole: Option<&PutMode>,
) -> Result<Option<Box<dyn MultipartUpload>>, Error> {
    if let Some(mode) = whole {
        let is_small = first.len() as u64 <= 4 * SLOWEST_BYTES_PER_S;
        let client = if is_small { &clients.quick } else { &clients.parts };
        return clients
            .finish(client.put_opts(path, first.into(), mode.clone().into()))
            .map(|_| None);
    }

    let mut upload = clients.finish(clients.parts.put_multipart(path))?;
    clients.finish(upload.put_part(first.into())).inspect_err(|_| abort(&mut *upload))?;
    Ok(Some(upload))
}

/// Otherwise its parts would cost money until a rule of the bucket removes them.
fn abort(upload: &mut dyn MultipartUpload) {
    if let Ok(runtime) = runtime() {
        drop(runtime.block_on(async { tokio::time::timeout(SILENCE, upload.abort()).await }));
    }
}
