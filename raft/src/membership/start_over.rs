//! A refused node starts over as a new node. Its data moves to `outdated` in its directory.
//!
//! `raft` only leaves a file and ends, because the other two processes still use their files.
//! Whoever starts the node calls [`move_aside`] while none of them runs.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use protocol::member::PEERS_FILE;

use super::identity::IdentityError;
use super::node::Node;

/// Exit code of a `raft` whose node must start over.
pub const EXIT_CODE: u8 = 15;

const ORDER_FILE: &str = "start-over";
/// In the new `member`, beside the addresses of the cluster.
const STARTED_OVER: &str = "started-over";
/// In `raft`, once the copy of the node differs from the majority. Contains a sentence about it.
const DIFFERS: &str = "differs";
/// In `raft`, while the state has results that are wrong, or may be. Empty if it has none.
const DOUBT: &str = "doubt";
const OUTDATED: &str = "outdated";
/// `raft` is the last: it contains [`ORDER_FILE`], so an interrupted move is continued.
const PARTS: [&str; 3] = ["machine", "member", "raft"];

/// Orders the next [`move_aside`] to move the data of this node.
pub(crate) fn order(node: &Node) -> Result<(), IdentityError> {
    node.data_dir().replace_file(ORDER_FILE, b"")
}

/// What a directory remembers of copies that differed from the majority.
#[derive(Debug)]
pub(crate) struct Differences {
    /// The present copy differs.
    pub(crate) present: Option<String>,
    /// The one that was moved aside did, this many milliseconds ago.
    pub(crate) last: Option<(String, u64)>,
}

/// Records that the copy of a node differs, so that it is not used after a restart.
pub(crate) fn note_difference(node: &Node, text: &str) -> Result<(), IdentityError> {
    node.data_dir().replace_file(DIFFERS, text.as_bytes())
}

/// Records whether the state machine may go on from its present state after a restart of `raft`.
pub(crate) fn note_doubt(node: &Node, is_doubtful: bool) -> Result<(), IdentityError> {
    let text = if is_doubtful {
        "the results of the state machine differ, or are unchecked\n"
    } else {
        ""
    };
    node.data_dir().replace_file(DOUBT, text.as_bytes())
}

/// Reads what [`note_doubt`] has written.
pub(crate) fn is_doubted(directory: &Path) -> bool {
    fs::metadata(directory.join("raft").join(DOUBT)).is_ok_and(|file| file.len() > 0)
}

/// Reads what [`note_difference`] has written.
pub(crate) fn differences(directory: &Path) -> Differences {
    let read = |base: &Path| {
        let path = base.join("raft").join(DIFFERS);
        let age = fs::metadata(&path).ok()?.modified().ok()?.elapsed().unwrap_or_default();
        Some((fs::read_to_string(path).ok()?, age.as_millis().try_into().ok()?))
    };
    let present = read(directory).map(|(text, _)| text);
    Differences { present, last: read(&directory.join(OUTDATED)) }
}

/// Whether the node in this directory has started over. It then never creates a cluster.
pub fn has_happened(directory: &Path) -> bool {
    directory.join("member").join(STARTED_OVER).exists()
}

/// Deletes the data that [`move_aside`] has kept, for a purge.
pub(crate) fn delete_outdated(directory: &Path) -> io::Result<()> {
    match protocol::large_file::remove_all(&directory.join(OUTDATED)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        outcome => outcome,
    }
}

/// Moves marked data aside, and returns its new place. It replaces what was moved there before.
/// The cluster key and the addresses of the other members stay.
///
/// # Errors
/// The directory cannot be changed. The next call continues.
pub fn move_aside(directory: &Path) -> io::Result<Option<PathBuf>> {
    if !directory.join("raft").join(ORDER_FILE).exists() {
        return Ok(None);
    }
    let outdated = directory.join(OUTDATED);
    if outdated.join("raft").exists() {
        let earlier = PARTS.iter().map(|part| outdated.join(part));
        earlier.filter(|part| part.exists()).try_for_each(fs::remove_dir_all)?;
    }
    fs::create_dir_all(&outdated)?;
    for part in PARTS {
        let (from, to) = (directory.join(part), outdated.join(part));
        if from.exists() && !to.exists() {
            fs::rename(&from, &to)?;
        }
        if part == "member" {
            fs::create_dir_all(&from)?;
            match fs::read(to.join(PEERS_FILE)) {
                Ok(peers) => fs::write(from.join(PEERS_FILE), peers)?,
                Err(error) if protocol::shortage::is_cause_of(&error) => return Err(error),
                Err(_no_hint) => {}
            }
            File::create(from.join(STARTED_OVER))?;
            File::open(&from)?.sync_all()?;
        }
        File::open(&outdated)?.sync_all()?;
        File::open(directory)?.sync_all()?;
    }
    Ok(Some(outdated))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_data_is_moved_also_after_an_interruption_and_one_copy_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for life in ["first", "second"] {
            for file in ["machine/store", "member/identity", "member/peers", "raft/identity"] {
                fs::create_dir_all(path(file).parent().unwrap()).unwrap();
                fs::write(path(file), life).unwrap();
            }
            assert_eq!(move_aside(directory.path()).unwrap(), None, "not marked");
            fs::write(path("raft/start-over"), "").unwrap();
            assert_eq!(move_aside(directory.path()).unwrap(), Some(path("outdated")));
            // As after a crash before the last step.
            fs::rename(path("outdated/raft"), path("raft")).unwrap();
            move_aside(directory.path()).unwrap();
            for file in ["machine/store", "member/identity", "raft/identity"] {
                assert!(!path(file).exists(), "{file}");
                assert_eq!(fs::read_to_string(path("outdated").join(file)).unwrap(), life);
            }
            assert_eq!(fs::read_to_string(path("member/peers")).unwrap(), life);
            assert!(has_happened(directory.path()));
        }
    }
}
