//! Who a client is, by its token or its certificate, and whether that still holds.

use std::sync::Arc;

use protocol::client::access::Granted;
use protocol::compat::NOT_ALLOWED;
use protocol::token::{Limits, Role, Token};

use crate::membership::expiries::InUse;
use crate::membership::node::Node;

/// A client that has shown a valid token or certificate.
#[derive(Debug)]
pub(crate) struct Identity {
    /// What the log calls it.
    pub(crate) caller: Arc<str>,
    pub(crate) role: Role,
    proof: Proof,
    _in_use: InUse,
}

#[derive(Debug)]
enum Proof {
    Token(Token),
    Certificate(Certified),
}

/// What a checked certificate stands for.
#[derive(Debug)]
pub(crate) struct Certified {
    pub(crate) rights: Granted,
    /// The first end in its chain, with that of the authority. In seconds since 1970.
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
    #[error("{NOT_ALLOWED}the role monitor sees only metrics and health")]
    Monitor,
    #[error("this node reaches no leader, so it cannot know whether the client is revoked")]
    Unconfirmed,
}

impl Identity {
    /// `None` unless the token is valid by the keys and the clock.
    pub(crate) fn of_token(node: &Node, token: Token) -> Option<Arc<Self>> {
        let (until_s, now_s) =
            (token.valid_until_s(&node.keys())?, protocol::wall_clock_ms() / 1_000);
        let (role, caller) = (token.role(), token.caller().into());
        let in_use = node.gate.expiries.note_token(&caller, &token, until_s, now_s);
        let proof = Proof::Token(token);
        (now_s < until_s).then(|| Arc::new(Self { caller, role, proof, _in_use: in_use }))
    }

    /// `life_s`: beginning and end of the certificate that the client must renew first.
    pub(crate) fn of_certificate(
        node: &Node,
        name: &str,
        life_s: (u64, u64),
        certified: Certified,
    ) -> Arc<Self> {
        let role = match &certified.rights {
            Granted::Monitor => Role::Read,
            Granted::Rights(rights) => rights.role,
        };
        let (caller, now_s) = (name.into(), protocol::wall_clock_ms() / 1_000);
        let in_use = node.gate.expiries.note_certificate(&caller, life_s, now_s);
        Arc::new(Self { caller, role, proof: Proof::Certificate(certified), _in_use: in_use })
    }

    /// Whether it sees only metrics and health. Its role is then `read`, but it gets no data.
    pub(crate) fn is_monitor(&self) -> bool {
        match &self.proof {
            Proof::Token(token) => token.is_monitor(),
            Proof::Certificate(it) => it.rights == Granted::Monitor,
        }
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
            Proof::Certificate(it) => match &it.rights {
                Granted::Monitor => None,
                Granted::Rights(rights) => Some(&rights.limits).filter(|limits| !limits.is_empty()),
            },
        }
    }

    /// Checks it against what the log has decided. That is quick enough for each request.
    pub(crate) fn check(&self, node: &Node) -> Result<(), Barred> {
        let access = node.gate.access.borrow();
        match &self.proof {
            Proof::Token(token) if access.has_revoked(token) => Err(Barred::Revoked),
            Proof::Token(_) => Ok(()),
            Proof::Certificate(Certified { rights, expires_s, authorities }) => {
                let holds = access.rights_of(&self.caller).as_ref() == Some(rights)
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
