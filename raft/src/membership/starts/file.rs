//! The file `starts` in the data directory. It is replaced as a whole.
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 8 | `OUTRSTA1` |
//! | 8 | … | [`Remembered`] in postcard |
//! | … | 4 | CRC32C of the above, little-endian |
//!
//! Without the file, a node can prove less, but accuses no node. So damage does not stop a start.

use std::sync::Arc;
use std::time::Duration;

use protocol::task::spawn_blocking;
use tokio::sync::watch;

use super::{Remembered, Start};
use crate::membership::identity::{DataDir, IdentityError};
use crate::membership::node::Node;

const NAME: &str = "starts";
const MAGIC: &[u8] = b"OUTRSTA1";
/// Larger than any such file.
const MAX_FILE_BYTES: u64 = 1 << 20;
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Draws the number of this start. It is durable when this returns.
///
/// # Errors
/// The file cannot be read or written.
pub(crate) fn begin(data_dir: &DataDir) -> Result<Remembered, IdentityError> {
    let found = data_dir.read_file(NAME, MAX_FILE_BYTES)?.map(|bytes| decode(&bytes));
    if found == Some(None) {
        let path = data_dir.path().join(NAME);
        tracing::warn!(path = %path.display(), "the list of starts is damaged; beginning a new one");
    }
    let mut remembered = found.flatten().unwrap_or_default();
    remembered.begin(Start { boot: data_dir.identity().boot, number: rand::random() });
    data_dir.replace_file(NAME, &encode(&remembered))?;
    Ok(remembered)
}

/// Stores each change, until the sender is dropped.
pub(crate) async fn keep(node: Arc<Node>, mut remembered: watch::Receiver<Remembered>) {
    while remembered.changed().await.is_ok() {
        let (node, bytes) = (Arc::clone(&node), encode(&remembered.borrow_and_update()));
        let stored = spawn_blocking(move || node.data_dir().replace_file(NAME, &bytes));
        if let Ok(Err(error)) = stored.await {
            tracing::warn!(%error, "cannot store the starts of the other nodes; retrying");
            tokio::time::sleep(RETRY_PAUSE).await;
            remembered.mark_changed();
        }
    }
}

fn encode(remembered: &Remembered) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    postcard::to_extend(remembered, &mut bytes).expect("numbers can be encoded");
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<Remembered> {
    let (content, checksum) = bytes.split_last_chunk()?;
    let is_whole = crc32c::crc32c(content) == u32::from_le_bytes(*checksum);
    postcard::from_bytes(content.strip_prefix(MAGIC).filter(|_| is_whole)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_survive_a_restart_and_damage_only_empties_the_list() {
        let directory = tempfile::tempdir().unwrap();
        let mut data_dir = DataDir::open(directory.path()).unwrap();
        let mut start = || {
            data_dir.begin_boot(true).unwrap();
            begin(&data_dir).unwrap()
        };
        let (first, second) = (start(), start());
        assert_eq!((second.own.len(), second.own[0]), (2, first.own[0]));
        let whole = encode(&second);
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            assert_eq!((decode(&flipped), decode(&whole[..at])), (None, None), "byte {at}");
        }
        std::fs::write(directory.path().join(NAME), &whole[1..]).unwrap();
        assert_eq!(start().own.len(), 1);
    }
}
