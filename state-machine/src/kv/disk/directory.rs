//! Finds the store in use in a data directory.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::checks::{damaged, read};
use crate::machine::MachineError;
use crate::os::files::replace_file;

const CURRENT: &str = "current";
const STORE_PREFIX: &str = "store-";

pub(super) fn store_path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{STORE_PREFIX}{number}"))
}

/// Returns the number of the store in use. Creates the file `current` in an empty directory.
pub(super) fn current_store(directory: &Path) -> Result<u64, MachineError> {
    let stores = stores(directory).map_err(MachineError::storage("listing the stores"))?;
    match read_current(directory)? {
        Some(number) if stores.is_empty() || stores.contains(&number) => return Ok(number),
        Some(number) => return Err(damaged(&store_path(directory, number), "is missing")),
        None if stores.is_empty() => {}
        None => return Err(damaged(&directory.join(CURRENT), "is missing, but stores exist")),
    }
    write_current(directory, 1).map_err(MachineError::storage("writing a new directory"))?;
    Ok(1)
}

/// Returns the recorded number; `None` if the file does not exist.
pub(super) fn read_current(directory: &Path) -> Result<Option<u64>, MachineError> {
    let path = directory.join(CURRENT);
    let Some(bytes) = read(&path)? else { return Ok(None) };
    let number = String::from_utf8_lossy(&bytes).trim().parse();
    number.map(Some).map_err(|_not_a_number| damaged(&path, "does not contain a number"))
}

pub(super) fn write_current(directory: &Path, number: u64) -> io::Result<()> {
    replace_file(&directory.join(CURRENT), format!("{number}\n").as_bytes())
}

/// Returns the numbers of all stores, in ascending order.
fn stores(directory: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for item in fs::read_dir(directory)? {
        let name = item?.file_name();
        let number =
            name.to_str().and_then(|name| name.strip_prefix(STORE_PREFIX)?.parse::<u64>().ok());
        numbers.extend(number);
    }
    numbers.sort_unstable();
    Ok(numbers)
}

pub(super) fn remove_other_stores(directory: &Path, current: u64) -> io::Result<()> {
    for number in stores(directory)?.into_iter().filter(|number| *number != current) {
        fs::remove_dir_all(store_path(directory, number))?;
    }
    Ok(())
}
