//! Who may see the arguments of commands, timers, effects and workflows. They can have a password that no table stores.

use bytes::Bytes;
use protocol::machine::PROGRAM_TYPE;
use protocol::tables;
use protocol::token::Role;

use crate::api::handles::Handles;

/// What one client may see at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Secrecy {
    /// An admin, or a client without a token or certificate, because the author of a program opens the page so.
    Admin,
    /// Without tables, the commands are the data, which each reader may watch.
    WithoutTables,
    WithTables,
    /// Only a state machine that has started tells whether its program has tables.
    Undecided,
}

impl Secrecy {
    pub(super) fn of(role: Option<Role>, node: &Handles) -> Self {
        if role.is_none_or(|it| it.require(Role::Admin).is_ok()) {
            return Self::Admin;
        }

        let (has_tables, has_started) = {
            let machine = node.machine.borrow();
            (machine.can.has_tables, machine.name.is_some())
        };
        if has_tables {
            Self::WithTables
        } else if !has_started
            && ["", PROGRAM_TYPE].contains(&&*node.commits.borrow().cluster_machine)
        {
            Self::Undecided
        } else {
            Self::WithoutTables
        }
    }

    pub(crate) fn is_below_admin(self) -> bool {
        self != Self::Admin
    }

    pub(crate) fn hides_arguments(self) -> bool {
        matches!(self, Self::WithTables | Self::Undecided)
    }

    /// Returns a query as the state machine must get it, which does not know who asks.
    pub(super) fn marked(self, query: &Bytes) -> Bytes {
        let marked = self.hides_arguments().then(|| tables::sql_of_reader(query));
        marked.flatten().unwrap_or_else(|| query.clone())
    }
}
