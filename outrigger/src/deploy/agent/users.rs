//! Users without rights, for code that must not read the node's files.

use anyhow::Result;

use super::{command, run};

#[derive(Clone, Copy)]
pub(super) struct User {
    pub(super) id: u32,
    pub(super) group: u32,
}

impl User {
    pub(super) fn named(name: &str) -> Result<Self> {
        let number = |flag| anyhow::Ok(run(&mut command("id", &[flag, name]))?.parse()?);
        Ok(Self { id: number("-u")?, group: number("-g")? })
    }

    pub(super) fn find_or_create(name: &str) -> Result<Self> {
        let flags = ["--system", "--user-group", "--no-create-home", "--shell=/usr/sbin/nologin"];
        Self::named(name).or_else(|_missing| {
            run(command("useradd", &flags).arg(name))?;
            Self::named(name)
        })
    }
}
