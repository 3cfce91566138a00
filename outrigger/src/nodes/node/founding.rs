//! Whether a node continues with its data, joins a cluster, or begins one. It never begins one by itself.

use std::fs;
use std::path::Path;
use std::thread::Builder;

use anyhow::{Result, bail, ensure};
use bucket::Bucket;
use protocol::internal::this_user;
use protocol::machine::versions::LOADED_LINK;
use protocol::member::PEERS_FILE;
use raft::archive::Archive;
use raft::membership::{identity, start_over};
use raft::process::SUCCESSOR_VARIABLE;
use tracing::warn;

use super::new_cluster::Order;
use super::waiting::Waiting;
use super::{Node, all_new};
use crate::backups::places;
use crate::backups::restore::{self, Fetched, SUCCESSOR_FILE};
use crate::backups::succession::{self, takeover};
use crate::os::error::usage;
use crate::os::shell::{for_shell, invoked_as};
use crate::supervisor::{
    Bootstrap, FETCHED, NodeSettings, ORDER_FILE, check_load, first_index_variable,
};

/// Sets the `bootstrap` and the `load` of a node, which has neither so far. `directory` is the real path of its data.
pub(super) fn decide(given: &Node, node: &mut NodeSettings, directory: &Path) -> Result<()> {
    if identity::has_cluster(&directory.join("raft")) {
        replace_late(given, directory)?;
        return continue_with_data(node, directory);
    }

    let mut waiting = Waiting::new(directory.to_owned());
    if let Some(order) = Order::read(directory)? {
        return follow(&order, given, node, directory, &mut waiting);
    }
    if given.bootstrap == Some(Bootstrap::IfAllNew) {
        if all_new::is_founder(node, &mut waiting)? {
            found_for_all(given, node, directory, &mut waiting)?;
        }
        return Ok(());
    }

    if !can_join(given, node, directory) {
        ensure!(
            restore::earlier_id(directory).is_none(),
            usage(format!(
                "the restore into {} is not complete, and may have stopped the old cluster. Run the same `{} new-cluster` again",
                directory.display(),
                invoked_as()
            ))
        );
        given.archive.look_before_founding(directory, &mut waiting)?;
        bail!(usage(what_to_type(given, &node.dir)));
    }
    if given.load.is_some() {
        warn!("--load is ignored, and this node joins. Only `outrigger new-cluster` restores");
    }
    Ok(())
}

/// `--replaces` still works for a cluster that has begun without it. The node does not wait for that, because the flag may only have stayed in its unit.
fn replace_late(given: &Node, directory: &Path) -> Result<()> {
    let own = identity::cluster_of(&directory.join("raft")).ok().flatten();
    let Some(own) = own.filter(|_| !given.replaces.is_empty()) else { return Ok(()) };
    let of_source = || Some(succession::prefix_of(given.load.as_deref()?).ok()?.0);
    let prefixes: Vec<_> =
        given.archive.prefix().ok().flatten().into_iter().chain(of_source()).collect();
    if prefixes.is_empty() {
        warn!(
            "--replaces has no effect, because neither --archive nor --load names a bucket. Stop the old cluster yourself"
        );
        return Ok(());
    }

    let (own, replaces) = (format!("{own:032x}"), given.replaces.clone());
    let replace = move || {
        // A cluster that was restored for a test has another prefix than its predecessor.
        let has_old = |prefix: &&Bucket| {
            places::clusters_in(prefix).is_ok_and(|ids| ids.contains(&replaces[0]))
        };
        let prefix = prefixes.iter().find(has_old).unwrap_or(&prefixes[0]);
        takeover::replace_late(prefix, &own, &replaces, &this_user())
    };
    let work = move || match replace() {
        Ok(clusters) => {
            for cluster in clusters {
                warn!(
                    "--replaces has ended the cluster {cluster} only now. It stops within a minute, and this cluster lacks what it has done since the restore"
                );
            }
        }
        Err(error) => warn!("--replaces has had no effect at this start: {error}"),
    };
    Builder::new().name("replaces".to_owned()).spawn(work)?;
    Ok(())
}

fn continue_with_data(node: &mut NodeSettings, directory: &Path) -> Result<()> {
    // None of them exists after the second start.
    for used in [ORDER_FILE, FETCHED, SUCCESSOR_FILE] {
        drop(fs::remove_file(directory.join(used)));
    }
    // A load that was interrupted still needs the versions of the program from its source.
    node.load = fs::read_link(directory.join("raft").join(LOADED_LINK)).ok();

    // The first release had no key. Nobody could give one to a node that names no other.
    let key_file = node.key_file();
    if node.is_introducer && node.join_token.is_none() && !key_file.path().exists() {
        key_file.create()?;
    }
    Ok(())
}

fn follow(
    order: &Order,
    given: &Node,
    node: &mut NodeSettings,
    directory: &Path,
    waiting: &mut Waiting,
) -> Result<()> {
    if node.join_token.is_some() {
        let place = directory.display();
        ensure!(
            order.load.is_none(),
            usage(format!(
                "this node has a join token, but {place} has the data for a new cluster. Remove the token. \
                 To join instead, empty that directory"
            ))
        );
        warn!("this node has a join token, so it joins, although `new-cluster` was run here");
        return Ok(fs::remove_file(directory.join(ORDER_FILE))?);
    }
    if order.load.is_none() {
        // `new-cluster` has not seen the settings of the service, whose author expects that data.
        if let Some(source) = &given.load {
            bail!(usage(format!(
                "this node has --load, but `new-cluster` has prepared an empty cluster. To begin with that data, run \
                 `{} new-cluster {} --load {}`. To begin empty, remove --load",
                invoked_as(),
                for_shell(&node.dir),
                for_shell(source)
            )));
        }
        given.archive.look_before_founding(directory, waiting)?;
    } else {
        given.archive.look_before_loading(directory, order.successor.as_deref(), waiting)?;
    }

    // The command may have been typed on a machine whose cluster is alive, so the node looks for that first.
    let skips_look = given.bootstrap == Some(Bootstrap::Now);
    node.bootstrap = if skips_look { Bootstrap::Now } else { Bootstrap::IfNone };
    node.load = order.load.as_ref().map(|load| directory.join(load));
    node.variables.extend(first_index_variable(order.first_index));
    node.variables.extend(order.successor.as_ref().map(|id| (SUCCESSOR_VARIABLE, id.into())));
    check_load(node.load.as_deref())
}

/// All other nodes have said that they are new, which is as good as the operator's command.
fn found_for_all(
    given: &Node,
    node: &mut NodeSettings,
    directory: &Path,
    waiting: &mut Waiting,
) -> Result<()> {
    let mut order = Order::default();
    if let Some(source) = &given.load {
        check_load(Some(source))?;
        if Archive::is_at(source) || bucket::Address::is_meant(source) {
            waiting.set(&format!("its data, which it reads from the archive {}", source.display()));
        }
        let Fetched { path, successor } = given.restore(source, Some(&node.programs), directory)?;
        let load = Some(std::path::absolute(path)?);
        order = Order { load, first_index: given.first_index, successor };
    } else {
        given.check_without_load()?;
        // Before the order is written, so that the start after a refusal asks the other nodes again.
        given.archive.look_before_founding(directory, waiting)?;
    }

    order.write(directory)?;
    follow(&order, given, node, directory, waiting)
}

/// Whether the node has a way to its cluster.
fn can_join(given: &Node, node: &NodeSettings, directory: &Path) -> bool {
    let is_told = !node.seeds.is_empty() || node.join_token.is_some() || node.is_listed;
    let peers = fs::read_to_string(directory.join("member").join(PEERS_FILE)).unwrap_or_default();
    let remembers = !peers.trim().is_empty() || start_over::has_happened(directory);
    // Such a directory is not empty, and `raft` says what is wrong with it.
    let raft = directory.join("raft");
    let lacks_identity = raft.join("wal").exists() && !identity::exists(&raft);

    is_told || remembers || lacks_identity || given.bootstrap == Some(Bootstrap::Never)
}

fn what_to_type(given: &Node, directory: &Path) -> String {
    let place = for_shell(directory);
    let command = format!("{} new-cluster {place}", invoked_as());
    let source = given.load.as_deref().map_or_else(|| "BACKUP".to_owned(), for_shell);
    format!(
        "the node in {place} has no data, and begins no cluster by itself, because its old one may still exist.\n\
         To join a cluster, add --join HOST, and set OUTRIGGER_JOIN_TOKEN to the output of `outrigger token join`.\n\
         To begin a new cluster, run one of these once, and start the node again:\n  \
         {command}\n  {command} --load {source}"
    )
}
