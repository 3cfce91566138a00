//! The file that names the last switch which the tables of this node have [`Passed`].

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::membership::node::Node;
use crate::pipeline::digest_commits::Passed;
use crate::pipeline::machine_link::versions::NotePassed;

const FILE: &str = "passed";

pub(super) fn read(directory: &Path) -> Option<Passed> {
    serde_json::from_slice(&fs::read(directory.join("raft").join(FILE)).ok()?).ok()
}

pub(super) fn writer(node: Arc<Node>) -> NotePassed {
    Arc::new(move |passed| {
        node.data_dir().replace_file(FILE, &serde_json::to_vec(&passed)?).map_err(io::Error::other)
    })
}
