//! The name of a client, and what it may reach.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Role, TokenId};

const MAX_NAME_BYTES: usize = 100;
/// Most bytes of all prefixes and calls. Each counts two more.
const MAX_LIMITS_BYTES: usize = 2_048;

/// What a client may reach. Without any, it reaches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[non_exhaustive]
pub struct Limits {
    /// Allow only keys that begin with PREFIX. Can be repeated
    #[arg(long = "prefix", value_name = "PREFIX")]
    pub prefixes: Vec<String>,
    /// Allow only the command or query of your program with this name, which is its first word. Can
    /// be repeated
    #[arg(long = "call", value_name = "NAME")]
    pub calls: Vec<String>,
}

/// A name or a limit is not allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidClaim {
    /// The name.
    #[error(
        "{0:?} cannot be a name. Write 1 to {MAX_NAME_BYTES} bytes: letters, digits, spaces between \
         them, and . _ - : @ / +"
    )]
    Name(String),
    /// The name could be taken for an id.
    #[error("{0:?} cannot be a name, because ids have this form")]
    LikeId(String),
    /// A prefix is empty.
    #[error("a prefix is empty. To allow all keys, leave out --prefix")]
    EmptyPrefix,
    /// The name of a call.
    #[error("{0:?} is not the name of a command or query. Write one word for each --call")]
    Call(String),
    /// The role includes backups, or the cluster key.
    #[error("the role {0} reaches all data, so it can have no limits. Use read or write")]
    Role(Role),
    /// They do not fit into a token.
    #[error("the prefixes and calls have more than {MAX_LIMITS_BYTES} bytes. Use fewer")]
    TooMuch,
}

/// Checks the name of a client. It is safe in a log line, a terminal and a web page.
///
/// # Errors
/// It is empty, too long, or has other characters.
pub fn check_name(name: &str) -> Result<(), InvalidClaim> {
    let is_allowed = |it: char| it.is_alphanumeric() || " ._-:@/+".contains(it);
    let fits = (1..=MAX_NAME_BYTES).contains(&name.len()) && name.trim() == name;
    if !fits || !name.chars().all(is_allowed) {
        return Err(InvalidClaim::Name(name.chars().take(2 * MAX_NAME_BYTES).collect()));
    }
    TokenId::parse(name).map_or(Ok(()), |_| Err(InvalidClaim::LikeId(name.to_owned())))
}

impl Limits {
    /// Whether they allow everything.
    pub fn is_empty(&self) -> bool {
        self.prefixes.is_empty() && self.calls.is_empty()
    }

    /// Checks them for a client with this role.
    ///
    /// # Errors
    /// The first one that is not allowed.
    pub fn check(&self, role: Role) -> Result<(), InvalidClaim> {
        let is_no_word = |it: &&String| it.is_empty() || it.contains([' ', '\t', '\r', '\n', '{']);
        let bytes: usize = self.prefixes.iter().chain(&self.calls).map(|it| it.len() + 2).sum();
        if role > Role::Write && !self.is_empty() {
            Err(InvalidClaim::Role(role))
        } else if bytes > MAX_LIMITS_BYTES {
            Err(InvalidClaim::TooMuch)
        } else if self.prefixes.iter().any(String::is_empty) {
            Err(InvalidClaim::EmptyPrefix)
        } else {
            self.calls
                .iter()
                .find(is_no_word)
                .map_or(Ok(()), |it| Err(InvalidClaim::Call(it.clone())))
        }
    }
}

/// For example: `keys that begin with "a/", "b/"`.
impl fmt::Display for Limits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |title, all: &[String]| {
            let all: Vec<_> = all.iter().map(|it| format!("{it:?}")).collect();
            (!all.is_empty()).then(|| format!("{title} {}", all.join(", ")))
        };
        let both = [list("keys that begin with", &self.prefixes), list("the calls", &self.calls)];
        let both: Vec<_> = both.into_iter().flatten().collect();
        f.write_str(&if both.is_empty() { "everything".to_owned() } else { both.join("; ") })
    }
}
