//! `import-etcd`: a backup with the keys of an etcd, at one revision.
//!
//! It is a file and no copy into a running cluster, because keys must keep their revisions: clients such as
//! Kubernetes remember them. The first pass reads only the keys, and finds those of each lease. The second one
//! reads the values.

mod etcd;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use clap::Args;
use protocol::etcd::KeyRange;
use protocol::etcd::messages::{
    KeyValue, LeaseLeasesRequest, LeaseLeasesResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, RangeRequest, RangeResponse, ResponseHeader,
};
use protocol::machine::snapshot::SnapshotReader;
use protocol::machine::{self, KV_TYPE, MAX_CHUNK_BYTES};
use protocol::{level, wall_clock_ms};
use raft::command::{Command, Kind};
use raft::consensus::{Index, LogId, Membership, SnapshotMeta, Term};
use raft::session::Sessions;
use raft::snapshots::storage::Store;
use raft::wal::RealDisk;
use state_machine::kv::{self, ImportedLease};

use self::etcd::{Etcd, Source};
use crate::os::error::usage;
use crate::os::output::print;
use crate::os::{git, sweeper};

/// Keys in one answer of the first pass, and of the second one.
const PAGE_KEYS: i64 = 20_000;
const PAGE_PAIRS: usize = 64;
const RANGE: &str = "etcdserverpb.KV/Range";
const SOURCE_HAS_CHANGED: u8 = 3;

/// Arguments of `outrigger import-etcd`.
#[derive(Args, Debug)]
pub(crate) struct Import {
    #[command(flatten)]
    source: Source,
    /// The new file
    file: PathBuf,
}

/// What the first pass finds.
#[derive(Default)]
struct Keys {
    revision: i64,
    count: usize,
    /// The first key of each page of the second pass.
    starts: Vec<Bytes>,
    by_lease: BTreeMap<i64, Vec<Bytes>>,
}

pub(crate) fn run(Import { source, file }: &Import) -> Result<ExitCode> {
    let name = file.display();
    if file.symlink_metadata().is_ok() {
        return Err(usage(format!("{name} exists. Choose another name")));
    }
    let parent = file.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(".".as_ref());
    let cannot_write = |error: io::Error| anyhow!("cannot write {name}: {error}");
    let directory = sweeper::private_directory_in(parent, "import").map_err(cannot_write)?;
    let etcd = Arc::new(Etcd::connect(source)?);
    let mut keys = list_keys(&etcd)?;
    let leases = list_leases(&etcd, &mut keys.by_lease)?;
    // Their leases have ended since the revision.
    let ended: BTreeSet<i64> = keys.by_lease.keys().copied().collect();
    let count = keys.count - keys.by_lease.values().map(Vec::len).sum::<usize>();
    let (revision, time_ms) = (keys.revision, wall_clock_ms());
    let pairs = read_pairs(Arc::clone(&etcd), revision, keys.starts);
    let pairs = pairs.filter(move |kv| !kv.as_ref().is_ok_and(|kv| ended.contains(&kv.lease)));
    let point = (revision.cast_unsigned(), time_ms);
    let written = write_backup(directory.path(), point, kv::import(point, &leases, pairs)?);
    let written = written.map_err(|error| anyhow!("{name} was not written: {error:#}"))?;
    let now = revision_of(&etcd.call(RANGE, &RangeRequest::from(KeyRange::of_key("-".into())))?);
    fs::set_permissions(&written, fs::Permissions::from_mode(0o600))
        .and_then(|()| fs::rename(&written, file))
        .and_then(|()| File::open(parent)?.sync_all())
        .map_err(cannot_write)?;
    git::keep_out(file);
    let leases = leases.len();
    print(&format!("Wrote {name}: revision {revision}, keys: {count}, leases: {leases}.\n"));
    if now != revision {
        print(&format!(
            "But etcd is at revision {now} now, and the file lacks those changes. Stop the programs that \
             write, and import again. Keys whose lease ends are changes, too.\n"
        ));
        return Ok(ExitCode::from(SOURCE_HAS_CHANGED));
    }
    print(&format!(
        "To begin a cluster with it: outrigger new-cluster DIR --load {name}, and then outrigger node DIR --etcd\n"
    ));
    Ok(ExitCode::SUCCESS)
}

fn revision_of(answer: &RangeResponse) -> i64 {
    ResponseHeader::revision(answer.header.as_ref())
}

fn list_keys(etcd: &Etcd) -> Result<Keys> {
    let all = KeyRange::of_prefix(Bytes::new()).into();
    let (mut request, mut keys) =
        (RangeRequest { limit: PAGE_KEYS, keys_only: true, ..all }, Keys::default());
    loop {
        let page: RangeResponse = etcd.call(RANGE, &request)?;
        if keys.revision == 0 {
            (keys.revision, request.revision) = (revision_of(&page), revision_of(&page));
            ensure!(keys.revision > 0, "etcd has named no revision");
        }
        for KeyValue { key, lease, .. } in &page.kvs {
            keys.starts
                .extend(keys.count.is_multiple_of(PAGE_PAIRS).then(|| Bytes::copy_from_slice(key)));
            keys.count += 1;
            if *lease != 0 {
                keys.by_lease.entry(*lease).or_default().push(Bytes::copy_from_slice(key));
            }
        }
        let Some(last) = page.kvs.last().filter(|_| page.more) else { return Ok(keys) };
        request.key = [&last.key[..], &[0]].concat().into();
    }
}

/// Returns the leases that exist, and takes their keys from the map.
fn list_leases(etcd: &Etcd, keys: &mut BTreeMap<i64, Vec<Bytes>>) -> Result<Vec<ImportedLease>> {
    let listed: LeaseLeasesResponse =
        etcd.call("etcdserverpb.Lease/LeaseLeases", &LeaseLeasesRequest {})?;
    let ids: BTreeSet<_> =
        listed.leases.iter().map(|it| it.id).chain(keys.keys().copied()).collect();
    let mut leases = Vec::new();
    for id in ids {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        let found: LeaseTimeToLiveResponse =
            etcd.call("etcdserverpb.Lease/LeaseTimeToLive", &request)?;
        if found.granted_ttl > 0 {
            leases.push(ImportedLease::new(
                id,
                found.granted_ttl,
                keys.remove(&id).unwrap_or_default(),
            ));
        }
    }
    Ok(leases)
}

/// With a limit in place of an end, etcd would count all later keys for each page.
fn read_pairs(
    etcd: Arc<Etcd>,
    revision: i64,
    starts: Vec<Bytes>,
) -> impl Iterator<Item = Result<KeyValue, String>> + Send {
    let ends: Vec<_> = starts.iter().skip(1).cloned().chain([Bytes::from_static(&[0])]).collect();
    starts.into_iter().zip(ends).flat_map(move |(start, end)| {
        let request = RangeRequest { revision, ..KeyRange { start, end }.into() };
        match etcd.call::<RangeResponse>(RANGE, &request) {
            Ok(page) => page.kvs.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(format!("{error:#}"))],
        }
    })
}

/// Writes the only file of a directory, and returns it.
fn write_backup(
    directory: &Path,
    (index, time_ms): (u64, u64),
    body: Box<dyn Read + Send>,
) -> Result<PathBuf> {
    let mut sessions = Sessions::after(Index(0));
    for (kind, body) in
        [(Kind::Machine, KV_TYPE.into()), (Kind::Level, Command::level_body(level::RETENTION))]
    {
        sessions.fold(
            Index(1),
            &Command { kind, time_ms, session: 0, sequence: 0, acked_below: 0, body },
        );
    }
    sessions.advance(Index(index));
    let (last, membership) = (LogId::new(Term(1), Index(index)), Membership::default());
    let meta = SnapshotMeta { last, membership, membership_index: last.index };
    let (store, _) = Store::open(Arc::new(RealDisk), directory, None, 1)?;
    // It would seed the random numbers of a program.
    let cluster = u128::from(time_ms);
    let mut backup = store.take(&meta, cluster, &sessions.session_table().encode())?;
    let mut state = SnapshotReader::new(KV_TYPE, machine::LogId { term: 1, index }, body);
    while !state.is_at_end() {
        backup.push(&state.next_piece(MAX_CHUNK_BYTES)?)?;
    }
    backup.finish()?;
    Ok(fs::read_dir(directory)?.next().context("the file is gone")??.path())
}
