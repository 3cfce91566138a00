//! The table of all commands. The line, the binary form, JSON for `POST /v1/kv`, the limits, and
//! the command line with its help follow from it.
//!
//! A new command is a row here, its execution in `state-machine/src/kv/execute.rs`, and its test.
//! [`Verb`] explains the columns, [`Slot`] the kinds of fields. Never change a released row.

use bytes::Bytes;

use super::list::Range;
use crate::etcd;

/// Defines [`Command`] and [`VERBS`], and connects the two.
macro_rules! commands {
    ($(
        $(#[$doc:meta])*
        $name:ident $({ $($field:ident: $kind:ident),* })? $(($only:ident: $only_kind:ident))?
        => $($column:ident: $cell:expr),*;
    )*) => {
        /// A command or query. Later releases add variants.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Command {$(
            $(#[$doc])*
            $name
            $({ $(#[doc = concat!("See [`Slot::", stringify!($kind), "`].")] $field: $kind),* })?
            $(($only_kind))?,
        )*}

        #[derive(Debug, Clone, Copy)]
        enum Row { $($name),* }

        /// All rows, in the order of `--help`.
        pub const VERBS: &[Verb] = &[$(Verb { row: Row::$name, $($column: $cell),* }),*];
        $(const _: () = assert!(VERBS[Row::$name as usize].level <= crate::level::KNOWN);)*

        impl Command {
            /// Returns the row of this command.
            pub fn verb(&self) -> &'static Verb {
                match self { $(Self::$name { .. } => &VERBS[Row::$name as usize]),* }
            }

            pub(super) fn with_fields<'a, T>(&'a self, read: impl FnOnce(&[Field<'a>]) -> T) -> T {
                match self {$(
                    Self::$name $({ $($field),* })? $(($only))?
                    => read(&[$($(Field::$kind($field)),*)? $(Field::$only_kind($only))?]),
                )*}
            }
        }

        impl Verb {
            /// Builds a command. `fill` sets its fields, in order. If `fill` is `#[inline(always)]`,
            /// this is as fast as code that is written for one verb.
            ///
            /// # Errors
            /// The first error of `fill`.
            #[inline]
            pub fn command<E>(
                &self,
                mut fill: impl FnMut(Slot<'_>) -> Result<(), E>,
            ) -> Result<Command, E> {
                match self.row {$(Row::$name => {
                    $($(let mut $field = $kind::default(); fill(Slot::$kind(&mut $field))?;)*)?
                    $(let mut $only = $only_kind::default(); fill(Slot::$only_kind(&mut $only))?;)?
                    Ok(Command::$name $({ $($field),* })? $(($only))?)
                })*}
            }
        }
    };
}

commands! {
    /// `PUT key value` sets a value.
    Put { key: Key, value: Value } =>
        number: 1, level: 1, is_query: false, reply: Reply::Stored,
        usage: "PUT key value", line: Some("PUT"), json: Some("put"), cli: &["put", "set"],
        help: "Set KEY to VALUE, or to the bytes of standard input";

    /// `GET key` reads a value. As an entry of the log, it reads the state at its own index.
    Get { key: Key } =>
        number: 4, level: 1, is_query: true, reply: Reply::Value,
        usage: "GET key", line: Some("GET"), json: None, cli: &["get"],
        help: "Print the value of KEY";

    /// `DEL key` deletes a key.
    Del { key: Key } =>
        number: 2, level: 1, is_query: false, reply: Reply::Removed,
        usage: "DEL key", line: Some("DEL"), json: Some("delete"), cli: &["del", "delete", "rm"],
        help: "Remove KEY";

    /// `INCR key [by]` adds to a decimal number. A missing key counts as 0.
    Incr { key: Key, by: By } =>
        number: 3, level: 1, is_query: false, reply: Reply::Number("value"),
        usage: "INCR key [by]", line: Some("INCR"), json: Some("incr"), cli: &["incr"],
        help: "Add BY to the number at KEY and print the result";

    /// `CAS key expected value` sets a value if the current one is as expected.
    Cas { key: Key, expected: Expected, value: Value } =>
        number: 5, level: 1, is_query: false, reply: Reply::Swapped,
        usage: "CAS key expected value", line: Some("CAS"), json: Some("cas"), cli: &["cas"],
        help: "Set KEY to VALUE if its current value is EXPECTED\n\n\
               Otherwise prints the current value and fails.";

    /// `APPEND key value` appends to a value. A missing key counts as empty.
    Append { key: Key, value: Value } =>
        number: 6, level: 1, is_query: false, reply: Reply::Number("bytes"),
        usage: "APPEND key value", line: Some("APPEND"), json: Some("append"), cli: &["append"],
        help: "Append VALUE to the value of KEY, and print the new length in bytes";

    /// `LIST [prefix]` reads pairs in the order of their keys; only as a query.
    List(range: Range) =>
        number: 7, level: 1, is_query: true, reply: Reply::List,
        usage: "LIST [prefix]", line: Some("LIST"), json: None, cli: &["list"],
        help: "Print the keys that begin with PREFIX and their values, in byte order";

    /// `GETS key` reads a value and the index of its last change.
    Gets { key: Key } =>
        number: 8, level: 1, is_query: true, reply: Reply::Versioned,
        usage: "GETS key", line: Some("GETS"), json: None, cli: &[], help: "";

    /// Checks the index of a key's last change.
    Check { key: Key, index: Index } =>
        number: 9, level: 1, is_query: false, reply: Reply::Checked,
        usage: "CHECK key [index]", line: None, json: Some("check"), cli: &[], help: "";

    /// A transaction: applies all commands, or none if one is rejected or a condition fails.
    Transaction(operations: Operations) =>
        number: 10, level: 1, is_query: false, reply: Reply::Transaction,
        usage: "TXN operations", line: None, json: None, cli: &[], help: "";

    /// Deletes a key after a time, unless it is set again before. `INCR` and `APPEND` keep the time.
    Expire { key: Key, ttl_ms: Ttl } =>
        number: 11, level: 3, is_query: false, reply: Reply::Stored,
        usage: "EXPIRE key ttl_ms", line: None, json: Some("expire"), cli: &[], help: "";

    /// A request of etcd's API. [Some](etcd::Request::is_query) can be sent as a query.
    Etcd(request: Request) =>
        number: 12, level: 3, is_query: false, reply: Reply::Etcd,
        usage: "ETCD request", line: None, json: None, cli: &[], help: "";
}

/// A row of the table.
#[derive(Debug)]
pub struct Verb {
    row: Row,
    /// Number in the binary form.
    pub number: u8,
    /// Level of the cluster from which the command exists. A new row gets a
    /// [level](crate::level) that no release has yet: until all nodes know it, all refuse it.
    pub level: u16,
    /// Whether it changes nothing, and so can be sent as a query.
    pub is_query: bool,
    /// Form of the answer.
    pub reply: Reply,
    /// Syntax, for error messages.
    pub usage: &'static str,
    /// First word of its line, if it has a line.
    pub line: Option<&'static str>,
    /// Its `op` in JSON. Exactly the commands that have one can be part of a transaction.
    pub json: Option<&'static str>,
    /// Name and aliases on the command line, if it is there.
    pub cli: &'static [&'static str],
    /// Text for `--help`. `-h` shows the first line.
    pub help: &'static str,
}

impl Verb {
    /// Returns whether a transaction fails unless the answer is [`HOLDS`](super::command::HOLDS).
    pub fn is_condition(&self) -> bool {
        matches!(self.reply, Reply::Swapped | Reply::Checked)
    }
}

/// The form of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// Empty.
    Stored,
    /// `1`, or `0` if the key did not exist.
    Removed,
    /// A decimal number, with its name in JSON.
    Number(&'static str),
    /// See [`encode_value`](super::command::encode_value).
    Value,
    /// See [`encode_versioned`](super::command::encode_versioned).
    Versioned,
    /// See [`encode_cas_result`](super::command::encode_cas_result).
    Swapped,
    /// See [`encode_check`](super::command::encode_check).
    Checked,
    /// See [`list`](super::list).
    List,
    /// See [`encode_transaction`](super::command::encode_transaction).
    Transaction,
    /// See [`etcd::Call`].
    Etcd,
}

/// Defines each kind of field: as a type, as a [`Slot`] to write, and as a `Field` to read.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident $(= $type:ty)?;)*) => {
        $($(type $kind = $type;)?)*

        /// A field of a command that is being built. [`command`](super::command) has its forms.
        #[derive(Debug)]
        #[non_exhaustive]
        pub enum Slot<'a> { $($(#[$doc])* $kind(&'a mut $kind)),* }

        #[derive(Clone, Copy)]
        pub(super) enum Field<'a> { $($kind(&'a $kind)),* }
    };
}

kinds! {
    /// The key. It is the first field.
    Key = Bytes;
    /// The expected value; None = the key must not exist. A `Value` follows.
    Expected = Option<Bytes>;
    /// The bytes to store. It is the last field.
    Value = Bytes;
    /// The number to add. It is the last field.
    By = i64;
    /// The expected index; 0 = the key must not exist; None = it must exist. It is the last field.
    Index = Option<u64>;
    /// The pairs to return. It is the only field.
    Range;
    /// The commands of a transaction. It is the only field.
    Operations = Vec<Command>;
    /// A time in milliseconds. It is the last field.
    Ttl = u64;
    /// It is the only field.
    Request = Box<etcd::Request>;
}
