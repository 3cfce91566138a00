//! Resolves the host of a bucket as a node resolves its peers.
//!
//! The HTTP client would ask the C library. In the static file, that library loads the modules of
//! `/etc/nsswitch.conf`, and those of a newer system crash it.

use protocol::wire::net;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

#[derive(Debug)]
pub(crate) struct Resolver;

impl Resolve for Resolver {
    fn resolve(&self, host: Name) -> Resolving {
        // The HTTP client replaces port 0 by the port of the URL.
        let address = format!("{}:0", host.as_str());
        Box::pin(async move {
            let found: Addrs = Box::new(net::resolve(&address).await?.into_iter());
            Ok(found)
        })
    }
}
