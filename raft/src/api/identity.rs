//! Who a client is, by its token or its certificate, and whether that still holds.

use std::sync::Arc;

use protocol::client::access::Rights;
use protocol::compat::NOT_ALLOWED;
use protocol::token::{Limits, Role, Token};

use crate::membership::node::Node;

/// A client that has shown a valid token or certificate.
#[derive(Debug)]
pub(crate) struct Identity {
    /// What the log calls it.
    pub(crate) caller: Arc<str>,
    pub(crate) role: Role,
    proof: Proof,
}

#[derive(Debug)]
enum Proof {
    Token(Token),
    Certificate(Certified),
}

/// What a checked certificate stands for.
#[derive(Debug)]
pub(crate) struct Certified {
    pub(crate) rights: Rights,
    /// In seconds since 1970.
    pub(crate) expires_s: u64,
    /// They have vouched for it.
    pub(crate) authorities: Vec<String>,
}

/// Why a client gets no data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Barred {
    #[error("{NOT_ALLOWED}its token is revoked")]
    Revoked,
    #[error("{NOT_ALLOWED}its token has expired, or the cluster key was replaced")]
    Ended,
    #[error("{NOT_ALLOWED}its certificate has expired, or has lost the rights that it had")]
    Changed,
    /// What it has asked for, and what it may reach.
    #[error("{NOT_ALLOWED}{0}. It may use only {1}")]
    Beyond(String, Limits),
    #[error("this node reaches no leader, so it cannot know whether the client is revoked")]
    Unconfirmed,
    #[error("{}", protocol::level::lacking(protocol::level::CALLERS, *.0).replace("this command", "a token with a name"))]
    Level(protocol::level::Level),
}

impl Identity {
    /// `None` unless the token is valid by the keys and the clock.
    pub(crate) fn of_token(node: &Node, token: Token) -> Option<Arc<Self>> {
        let (role, caller) = (token.grant(&node.keys())?.role, token.caller().into());
        Some(Arc::new(Self { caller, role, proof: Proof::Token(token) }))
    }

    pub(crate) fn of_certificate(name: &str, certified: Certified) -> Arc<Self> {
        let (caller, role) = (name.into(), certified.rights.role);
        Arc::new(Self { caller, role, proof: Proof::Certificate(certified) })
    }

    pub(crate) fn name(&self) -> Option<&str> {
        match &self.proof {
            Proof::Token(token) => token.name(),
            Proof::Certificate(_) => Some(&self.caller),
        }
    }

    pub(crate) fn limits(&self) -> Option<&Limits> {
        match &self.proof {
            Proof::Token(token) => token.limits(),
            Proof::Certificate(it) => Some(&it.rights.limits).filter(|limits| !limits.is_empty()),
        }
    }

    /// Checks it against what the log has decided. That is quick enough for each request.
    pub(crate) fn check(&self, node: &Node) -> Result<(), Barred> {
        let access = node.gate.access.borrow();
        match &self.proof {
            Proof::Token(token) if access.has_revoked(token) => Err(Barred::Revoked),
            Proof::Token(_) => Ok(()),
            Proof::Certificate(Certified { rights, expires_s, authorities }) => {
                let holds = access.grants.get(&*self.caller) == Some(rights)
                    && access.authorities == *authorities
                    && protocol::wall_clock_ms() / 1_000 <= *expires_s;
                holds.then_some(()).ok_or(Barred::Changed)
            }
        }
    }

    /// Also checks it against the keys and the clock again.
    pub(crate) fn check_again(&self, node: &Node) -> Result<(), Barred> {
        if matches!(&self.proof, Proof::Token(token) if token.grant(&node.keys()).is_none()) {
            return Err(Barred::Ended);
        }
        self.check(node)
    }
}
