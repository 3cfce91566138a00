//! The state of a program as a stream of bytes: the state from the answer, or the content of a
//! file. The last byte says which ([`STATE`] or [`FILE`]).

use std::fs::{self, File};
use std::io::{self, Cursor, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::Receiver;
use std::time::Instant;

use bytes::Bytes;
use serde_json::value::RawValue;

use super::timing::Timing;
use crate::machine::{NoSnapshot, RestoreFailure, cannot_store};
use crate::programs::subprocess::message::{Answer, Encoding};

/// Last byte of a stream with the state from the answer.
const STATE: &[u8] = b"S";
/// Last byte of a stream with the content of the program's file.
const FILE: &[u8] = b"F";

/// The answer to `snapshot`, as a stream.
pub(super) enum SnapshotStream {
    /// The program has not answered yet.
    Asked {
        answer: Receiver<Answer>,
        /// The program may write this file.
        file: PathBuf,
        /// Longest state that can be restored later, in bytes.
        max_state_bytes: usize,
        /// Whether the last byte is added.
        has_kind: bool,
        asked: Instant,
        timing: Timing,
    },
    /// The state.
    Content(Box<dyn Read + Send>),
}

impl Read for SnapshotStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let SnapshotStream::Asked { answer, file, max_state_bytes, has_kind, asked, timing } =
            self
        {
            // The conversation watches the deadline.
            let answer = answer.recv();
            timing.snapshot_ended(asked.elapsed());
            let answer = answer.map_err(|_gone| no_snapshot("the program ended".to_owned()))?;
            let (state, kind) = content(answer, file, *max_state_bytes)?;
            *self =
                SnapshotStream::Content(Box::new(state.chain(if *has_kind { kind } else { &[] })));
        }
        match self {
            SnapshotStream::Content(content) => content.read(buffer),
            SnapshotStream::Asked { .. } => unreachable!("replaced above"),
        }
    }
}

fn content(
    answer: Answer,
    file: &Path,
    max_state_bytes: usize,
) -> io::Result<(Box<dyn Read + Send>, &'static [u8])> {
    if let Some(error) = &answer.error {
        let source = if answer.id.is_some() { "the program reported an error: " } else { "" };
        return Err(no_snapshot(format!("{source}{}", error.0)));
    }
    if answer.is_too_long {
        return Err(no_snapshot("the answer is too long; write the state to \"file\"".to_owned()));
    }
    if answer.file {
        let opened = File::open(file).map_err(|error| {
            no_snapshot(format!("the program did not write {}: {error}", file.display()))
        })?;
        if !opened.metadata().is_ok_and(|data| data.is_file()) {
            return Err(no_snapshot(format!("{} is not a file", file.display())));
        }
        // The open file keeps its content. If this fails, the next snapshot removes it.
        drop(fs::remove_file(file));
        return Ok((Box::new(opened), FILE));
    }
    let state = answer.into_state().ok_or_else(|| {
        no_snapshot("the answer has neither \"state\" nor \"file\": true".to_owned())
    })?;
    let bytes = state.len();
    if bytes > max_state_bytes {
        return Err(no_snapshot(format!(
            "the state has {bytes} bytes, more than fit into a message ({max_state_bytes}); raise \
             \"max_line_bytes\" in the answer to hello, or write the state to \"file\""
        )));
    }
    Ok((Box::new(Cursor::new(state)), STATE))
}

fn no_snapshot(reason: String) -> io::Error {
    io::Error::other(NoSnapshot(reason))
}

/// A snapshot that is being received, in a file.
#[derive(Debug)]
pub(super) struct ReceivedState {
    path: PathBuf,
    file: File,
}

/// A complete state for the program.
pub(super) enum RestoredState {
    /// The state, for the request.
    Content(Bytes),
    /// The program reads the file.
    File(PathBuf),
}

impl ReceivedState {
    pub(super) fn create(path: PathBuf) -> Result<ReceivedState, RestoreFailure> {
        let mut options = File::options();
        let file = options.read(true).write(true).create(true).truncate(true).open(&path);
        Ok(ReceivedState { file: file.map_err(cannot_store)?, path })
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), RestoreFailure> {
        self.file.write_all(bytes).map_err(cannot_store)
    }

    /// Reads the last byte, and removes it from the file. With [`Encoding::Lines`], the state must
    /// be JSON.
    pub(super) fn finish(mut self, encoding: Encoding) -> Result<RestoredState, RestoreFailure> {
        let mut kind = [0];
        let end = self.file.seek(SeekFrom::End(-1)).map_err(not_a_state)?;
        self.file.read_exact(&mut kind).map_err(cannot_store)?;
        self.file.set_len(end).map_err(cannot_store)?;
        if kind == FILE {
            return Ok(RestoredState::File(self.path));
        }
        if kind != STATE {
            return Err(not_a_state("unknown kind"));
        }
        self.file.rewind().map_err(cannot_store)?;
        let mut state = Vec::new();
        self.file.read_to_end(&mut state).map_err(cannot_store)?;
        drop(fs::remove_file(&self.path));
        if encoding == Encoding::Lines {
            serde_json::from_slice::<&RawValue>(&state).map_err(not_a_state)?;
        }
        Ok(RestoredState::Content(state.into()))
    }
}

fn not_a_state(error: impl std::fmt::Display) -> RestoreFailure {
    RestoreFailure::BadSnapshot(format!("not the state of a program: {error}"))
}
