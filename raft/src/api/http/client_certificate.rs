//! Certificates of clients, on the HTTP port and the etcd port. The log names the authorities, and the
//! rights of each common name.

use std::sync::{Arc, Mutex, PoisonError};

use protocol::hex::from_hex;
use protocol::token::check_name;
use protocol::wire::provider;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use tokio::sync::watch;

use super::certificate::{common_name, not_after_s};
use crate::api::identity::{Certified, Identity};
use crate::membership::node::Node;

/// What the client of an encrypted connection has shown.
#[derive(Debug)]
pub(in crate::api) struct Presented {
    /// `None` if it was not asked for a certificate.
    chain: Option<Vec<CertificateDer<'static>>>,
    checked: Mutex<Option<Arc<Identity>>>,
    /// The connection must end, because only a new one can bring another certificate.
    pub(in crate::api) is_outdated: watch::Sender<bool>,
}

/// Why a certificate gives no rights.
#[derive(Debug, thiserror::Error)]
pub(in crate::api) enum Unusable {
    #[error("this connection began before certificates were trusted. Connect again")]
    NotAsked,
    #[error("the certificate has expired, or its authority is no longer trusted")]
    Invalid,
    #[error(
        "the certificate needs exactly one common name (CN), of letters, digits, spaces and . _ - : @ / +"
    )]
    NoName,
    #[error(
        "certificates with the name {0} have no rights. Give them some: outrigger access grant '{0}' ROLE"
    )]
    NoRights(String),
}

/// Returns what asks for a certificate, if an authority is trusted. Browsers would otherwise ask their
/// users for one.
pub(super) fn asking(node: &Node) -> Option<Arc<dyn ClientCertVerifier>> {
    verifier(&node.gate.access.borrow().authorities)
}

fn verifier(authorities: &[String]) -> Option<Arc<dyn ClientCertVerifier>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(
        authorities.iter().filter_map(|it| Some(from_hex(it)?.to_vec().into())),
    );
    let builder = WebPkiClientVerifier::builder_with_provider(roots.into(), provider().into());
    builder.allow_unauthenticated().build().ok()
}

impl Presented {
    pub(super) fn new(chain: Option<Vec<CertificateDer<'static>>>) -> Arc<Self> {
        Arc::new(Self { chain, checked: Mutex::default(), is_outdated: watch::Sender::new(false) })
    }

    /// Returns who the client is now; `None` if it has no certificate. `needs_one`: it has no other
    /// rights.
    pub(in crate::api) fn identity(
        &self,
        node: &Node,
        needs_one: bool,
    ) -> Option<Result<Arc<Identity>, Unusable>> {
        let identity = match self.chain.as_deref() {
            None if needs_one && !node.gate.access.borrow().authorities.is_empty() => {
                Err(Unusable::NotAsked)
            }
            None | Some([]) => return None,
            Some([own, rest @ ..]) => {
                let mut checked = self.checked.lock().unwrap_or_else(PoisonError::into_inner);
                let identity = checked.take().filter(|it| it.check(node).is_ok());
                identity
                    .map_or_else(|| check(node, own, rest), Ok)
                    .inspect(|it| *checked = Some(Arc::clone(it)))
            }
        };
        if identity.is_err() {
            self.is_outdated.send_replace(true);
        }
        Some(identity)
    }
}

fn check(
    node: &Node,
    own: &CertificateDer<'_>,
    rest: &[CertificateDer<'_>],
) -> Result<Arc<Identity>, Unusable> {
    let access = Arc::clone(&node.gate.access.borrow());
    let verifier = verifier(&access.authorities).ok_or(Unusable::Invalid)?;
    verifier.verify_client_cert(own, rest, UnixTime::now()).or(Err(Unusable::Invalid))?;
    let name = common_name(own).filter(|name| check_name(name).is_ok()).ok_or(Unusable::NoName)?;
    let rights =
        access.grants.get(name).ok_or_else(|| Unusable::NoRights(name.to_owned()))?.clone();
    // The chain can have certificates that the check has not needed.
    let ends_s = rest.iter().chain([own]).filter_map(|it| not_after_s(it));
    let expires_s = ends_s
        .filter(|end_s| *end_s >= UnixTime::now().as_secs())
        .min()
        .ok_or(Unusable::Invalid)?;
    Ok(Identity::of_certificate(
        name,
        Certified { rights, expires_s, authorities: access.authorities.clone() },
    ))
}
