//! The archiver of a node stores the entries that it has fetched before it ends.

use std::process;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use crate::os::output::eprint_line;
use crate::os::waiting::pause;

/// The longest wait for that. Then the process exits, because its work can wait in a call that nothing interrupts.
pub(crate) const LAST_UPLOAD: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct Ending {
    is_wanted: AtomicBool,
    holds_entries: AtomicBool,
}

impl Ending {
    pub(super) fn end(&self) -> ! {
        self.is_wanted.store(true, SeqCst);
        if self.holds_entries.load(SeqCst) {
            pause(LAST_UPLOAD);
            eprint_line(
                "warning: the archive may lack the last entries. Keep the disks until a leader has stored them",
            );
        }
        process::exit(0)
    }

    pub(super) fn note_fetched(&self) {
        self.holds_entries.store(true, SeqCst);
    }

    pub(super) fn note_stored(&self) {
        self.holds_entries.store(false, SeqCst);
        if self.is_wanted.load(SeqCst) {
            process::exit(0);
        }
    }
}
