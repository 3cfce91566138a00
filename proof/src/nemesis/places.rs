//! Addresses of local nodes: each node in its own network namespace on one bridge, or all nodes on
//! loopback.

use std::net::{TcpListener, UdpSocket};
use std::path::Path;

use anyhow::Context as _;
use tokio::process::Command;

use super::network::Network;
use super::node::{NodeKind, Place};
use super::tools::{has, run};

/// Ports reserved for each node. It uses six.
const PORTS: u16 = 10;
/// Below the ports of the cluster tests, and the range of ephemeral ports.
const FIRST_PORTS: std::ops::Range<u16> = 10_000..20_000;
/// Tries the setup of a run. If a step fails, all nodes use loopback.
const TRIAL: &str = "mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /dev/shm && ip link set lo up && \
                     ip link add name bridge type bridge && ip netns add n && \
                     ip link add vn type veth peer name eth0 netns n && ip link set vn master bridge up && \
                     ip netns exec n true";
const UNSHARE: [&str; 7] =
    ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "--"];

/// Returns why this machine or user cannot create network namespaces.
pub async fn obstacle_to_networks() -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("needs root".to_owned());
    }
    if let Some(missing) = ["unshare", "mount", "ip"].into_iter().find(|program| !has(program)) {
        return Some(format!("needs {missing}"));
    }
    let tried = in_namespaces().args(["sh", "-c", TRIAL]).output().await;
    match tried {
        Ok(output) if output.status.success() => None,
        Ok(output) => {
            let output = String::from_utf8_lossy(&output.stderr);
            Some(format!("needs namespaces: {}", output.lines().next().unwrap_or_default()))
        }
        Err(error) => Some(format!("cannot run unshare: {error}")),
    }
}

/// Returns a command that runs in its own network, mount and process namespaces. They end with the
/// command, so nothing is left behind.
pub fn in_namespaces() -> Command {
    let mut command = Command::new("unshare");
    command.args(UNSHARE).kill_on_drop(true);
    command
}

/// Returns a place for each node: all on loopback, or each with its own address.
pub(super) fn places(
    nodes: usize,
    root: &Path,
    own_networks: bool,
    node_kind: &NodeKind,
) -> anyhow::Result<Vec<Place>> {
    let first = if own_networks { 0 } else { free_ports(nodes)? };
    let place = |index: usize| {
        let name = format!("n{index}");
        let dir = root.join(&name);
        let number = u16::try_from(index).expect("few nodes");
        let (address, port_base, namespace) = if own_networks {
            (format!("10.77.0.{}", number + 1), 6000, Some(name.clone()))
        } else {
            ("127.0.0.1".to_owned(), first + number * PORTS, None)
        };
        Place {
            number: index + 1,
            name,
            dir,
            address,
            port_base,
            namespace,
            seeds: Vec::new(),
            clock: None,
            node_kind: node_kind.clone(),
        }
    };
    Ok((0..nodes).map(place).collect())
}

/// Returns the first port of a free range. The search starts at a port that depends on the process
/// id, so that concurrent runs do not collide.
fn free_ports(nodes: usize) -> anyhow::Result<u16> {
    let block = PORTS * u16::try_from(nodes).context("too many nodes")?;
    let blocks = (FIRST_PORTS.end - FIRST_PORTS.start) / block;
    let start = u16::try_from(std::process::id() % u32::from(blocks))?;
    let mut firsts = (0..blocks).map(|n| FIRST_PORTS.start + (start + n) % blocks * block);
    let is_free = |port: u16| {
        TcpListener::bind(("127.0.0.1", port)).is_ok()
            && UdpSocket::bind(("127.0.0.1", port)).is_ok()
    };
    firsts
        .find(|first| (*first..first + block).all(is_free))
        .context("no free ports below the range of ephemeral ports")
}

/// Creates the bridge, and mounts private directories.
pub(super) async fn make_bridge() -> anyhow::Result<()> {
    for command in [
        "ip link set lo up",
        "mount -t tmpfs tmpfs /run",
        // Otherwise libfaketime shares a semaphore with children, which a killed one can keep.
        "mount -t tmpfs -o ro tmpfs /dev/shm",
        "ip link add name bridge type bridge",
        "ip addr add 10.77.0.254/24 dev bridge",
        "ip link set bridge up",
    ] {
        run(command).await?;
    }
    Ok(())
}

pub(super) async fn make_network(namespace: &str, address: &str) -> anyhow::Result<Network> {
    for command in [
        format!("ip netns add {namespace}"),
        format!("ip link add v{namespace} type veth peer name eth0 netns {namespace}"),
        format!("ip link set v{namespace} master bridge up"),
        format!("ip -n {namespace} link set lo up"),
        format!("ip -n {namespace} addr add {address}/24 dev eth0"),
        format!("ip -n {namespace} link set eth0 up"),
    ] {
        run(&command).await?;
    }
    Ok(Network { enter: format!("ip netns exec {namespace}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_free_and_below_ephemeral_range() {
        let places = places(5, Path::new("/nowhere"), false, &NodeKind::Processes).unwrap();
        let bases: Vec<_> = places.iter().map(|place| place.port_base).collect();
        assert!(bases.windows(2).all(|pair| pair[0] + PORTS == pair[1]), "{bases:?}");
        assert!(bases[0] >= FIRST_PORTS.start && bases[4] < FIRST_PORTS.end, "{bases:?}");
        // While these ports are in use, another run must choose others.
        let held = TcpListener::bind(("127.0.0.1", bases[2] + 4)).unwrap();
        let next = super::places(5, Path::new("/nowhere"), false, &NodeKind::Processes).unwrap();
        assert_ne!(next[0].port_base, bases[0]);
        drop(held);
    }
}
