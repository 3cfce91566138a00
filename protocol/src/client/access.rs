//! What the log has decided about clients: revoked tokens, trusted authorities, and the rights of
//! certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::token::{Limits, Role, Token, TokenId};

/// Most revocations.
pub const MAX_REVOKED: usize = 10_000;
/// Most names with rights.
pub const MAX_GRANTS: usize = 500;
/// Most authorities.
pub const MAX_AUTHORITIES: usize = 16;
/// Longest certificate of an authority, in bytes.
pub const MAX_AUTHORITY_BYTES: usize = 8 << 10;

/// The result of all [`Change`]s. It is the same on all nodes, and snapshots contain it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Access {
    /// The entry of the last change.
    pub changed_at: u64,
    /// Revoked tokens, each with the time of its revocation in milliseconds since 1970.
    pub tokens: BTreeMap<TokenId, u64>,
    /// The tokens with such a name are revoked if they were made up to that time.
    pub names: BTreeMap<String, u64>,
    /// Certificates in DER, in hexadecimal.
    pub authorities: Vec<String>,
    /// By the common name of a certificate.
    pub grants: BTreeMap<String, Rights>,
    /// The common names that see only metrics and health. They are not among the grants, where an
    /// earlier release would take them for readers.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub monitors: BTreeSet<String>,
}

/// What a certificate may do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rights {
    /// Its role.
    pub role: Role,
    /// Its limits.
    pub limits: Limits,
}

impl Rights {
    /// Joins the parts.
    pub fn new(role: Role, limits: Limits) -> Self {
        Self { role, limits }
    }
}

/// What the certificates with one name may do.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Granted {
    /// See only metrics and health.
    Monitor,
    /// Reach data.
    Rights(Rights),
}

/// An entry of the log. A further variant needs a level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Change {
    /// Ends one token. The time is in milliseconds since 1970.
    RevokeToken(TokenId, u64),
    /// Ends the tokens with this name that were made up to this time, and the rights of certificates
    /// with it.
    RevokeName(String, u64),
    /// Replaces the authorities.
    Trust(Vec<String>),
    /// Replaces the rights of the certificates with this name.
    Grant(String, Rights),
    /// Lets the certificates with this name see only metrics and health.
    GrantMonitor(String),
}

impl Access {
    /// Applies the entry `index`. A restore can bring a state that already has it.
    pub fn fold(&mut self, index: u64, change: &Change) {
        if index <= self.changed_at {
            return;
        }
        self.changed_at = index;
        // Not earlier: a clock that is far ahead would bring tokens back.
        if let Change::RevokeToken(_, now_ms) | Change::RevokeName(_, now_ms) = change
            && self.tokens.len() + self.names.len() >= MAX_REVOKED
        {
            self.tokens.retain(|id, _| !id.has_expired_at(*now_ms));
        }
        match change.clone() {
            Change::RevokeToken(id, at_ms) => _ = self.tokens.entry(id).or_insert(at_ms),
            Change::RevokeName(name, at_ms) => {
                self.grants.remove(&name);
                self.monitors.remove(&name);
                let until_ms = self.names.entry(name).or_default();
                *until_ms = at_ms.max(*until_ms);
            }
            Change::Trust(authorities) => self.authorities = authorities,
            Change::Grant(name, rights) => {
                self.monitors.remove(&name);
                self.grants.insert(name, rights);
            }
            Change::GrantMonitor(name) => {
                self.grants.remove(&name);
                self.monitors.insert(name);
            }
        }
    }

    /// Returns what the certificates with this common name may do.
    #[doc(hidden)]
    pub fn rights_of(&self, name: &str) -> Option<Granted> {
        let monitor = self.monitors.contains(name).then_some(Granted::Monitor);
        monitor.or_else(|| self.grants.get(name).cloned().map(Granted::Rights))
    }

    /// Whether the token is revoked, by itself or by its name.
    pub fn has_revoked(&self, token: &Token) -> bool {
        let until_ms = token.name().and_then(|name| self.names.get(name));
        until_ms.is_some_and(|until_ms| token.made_ms() <= *until_ms)
            || self.tokens.contains_key(&token.id())
    }
}

/// For the log.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RevokeToken(id, _) => write!(f, "the token {id} is revoked"),
            Self::RevokeName(name, _) => {
                write!(f, "the tokens and certificates with the name {name} are revoked")
            }
            Self::Trust(all) => write!(f, "trusted authorities for certificates: {}", all.len()),
            Self::Grant(name, Rights { role, limits }) => {
                write!(f, "certificates with the name {name} get the role {role} for {limits}")
            }
            Self::GrantMonitor(name) => {
                write!(f, "certificates with the name {name} get the role monitor")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::keys::ClusterKeys;

    fn token(name: &str, ttl_s: u64) -> Token {
        let keys = ClusterKeys::random();
        let token = Token::new(&keys, Role::Read, Duration::from_secs(ttl_s), &[]);
        token.named(&keys, name, Limits::default()).unwrap()
    }

    #[test]
    fn revoked_name_spares_later_tokens_and_other_names() {
        let (mut access, ann, bob) = (Access::default(), token("ann", 60), token("bob", 60));
        access.fold(1, &Change::RevokeName("ann".into(), ann.made_ms() - 1));
        assert!(!access.has_revoked(&ann));
        access.fold(2, &Change::RevokeName("ann".into(), bob.made_ms()));
        access.fold(3, &Change::RevokeName("ann".into(), 0));
        assert!(access.has_revoked(&ann) && !access.has_revoked(&bob));
    }

    #[test]
    fn only_a_full_list_forgets_expired_tokens() {
        let (mut access, short, long) = (Access::default(), token("a", 60), token("b", 900_000));
        let later_ms = crate::wall_clock_ms() + 2 * 86_400_000;
        access.fold(1, &Change::RevokeToken(short.id(), later_ms));
        access.fold(2, &Change::RevokeToken(long.id(), later_ms));
        assert!(access.has_revoked(&short));
        access.names.extend((2..MAX_REVOKED).map(|number| (number.to_string(), 0)));
        access.fold(3, &Change::RevokeName("c".into(), later_ms));
        assert!(access.has_revoked(&long) && !access.has_revoked(&short));
    }
}
