//! Implements raft's disk interface.

use std::io;
use std::path::{Path, PathBuf};

use raft::wal::{Disk, DiskFile};
use rand::RngExt;

use super::{Fault, SimulatedDisk};
use crate::support::unsynced::{Change, NameChange, SECTOR_BYTES};

impl Disk for SimulatedDisk {
    fn create_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.state();
        let here = state.names.keys().filter(|path| path.parent() == Some(dir));
        Ok(here.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        if self.state().names.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        self.state().change("create", path, |state| {
            if state.capacity_bytes == Some(0) {
                return Err(state.disk_full());
            }
            state.link(path);
            Ok(())
        })?;
        self.open(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let id = *self.state().names.get(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(Box::new(SimulatedFile { disk: self.clone(), path: path.to_owned(), id }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.state().change("rename", to, |state| {
            let id = *state.names.get(from).ok_or(io::ErrorKind::NotFound)?;
            state.change_name(NameChange::Rename(from.to_owned(), to.to_owned(), id));
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.state().change("remove", path, |state| {
            state.names.get(path).ok_or(io::ErrorKind::NotFound)?;
            state.change_name(NameChange::Unlink(path.to_owned()));
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.state().change("sync_dir", dir, |state| {
            if state.lies {
                return Ok(());
            }
            // Changes in other directories stay unsynced.
            let changes = std::mem::take(&mut state.name_changes);
            let (here, elsewhere): (Vec<_>, Vec<_>) =
                changes.into_iter().partition(|change| is_in(dir, change));
            state.name_changes = elsewhere;
            for change in here {
                change.apply(&mut state.durable_names);
            }
            if state.frees_deleted {
                state.empty_unnamed();
            }
            Ok(())
        })
    }

    fn free_bytes(&self, _dir: &Path) -> io::Result<u64> {
        Ok(self.state().free_bytes.unwrap_or(u64::MAX))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send>> {
        if !self.state().locks.insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimulatedLock { disk: self.clone(), path: path.to_owned() }))
    }
}

struct SimulatedLock {
    disk: SimulatedDisk,
    path: PathBuf,
}

impl Drop for SimulatedLock {
    fn drop(&mut self) {
        self.disk.state().locks.remove(&self.path);
    }
}

struct SimulatedFile {
    disk: SimulatedDisk,
    path: PathBuf,
    id: u64,
}

impl DiskFile for SimulatedFile {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.disk.state().contents(self.id).seen.len() as u64)
    }

    fn resize(&self, bytes: u64) -> io::Result<()> {
        let bytes = usize::try_from(bytes).unwrap();
        self.disk.state().change("resize", &self.path, |state| {
            state.check_room(self.id, bytes)?;
            state.contents(self.id).apply(Change::Resize(bytes));
            Ok(())
        })
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let offset = usize::try_from(offset).unwrap();
        let mut state = self.disk.state();
        if state.fails_reads || state.dead {
            return Err(Fault::Error.error());
        }
        let found = state.contents(self.id).seen.get(offset..offset + buffer.len());
        buffer.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut offset = usize::try_from(offset).unwrap();
        let mut state = self.disk.state();
        if state.snapshot_fault.is_some() && state.is_snapshot(self.id) {
            state.fault = state.snapshot_fault.take().map(|fault| (0, fault));
        }
        let fault = state.begin("write", &self.path)?;
        state.check_room(self.id, offset + bytes.len())?;
        if fault == Some(Fault::Crash) {
            state.note_crash(self.id);
        }
        let sectors = bytes.len() / SECTOR_BYTES;
        let kept = match fault {
            None => bytes.len(),
            Some(Fault::Misdirect) => {
                let away = state.rng().random_range(1..=16) * SECTOR_BYTES;
                let is_before = offset >= away && state.rng().random_bool(0.5);
                offset = if is_before { offset - away } else { offset + away };
                bytes.len()
            }
            Some(Fault::Error) => sectors / 2 * SECTOR_BYTES,
            Some(Fault::NoSpace) => 0,
            Some(Fault::Refuse | Fault::Crash) => {
                state.rng().random_range(0..=sectors) * SECTOR_BYTES
            }
        };
        state.contents(self.id).apply(Change::Write { offset, bytes: bytes[..kept].to_vec() });
        state.end();
        fault.filter(|fault| *fault != Fault::Misdirect).map_or(Ok(()), |fault| Err(fault.error()))
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.disk.state();
        let fault = state.begin("sync", &self.path)?;
        if fault == Some(Fault::Crash) {
            state.note_crash(self.id);
        }
        let is_lost = fault.is_some() || state.lies;
        let contents = state.contents(self.id);
        if is_lost {
            contents.forget();
        } else {
            contents.sync();
        }
        state.end();
        fault.map_or(Ok(()), |fault| Err(fault.error()))
    }
}

fn is_in(dir: &Path, change: &NameChange) -> bool {
    let (NameChange::Link(path, _) | NameChange::Rename(_, path, _) | NameChange::Unlink(path)) =
        change;
    path.parent() == Some(dir)
}
