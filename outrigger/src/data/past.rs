//! `as-of`, `bring-back`, `log --archive` and `log --results`: questions about the past.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use clap::Args;
use protocol::client::log::{Line, Moment};
use protocol::etcd::messages::RangeRequest;
use protocol::machine::{CommandResult, KV_TYPE};
use protocol::tables::execution::Run;
use raft::archive::{Link, WithResults};
use raft_client::command::{Each, LogSource};
use raft_client::{CasResult, Client, KeyValue, Range};
use state_machine::tables::describe_writes;
use tokio::task::JoinSet;

use crate::backups::places::{find_archive, open_archive};
use crate::backups::save::SourceArgs;
use crate::backups::scratch::{self, Scratch};
use crate::data::{self, RowChoice};
use crate::os::error::usage;
use crate::os::output::{eprint_line, print_line};
use crate::os::waiting::{pause, runtime};
use crate::supervisor::Programs;

const QUESTIONS: [&str; 4] = ["get", "list", "query", "sql"];
/// Keys that are read at once, and written side by side.
const PAGE_KEYS: u32 = 256;
/// Of those that need a look.
const NAMED_KEYS: usize = 20;
const FOLLOW_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
struct Past {
    /// An archive: its directory, or `s3://BUCKET/PREFIX`
    archive: PathBuf,
    /// The index of an entry, a time ago such as 10m, or a time such as 2026-05-04T14:30:00Z
    when: Moment,
}

/// Arguments of `outrigger as-of`.
#[derive(Args, Debug)]
pub(crate) struct AsOf {
    /// Your program, with its arguments separated by spaces [default: the command in the archive]
    #[arg(long, value_name = "COMMAND", conflicts_with = "executable")]
    program: Option<String>,
    /// Your state machine in Rust, if the archive has no copy of it
    #[arg(long, value_name = "FILE")]
    executable: Option<PathBuf>,
    /// The same as for `outrigger node`, separated by spaces
    #[arg(
        long,
        value_name = "FLAGS",
        allow_hyphen_values = true,
        default_value = "",
        hide_default_value = true
    )]
    state_machine_flags: String,
    #[command(flatten)]
    past: Past,
    /// get, list, query or sql, with its arguments
    #[arg(
        required = true,
        trailing_var_arg = true,
        allow_hyphen_values = true,
        value_name = "COMMAND"
    )]
    question: Vec<OsString>,
}

/// Arguments of `outrigger bring-back`.
#[derive(Args, Debug)]
pub(crate) struct BringBack {
    /// An archive: its directory, or `s3://BUCKET/PREFIX`. For tables, also a backup, and then leave out WHEN
    archive: PathBuf,
    /// The index of an entry, a time ago such as 10m, or a time such as 2026-05-04T14:30:00Z
    when: String,
    /// The table, or the keys that begin with this. '' is all keys
    #[arg(value_name = "TABLE_OR_PREFIX")]
    what: Option<OsString>,
    /// Also replace rows or values that are different now [default: only create missing ones]
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    rows: RowChoice,
    #[command(flatten)]
    cluster: SourceArgs,
}

pub(crate) fn read_archive(
    directory: &Path,
    from: Option<Moment>,
    each: &mut dyn FnMut(Line) -> bool,
) -> Result<()> {
    Ok(open_archive(directory)?
        .lines(from, each, &mut |text| eprint_line(&format!("warning: {text}")))?)
}

pub(crate) fn read_results(source: LogSource<'_>, each: &mut Each<'_>) -> Result<()> {
    let mut each = |line, run: Option<Run>| each(line, run.as_ref().map(describe));
    let mut reader = WithResults::new(&mut each);
    let mut read = || match source {
        LogSource::Archive(directory, from) => {
            Ok(reader.read(&open_archive(directory)?, from, &mut |text| {
                eprint_line(&format!("warning: {text}"));
            })?)
        }
        LogSource::Node { at, credentials, mut from, follows } => {
            let node = Link::connect(at, credentials)?;
            let end = node.entries(0)?.next;
            while follows || from < end {
                let new = node.entries(from)?;
                ensure!(
                    new.first == from,
                    "the node has deleted entry {from} meanwhile. Add --archive DIR"
                );
                if !reader.add(&new)? {
                    break;
                } else if std::mem::replace(&mut from, new.next) == new.next {
                    pause(FOLLOW_INTERVAL);
                }
            }
            Ok(())
        }
    };
    let outcome = read();
    reader.finish();
    outcome
}

fn describe(run: &Run) -> serde_json::Value {
    let mut json = serde_json::json!({ "writes": describe_writes(&run.writes) });
    match run.result() {
        CommandResult::Done(text) => json["result"] = String::from_utf8_lossy(&text).into(),
        CommandResult::Refused(text) => json["refused"] = String::from_utf8_lossy(&text).into(),
        CommandResult::Skipped => {}
    }
    json
}

pub(crate) fn as_of(
    AsOf { program, executable, state_machine_flags, past, question }: AsOf,
) -> Result<ExitCode> {
    let mut arguments = [vec!["outrigger".into()], question].concat();
    let given = raft_client::command::matches(&arguments).unwrap_or_else(|error| error.exit());
    let only_asks = given.subcommand().is_some_and(|(name, given)| {
        QUESTIONS.contains(&name) && !matches!(given.try_get_one("write"), Ok(Some(true)))
    });
    if !only_asks {
        bail!(usage("the past cannot be changed. Write get, list, query or sql"));
    }
    let program = program.unwrap_or_default().split_whitespace().map(str::to_owned).collect();
    let programs = Programs { executable, state_machine_flags, program, ..Programs::default() };
    programs.check()?;
    let scratch = Scratch::start(&open_archive(&past.archive)?, Some(past.when), programs, None)?;
    eprint_line(&format!("This is {}.", scratch.moment));
    let node = [
        "--endpoints".into(),
        (&scratch.endpoint).into(),
        "--key-file".into(),
        scratch.key_file().into(),
        "--token=".into(),
    ];
    arguments.splice(1..1, node);
    Ok(raft_client::command::main(&arguments))
}

/// What has become of a key.
#[derive(Clone, Copy)]
enum Fate {
    Created,
    Replaced,
    Equal,
    Kept,
    Leased,
}

/// For each fate: the number of keys, and some of them.
#[derive(Default)]
struct Tally([(u64, Vec<String>); 5]);

impl Tally {
    fn add(&mut self, fate: Fate, key: &[u8]) {
        let (count, keys) = &mut self.0[fate as usize];
        *count += 1;
        if keys.len() < NAMED_KEYS && !matches!(fate, Fate::Created | Fate::Equal) {
            keys.push(format!("\n  {}", protocol::kv::purpose::text(key)));
        }
    }

    fn text(&self) -> String {
        let titles = [
            "Keys brought back",
            "Replaced, because the value had changed",
            "Already as they were",
            "Kept, because the value has changed (--overwrite replaces it)",
            "Left out, because of a lease or a time to live",
        ];
        let lines = titles
            .iter()
            .zip(&self.0)
            .enumerate()
            .filter(|(at, (_, (count, _)))| *at == 0 || *count > 0);
        let line = |(_, (title, (count, keys))): (_, (_, &(u64, Vec<String>)))| {
            let more = if keys.is_empty() || *count == keys.len() as u64 { "" } else { "\n  …" };
            format!("{title}: {count}{}{more}", keys.concat())
        };
        lines.map(line).collect::<Vec<_>>().join("\n")
    }
}

pub(crate) fn bring_back(
    BringBack { archive, when, what, overwrite, rows, cluster }: &BringBack,
) -> Result<ExitCode> {
    let Some(what) = what else {
        ensure!(
            archive.is_file()
                || bucket::Address::is_meant(archive) && find_archive(archive)?.is_none(),
            usage("after an archive, write the moment, and then the table or the prefix")
        );
        return data::bring_back((archive, None), when, rows, *overwrite, cluster);
    };
    let past = Past { archive: archive.clone(), when: when.parse().map_err(usage)? };
    let (prefix, runtime) = (Bytes::copy_from_slice(what.as_bytes()), runtime()?);
    let entered = runtime.enter();
    let present = cluster.find()?.client();
    let status = runtime.block_on(present.status())?;
    let id = u128::from_str_radix(&status.cluster.unwrap_or_default(), 16).unwrap_or_default();
    let opened = open_archive(&past.archive)?;
    if !opened.is_of(id) {
        eprint_line(
            "warning: the archive is of another cluster, or of the one from which this was loaded",
        );
    }
    if ![KV_TYPE, ""].contains(&&*status.machine_type) {
        drop(entered);
        return data::bring_back(
            (archive, Some(past.when)),
            &what.to_string_lossy(),
            rows,
            *overwrite,
            cluster,
        );
    }
    ensure!(
        *rows == RowChoice::default(),
        usage("of the flags, only --overwrite is for the key-value store")
    );
    // A wrong token must fail before the restore.
    runtime.block_on(present.list(Range {
        prefix: prefix.clone(),
        limit: 1,
        keys_only: true,
        after: Bytes::new(),
    }))?;
    let scratch = Scratch::start(&opened, Some(past.when), Programs::default(), None)?;
    print_line(&format!("Copying from {}.", scratch.moment))?;
    ensure!(!(scratch.is_after_end && *overwrite), scratch::AFTER_END);
    let mut tally = Tally::default();
    let copied =
        runtime.block_on(copy(&scratch.client()?, &present, prefix, *overwrite, &mut tally));
    print_line(&tally.text())?;
    copied.map_err(|error| {
        anyhow!("not all keys were copied: {error}\nYou can repeat this command")
    })?;
    if tally.0.iter().all(|(count, _)| *count == 0) {
        bail!(
            "there was no key with this prefix at that moment. To see when it was deleted: outrigger log --archive DIR --key PREFIX"
        );
    }
    ensure!(
        [Fate::Kept, Fate::Leased].iter().all(|fate| tally.0[*fate as usize].0 == 0),
        "not all keys have come back. The lines above say which are left out, and why"
    );
    Ok(ExitCode::SUCCESS)
}

async fn copy(
    past: &Client,
    present: &Client,
    prefix: Bytes,
    overwrite: bool,
    tally: &mut Tally,
) -> Result<()> {
    let mut range = Range { prefix, after: Bytes::new(), limit: PAGE_KEYS, keys_only: false };
    loop {
        let page = past.list(range.clone()).await?.result;
        let Some((first, last)) = page.pairs.first().zip(page.pairs.last()) else { return Ok(()) };
        range.after = last.key.clone();
        let leased = leased_keys(past, first.key.clone(), &last.key).await?;
        let mut writes = JoinSet::new();
        for pair in page.pairs {
            if leased.contains(&pair.key) {
                tally.add(Fate::Leased, &pair.key);
            } else {
                let (key, write) = (pair.key.clone(), write(present.clone(), pair, overwrite));
                writes.spawn(async { (key, write.await) });
            }
        }
        let fates = writes.join_all().await;
        for (key, fate) in &fates {
            if let Ok(fate) = fate {
                tally.add(*fate, key);
            }
        }
        fates.into_iter().try_for_each(|(_, fate)| fate.map(drop))?;
    }
}

async fn leased_keys(past: &Client, mut key: Bytes, last: &[u8]) -> Result<BTreeSet<Bytes>> {
    let (range_end, mut leased) = (Bytes::from([last, &[0]].concat()), BTreeSet::new());
    while !key.is_empty() {
        let request = RangeRequest {
            key,
            range_end: range_end.clone(),
            keys_only: true,
            ..RangeRequest::default()
        };
        let part = past.read_store(request, 0).await?.1;
        leased.extend(part.found.kvs.into_iter().filter(|it| it.lease != 0).map(|it| it.key));
        key = part.next_key;
    }
    Ok(leased)
}

async fn write(
    present: Client,
    KeyValue { key, value, .. }: KeyValue,
    overwrite: bool,
) -> Result<Fate> {
    let value = value.unwrap_or_default();
    let result = present.compare_and_set(key.clone(), None, value.clone()).await?.result;
    Ok(match result.context("the result of a write is not known")? {
        CasResult::Done => Fate::Created,
        CasResult::Mismatch { present } if present.as_ref() == Some(&value) => Fate::Equal,
        CasResult::Mismatch { .. } if overwrite => {
            present.put(key, value).await.map(|_| Fate::Replaced)?
        }
        CasResult::Mismatch { .. } => Fate::Kept,
    })
}
