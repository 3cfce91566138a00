//! Tokens: limited rights for processes without the cluster key, on any machine.
//!
//! A token contains a role, the end of its validity, and a code that only processes with the
//! cluster key can compute. So every node can check every token, and no node stores any. Only
//! revocations are in the log. To end all tokens at once, replace the cluster key.
//!
//! A token with a name has further claims after its code, and its code has another purpose. So a
//! release that knows no limits refuses it, also with those claims cut off. The same holds for the role
//! `monitor`. [`Role`] has no such variant: that is a named token for reading, with a last byte
//! and a purpose of its own.

mod limits;

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

pub use self::limits::{InvalidClaim, Limits, check_name};
use crate::keys::{ClusterKey, ClusterKeys};
use crate::wire::{Grant, PublicKey};

/// Maximum length of a token in bytes.
pub const MAX_TOKEN_BYTES: usize = 4096;
const MAX_ADDRESSES: usize = 9;
const DAY_S: u64 = 86_400;
/// The last byte of a token with the role `monitor`.
const MONITOR_FLAG: u8 = 1;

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
    /// Only the text form has it.
    #[serde(skip)]
    holder: Option<Box<Holder>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Holder {
    name: String,
    /// In milliseconds since 1970. The revocation of a name spares later tokens.
    made_ms: u64,
    limits: Limits,
    /// It sees only metrics and health. The text form has [`MONITOR_FLAG`] for that.
    #[serde(skip)]
    is_monitor: bool,
}

/// Identifies a token, and is no secret. Its first 16 bits are the day after the token's end, so a
/// revocation says how long it must be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TokenId(u64);

impl TokenId {
    /// Reads 16 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        let is_id = text.len() == 16 && text.bytes().all(|it| it.is_ascii_hexdigit());
        u64::from_str_radix(text, 16).ok().filter(|_| is_id).map(Self)
    }

    /// Whether the token has certainly expired at this time, in milliseconds since 1970.
    pub fn has_expired_at(self, time_ms: u64) -> bool {
        let day = self.0 >> 48;
        day < u16::MAX.into() && day < time_ms / 1_000 / DAY_S
    }
}

impl fmt::Display for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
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
        Self { claims, code: [0; 32], holder: None }.signed(keys)
    }

    /// Returns the token with a name and limits. Programs and the log see the name as the caller.
    ///
    /// # Errors
    /// The name or a limit is not allowed, or the token would be too long.
    pub fn named(
        self,
        keys: &ClusterKeys,
        name: &str,
        limits: Limits,
    ) -> Result<Self, InvalidClaim> {
        limits.check(self.claims.role)?;
        // A new name must not widen the rights.
        let is_monitor = self.is_monitor();
        self.with_holder(keys, name, limits, is_monitor)
    }

    /// Creates a token that sees only metrics and health, and expires after `ttl`.
    ///
    /// # Errors
    /// The name is not allowed.
    pub fn monitor(keys: &ClusterKeys, name: &str, ttl: Duration) -> Result<Self, InvalidClaim> {
        Self::new(keys, Role::Read, ttl, &[]).with_holder(keys, name, Limits::default(), true)
    }

    fn with_holder(
        self,
        keys: &ClusterKeys,
        name: &str,
        limits: Limits,
        is_monitor: bool,
    ) -> Result<Self, InvalidClaim> {
        check_name(name)?;
        let made_ms = crate::wall_clock_ms();
        let holder = Holder { name: name.to_owned(), made_ms, limits, is_monitor };
        let token = Self { holder: Some(holder.into()), ..self }.signed(keys);
        (token.to_string().len() <= MAX_TOKEN_BYTES).then_some(token).ok_or(InvalidClaim::TooMuch)
    }

    fn signed(self, keys: &ClusterKeys) -> Self {
        let (purpose, text) = self.signed_text();
        Self { code: keys.first().authenticate(purpose, &text), ..self }
    }

    fn signed_text(&self) -> (&'static str, Vec<u8>) {
        match &self.holder {
            None => ("token", encode(&self.claims)),
            Some(holder) if holder.is_monitor => ("monitor token", encode(&(&self.claims, holder))),
            Some(holder) => ("named token", encode(&(&self.claims, holder))),
        }
    }

    /// Returns its id.
    pub fn id(&self) -> TokenId {
        let day = (self.claims.expires_s / DAY_S + 1).min(u16::MAX.into());
        let part = self.code.iter().take(6).fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        TokenId(day << 48 | part)
    }

    /// Returns its name, if it has one.
    pub fn name(&self) -> Option<&str> {
        Some(&self.holder.as_ref()?.name)
    }

    /// Returns what the log calls its holder: `NAME#ID`, or `#ID`.
    pub fn caller(&self) -> String {
        format!("{}#{}", self.name().unwrap_or_default(), self.id())
    }

    /// Returns its limits, if it has any.
    pub fn limits(&self) -> Option<&Limits> {
        Some(&self.holder.as_ref()?.limits).filter(|limits| !limits.is_empty())
    }

    /// Whether it sees only metrics and health.
    pub fn is_monitor(&self) -> bool {
        self.holder.as_ref().is_some_and(|holder| holder.is_monitor)
    }

    pub(crate) fn has_whole_role(&self) -> bool {
        self.limits().is_none() && !self.is_monitor()
    }

    /// Returns the role that it claims. Limits, and being a monitor, leave less of it.
    #[doc(hidden)]
    pub fn role(&self) -> Role {
        self.claims.role
    }

    /// Returns the word with which `outrigger token` makes such a token.
    #[doc(hidden)]
    pub fn role_name(&self) -> String {
        if self.is_monitor() { "monitor".to_owned() } else { self.claims.role.to_string() }
    }

    /// Returns when it was made, in milliseconds since 1970; 0 without a name.
    #[doc(hidden)]
    pub fn made_ms(&self) -> u64 {
        self.holder.as_ref().map_or(0, |holder| holder.made_ms)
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
        let role = self.role_name();
        if self.is_expired() {
            format!(
                "the token expired {} s ago. Get a new one with `outrigger token {role}`. If the \
                 token is new, check the clock of the machine that made it",
                self.time_since_expiry().as_secs()
            )
        } else {
            format!(
                "the token was revoked, or has expired by the clock of the node, or was changed{}. By \
                 the clock of this machine, it is valid for {} s more. Compare the clocks, or get a \
                 new token with `outrigger token {role}`",
                match self.name() {
                    Some(_) if self.is_monitor() =>
                        ", or the node's release is too old for this role",
                    Some(_) => ", or the node's release is too old for names",
                    None => "",
                },
                self.time_left().as_secs()
            )
        }
    }

    /// Returns the role of the token, if it is valid for a cluster with these keys. A token with
    /// [limits](Self::limits) has less than its role, and fails this check. So does a [monitor](Self::monitor).
    pub fn check(&self, keys: &ClusterKeys) -> Option<Role> {
        Some(self.grant(keys)?.role).filter(|_| self.has_whole_role())
    }

    /// Like [`Self::check`], for a caller that enforces the limits, and those of a monitor.
    #[doc(hidden)]
    pub fn grant(&self, keys: &ClusterKeys) -> Option<Grant> {
        let left_s = self.valid_until_s(keys)?.saturating_sub(now_s());
        let time_left = Duration::from_secs(left_s);
        (left_s > 0).then_some(Grant { role: self.claims.role, time_left })
    }

    /// Returns its end in seconds since 1970, if it is of a cluster with these keys. A retired key
    /// counts for reading and writing, until its grace ends.
    #[doc(hidden)]
    pub fn valid_until_s(&self, keys: &ClusterKeys) -> Option<u64> {
        let (role, (purpose, text)) = (self.claims.role, self.signed_text());
        let has_signed = |key: &ClusterKey| key.verify(purpose, &text, &self.code);
        let until_s = if keys.iter().any(has_signed) {
            u64::MAX
        } else {
            keys.retired().find(|(key, _)| role <= Role::Write && has_signed(key))?.1
        };
        Some(until_s.min(self.claims.expires_s))
    }

    /// Whether the token was made with one of these keys. It may have expired.
    pub fn is_of(&self, keys: &ClusterKeys) -> bool {
        let (purpose, text) = self.signed_text();
        keys.iter().any(|key| key.verify(purpose, &text, &self.code))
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

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("plain values can be encoded")
}

fn now_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs())
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = encode(self);
        bytes.extend(self.holder.iter().flat_map(encode));
        bytes.extend(self.is_monitor().then_some(MONITOR_FLAG));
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
        let (token, rest): (Self, _) = postcard::take_from_bytes(&bytes).or(Err(MalformedToken))?;
        match postcard::take_from_bytes::<Box<Holder>>(rest) {
            _ if rest.is_empty() => Ok(token),
            Ok((mut holder, flag @ ([] | [MONITOR_FLAG]))) if check_name(&holder.name).is_ok() => {
                holder.is_monitor = !flag.is_empty();
                Ok(Self { holder: Some(holder), ..token })
            }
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

    /// Earlier releases take no byte after the name and the limits.
    #[test]
    fn monitor_does_not_become_a_reader_without_its_flag_or_with_another_name() {
        let keys = ClusterKeys::random();
        let token: Token = Token::monitor(&keys, "m", HOUR).unwrap().to_string().parse().unwrap();
        assert!(token.is_monitor() && token.grant(&keys).is_some());
        assert_eq!(token.check(&keys), None);
        let mut bytes = BASE64_URL_SAFE_NO_PAD.decode(token.to_string()).unwrap();
        assert_eq!(bytes.pop(), Some(MONITOR_FLAG));
        for cut in [bytes, encode(&token)] {
            let cut: Token = BASE64_URL_SAFE_NO_PAD.encode(cut).parse().unwrap();
            assert_eq!((cut.is_monitor(), cut.grant(&keys)), (false, None));
        }
        assert!(token.named(&keys, "other", Limits::default()).unwrap().is_monitor());
    }

    #[test]
    fn role_includes_lower_roles() {
        assert_eq!(Role::Admin.require(Role::Write), Ok(()));
        let denied = Role::Read.require(Role::Admin).unwrap_err().to_string();
        assert!(denied.contains("outrigger token admin"), "{denied}");
    }
}
