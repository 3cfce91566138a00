//! Tokens: limited rights for processes without the cluster key, on any machine.
//!
//! A token contains a role, the end of its validity, and a code that only processes with the
//! cluster key can compute. So every node can check every token, and no node stores any. To revoke
//! all tokens, replace the cluster key.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use crate::keys::ClusterKeys;
use crate::wire::PublicKey;

/// Maximum length of a token in bytes.
pub const MAX_TOKEN_BYTES: usize = 4096;
const MAX_ADDRESSES: usize = 9;

/// Rights of a client. Each role includes the roles before it.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
pub enum Role {
    /// Read data and status
    Read,
    /// Also write data
    Write,
    /// Also operate the cluster: leadership, membership, snapshots, quarantine, effects, log filters
    Admin,
    /// Also get the cluster key, to join as a node
    Join,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
            Self::Join => "join",
        })
    }
}

/// The role of a client does not allow the request. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error(
    "not allowed: needs the role {needed}, this client has the role {role}. Use --key-file with the \
     cluster key, or a token from `outrigger token {needed}`"
)]
pub struct Denied {
    /// Role of the client.
    pub role: Role,
    /// Lowest role that allows the request.
    pub needed: Role,
}

impl Role {
    /// Checks that this role includes another one.
    ///
    /// # Errors
    /// This role does not include `needed`.
    pub fn require(self, needed: Self) -> Result<(), Denied> {
        if self >= needed { Ok(()) } else { Err(Denied { role: self, needed }) }
    }
}

/// A token. Its text form is safe in URLs and shells.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    claims: Claims,
    code: [u8; 32],
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Claims {
    role: Role,
    /// In seconds since 1970.
    expires_s: u64,
    /// Public key of the cluster, so that the client recognises its nodes.
    cluster: PublicKey,
    /// `host:port` of some nodes.
    addresses: Vec<String>,
}

/// The text is not a token. The error never contains the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not a complete token; get one with `outrigger token`")]
pub struct MalformedToken;

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token({:?})", self.claims)
    }
}

impl Token {
    /// Creates a token that expires after `ttl`.
    pub fn new(keys: &ClusterKeys, role: Role, ttl: Duration, addresses: &[String]) -> Self {
        let claims = Claims {
            role,
            expires_s: now_s().saturating_add(ttl.as_secs()),
            cluster: PublicKey::of(keys.first()),
            addresses: addresses.iter().take(MAX_ADDRESSES).cloned().collect(),
        };
        let code = keys.first().authenticate("token", &claims.encode());
        Self { claims, code }
    }

    /// Returns how long the token is still valid, by the clock of this machine.
    pub fn time_left(&self) -> Duration {
        Duration::from_secs(self.claims.expires_s.saturating_sub(now_s()))
    }

    /// Returns how long ago the token expired, by the clock of this machine. Zero if it is valid.
    pub fn time_since_expiry(&self) -> Duration {
        Duration::from_secs(now_s().saturating_sub(self.claims.expires_s))
    }

    /// Says why a node refuses this token, although it has the key of the token.
    pub(crate) fn explain_refusal(&self) -> String {
        let role = self.claims.role;
        if self.is_expired() {
            format!(
                "the token expired {} s ago. Get a new one with `outrigger token {role}`. If the \
                 token is new, check the clock of the machine that made it",
                self.time_since_expiry().as_secs()
            )
        } else {
            format!(
                "the token has expired by the clock of the node, or was changed. By the clock of \
                 this machine, it is valid for {} s more. Compare the clocks, or get a new token \
                 with `outrigger token {role}`",
                self.time_left().as_secs()
            )
        }
    }

    /// Returns the role of the token, if it is valid for a cluster with these keys.
    pub fn check(&self, keys: &ClusterKeys) -> Option<Role> {
        (self.is_of(keys) && !self.is_expired()).then_some(self.claims.role)
    }

    /// Whether the token was made with one of these keys. It may have expired.
    pub fn is_of(&self, keys: &ClusterKeys) -> bool {
        let claims = self.claims.encode();
        keys.iter().any(|key| key.verify("token", &claims, &self.code))
    }

    /// Whether the token has expired, by the clock of this machine.
    pub fn is_expired(&self) -> bool {
        self.time_left().is_zero()
    }

    /// Returns the public key of the cluster.
    pub fn cluster(&self) -> &PublicKey {
        &self.claims.cluster
    }

    /// Returns `host:port` of some nodes.
    pub fn addresses(&self) -> &[String] {
        &self.claims.addresses
    }
}

impl Claims {
    fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).expect("plain values can be encoded")
    }
}

fn now_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs())
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = postcard::to_stdvec(self).expect("plain values can be encoded");
        f.write_str(&BASE64_URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl FromStr for Token {
    type Err = MalformedToken;

    fn from_str(text: &str) -> Result<Self, MalformedToken> {
        let text = text.trim();
        if text.len() > MAX_TOKEN_BYTES {
            return Err(MalformedToken);
        }
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).map_err(|_error| MalformedToken)?;
        match postcard::take_from_bytes(&bytes) {
            Ok((token, [])) => Ok(token),
            Ok(_) | Err(_) => Err(MalformedToken),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    #[test]
    fn token_is_valid_only_in_its_cluster_and_time() {
        let (keys, foreign) = (ClusterKeys::random(), ClusterKeys::random());
        let token = Token::new(&keys, Role::Write, HOUR, &["a:1".to_owned()]);
        let read: Token = token.to_string().parse().unwrap();
        assert_eq!((read.check(&keys), read.check(&foreign)), (Some(Role::Write), None));
        assert_eq!(read.addresses(), ["a:1".to_owned()]);
        let expired = Token::new(&keys, Role::Write, Duration::ZERO, &[]);
        assert!(expired.is_expired() && expired.check(&keys).is_none());
    }

    #[test]
    fn changed_token_is_refused() {
        let keys = ClusterKeys::random();
        let token = Token::new(&keys, Role::Read, HOUR, &["a:1".to_owned()]);
        let stronger =
            Token { claims: Claims { role: Role::Admin, ..token.claims.clone() }, ..token.clone() };
        assert_eq!(stronger.check(&keys), None);
        let text = token.to_string();
        assert_eq!(text[1..].parse::<Token>(), Err(MalformedToken));
        assert_eq!("".parse::<Token>(), Err(MalformedToken));
    }

    #[test]
    fn role_includes_lower_roles() {
        assert_eq!(Role::Admin.require(Role::Write), Ok(()));
        let denied = Role::Read.require(Role::Admin).unwrap_err().to_string();
        assert!(denied.contains("outrigger token admin"), "{denied}");
    }
}
