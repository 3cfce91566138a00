//! Resolves host names, and remembers their addresses for times without a name server.
//!
//! The file has a line for each name: `host:port`, then its addresses. It is only a hint: an address
//! may belong to another machine by now, so the caller must check who answers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::{ConnectError, Endpoint, net};
use crate::{shortage, text_file};

const FILE: &str = "hosts";
const MAX_NAMES: usize = 256;
const MAX_ADDRESSES: usize = 8;
/// Longest wait for the name server. The lookup continues, so a later call gets a slow answer.
const WAIT: Duration = Duration::from_secs(2);
/// The same, if an address is remembered.
const WAIT_IF_KNOWN: Duration = Duration::from_millis(250);

/// Host names with their last addresses. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Hosts {
    /// Locked while the file is written.
    file: Arc<Mutex<PathBuf>>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// The name that was resolved last is at the end.
    known: Vec<Known>,
    /// One lookup for each name at a time, because it blocks a thread. The channel closes at its
    /// end, and holds why there is no address.
    lookups: BTreeMap<String, watch::Receiver<String>>,
    is_unsaved: bool,
}

#[derive(Debug)]
struct Known {
    name: String,
    addresses: Vec<SocketAddr>,
    is_failing: bool,
}

impl Hosts {
    /// Reads the file `hosts` in this directory, if there is one. Skips invalid lines.
    pub fn open(directory: &Path) -> Self {
        let file = directory.join(FILE);
        let text = shortage::retry(|| fs::read_to_string(&file)).unwrap_or_default();
        let known = text.lines().filter_map(Known::parse).take(MAX_NAMES).collect();
        let state = State { known, ..State::default() };
        Self { file: Arc::new(file.into()), state: Arc::new(state.into()) }
    }

    /// Returns the addresses of `host:port`, at least one. If the name server fails or is slow,
    /// returns its last answer.
    ///
    /// # Errors
    /// The name has never been resolved.
    pub async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = name.parse() {
            return Ok(vec![address]);
        }
        let wait = if self.remembered(name).is_some() { WAIT_IF_KNOWN } else { WAIT };
        let mut lookup = self.lookup(name);
        let _ended = timeout(wait, lookup.changed()).await;
        self.remembered(name).ok_or_else(|| io::Error::other(lookup.borrow().clone()))
    }

    /// Calls `connect` for each address of `host:port`, until one accepts the connection.
    ///
    /// # Errors
    /// The name has no address, or the error of the last attempt.
    pub async fn connect<T, F: Future<Output = Result<T, ConnectError>>>(
        &self,
        name: &str,
        connect: impl Fn(Endpoint) -> F,
    ) -> Result<T, ConnectError> {
        let failed = |source| ConnectError::Io { endpoint: Endpoint::Tcp(name.to_owned()), source };
        let mut last = io::ErrorKind::AddrNotAvailable.into();
        for address in self.resolve(name).await.map_err(failed)? {
            match connect(Endpoint::Tcp(address.to_string())).await {
                Err(ConnectError::Io { source, .. }) => last = source,
                answered => return answered,
            }
        }
        Err(failed(last))
    }

    fn remembered(&self, name: &str) -> Option<Vec<SocketAddr>> {
        let state = lock(&self.state);
        Some(state.known.iter().find(|known| known.name == name)?.addresses.clone())
    }

    fn lookup(&self, name: &str) -> watch::Receiver<String> {
        let start = || {
            let (reason, lookup) = watch::channel("no answer from the name server".to_owned());
            tokio::spawn(self.clone().ask(name.to_owned(), reason));
            lookup
        };
        lock(&self.state).lookups.entry(name.to_owned()).or_insert_with(start).clone()
    }

    async fn ask(self, name: String, reason: watch::Sender<String>) {
        let found = net::resolve(&name).await;
        let mut state = lock(&self.state);
        state.lookups.remove(&name);
        match found {
            Ok(addresses) => {
                state.remember(name, addresses.into_iter().take(MAX_ADDRESSES).collect());
            }
            Err(error) => {
                state.note_failure(&name, &error);
                reason.send_replace(error.to_string());
            }
        }
        if std::mem::take(&mut state.is_unsaved) {
            let hosts = self.clone();
            spawn_blocking(move || hosts.save());
        }
    }

    fn save(&self) {
        let file = lock(&self.file);
        let text: String = lock(&self.state).known.iter().map(Known::line).collect();
        if let Err(error) = text_file::replace(&file, &text) {
            tracing::debug!(%error, path = %file.display(), "cannot remember addresses");
            lock(&self.state).is_unsaved = true;
        }
    }
}

impl State {
    fn remember(&mut self, name: String, addresses: Vec<SocketAddr>) {
        let old = self.known.extract_if(.., |known| known.name == name).next();
        if old.as_ref().is_some_and(|old| old.is_failing) {
            tracing::info!(name, "host name resolved again");
        }
        self.is_unsaved |= old.is_none_or(|old| old.addresses != addresses);
        if self.known.len() >= MAX_NAMES {
            self.known.remove(0);
        }
        self.known.push(Known { name, addresses, is_failing: false });
    }

    fn note_failure(&mut self, name: &str, error: &io::Error) {
        if let Some(known) = self.known.iter_mut().find(|known| known.name == name)
            && !std::mem::replace(&mut known.is_failing, true)
        {
            let addresses = &known.addresses;
            tracing::warn!(name, %error, ?addresses, "cannot resolve a host name; using its last addresses");
        }
    }
}

impl Known {
    fn parse(line: &str) -> Option<Self> {
        let (name, addresses) = line.split_once(' ')?;
        let addresses = addresses.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
        Some(Self { name: name.to_owned(), addresses, is_failing: false })
    }

    fn line(&self) -> String {
        let addresses: Vec<_> = self.addresses.iter().map(ToString::to_string).collect();
        format!("{} {}\n", self.name, addresses.join(" "))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn last_address_is_used_until_the_name_resolves() {
        let directory = tempfile::tempdir().unwrap();
        let text = "a.invalid:1 127.0.0.7:1\nb.invalid:1 127.0.\nlocalhost:1 127.0.0.7:1\n";
        fs::write(directory.path().join(FILE), text).unwrap();
        let hosts = Hosts::open(directory.path());
        assert_eq!(hosts.resolve("a.invalid:1").await.unwrap(), [([127, 0, 0, 7], 1).into()]);
        assert!(hosts.resolve("b.invalid:1").await.is_err());
        let is_saved = || {
            let saved = Hosts::open(directory.path()).remembered("localhost:1").unwrap();
            saved.contains(&([127, 0, 0, 1], 1).into())
        };
        let resolving = async {
            while !is_saved() {
                hosts.resolve("localhost:1").await.unwrap();
            }
        };
        timeout(Duration::from_mins(1), resolving).await.unwrap();
    }
}
