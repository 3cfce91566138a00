//! Resolves host names from `/etc/hosts`, and with the name servers of `/etc/resolv.conf`.
//!
//! For the static file. The C library in it would load the modules that `/etc/nsswitch.conf` names,
//! and those of another system can crash it. Like that library, this remembers nothing.

use std::io;
use std::net::{IpAddr, SocketAddr};

use futures_util::future::BoxFuture;
use hickory_resolver::config::{LookupIpStrategy, ResolveHosts, ServerOrderingStrategy};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::{Name, RecordType};
use hickory_resolver::{Hosts, Resolver};

/// The box hides the library's deeply nested types. With them, the compiler gives up on the tasks
/// of `raft`, and only the build of the static file would show that.
pub(super) fn resolve(address: &str) -> BoxFuture<'_, io::Result<Vec<SocketAddr>>> {
    Box::pin(find(address))
}

async fn find(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let parts = address.rsplit_once(':').and_then(|(host, port)| {
        Some((Name::from_str_relaxed(host).ok()?, port.parse::<u16>().ok()?))
    });
    let invalid = || io::Error::new(io::ErrorKind::InvalidInput, "invalid host name or port");
    let (name, port) = parts.ok_or_else(invalid)?;
    let mut found = in_file(&name);
    if found.is_empty() {
        found = ask(name).await?;
    }
    Ok(found.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
}

/// The library would first ask the name server for the name in each search domain.
fn in_file(name: &Name) -> Vec<IpAddr> {
    let hosts = Hosts::from_system().unwrap_or_default();
    let of_kind = |kind| hosts.lookup_static_host(&Query::query(name.clone(), kind));
    let found: Vec<_> = [RecordType::A, RecordType::AAAA].into_iter().filter_map(of_kind).collect();
    found.iter().flat_map(Lookup::answers).filter_map(|record| record.data.ip_addr()).collect()
}

async fn ask(name: Name) -> io::Result<Vec<IpAddr>> {
    let unusable = |error| io::Error::other(format!("cannot use /etc/resolv.conf: {error}"));
    let mut builder = Resolver::builder_tokio().map_err(unusable)?;
    let options = builder.options_mut();
    options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
    options.use_hosts_file = ResolveHosts::Never;
    // The first server comes first, as in the C library: the others may not know private names.
    options.num_concurrent_reqs = 1;
    options.server_ordering_strategy = ServerOrderingStrategy::UserProvidedOrder;
    match builder.build().map_err(unusable)?.lookup_ip(name).await {
        Ok(found) => Ok(found.iter().collect()),
        Err(error) if error.is_no_records_found() => {
            Err(io::Error::other("the name server does not know this name"))
        }
        Err(error) => Err(io::Error::other(format!("the name server fails: {error}"))),
    }
}
