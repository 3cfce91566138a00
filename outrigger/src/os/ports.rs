//! Checks whether the ports of a node are free, and finds the processes that use them.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, TcpListener, UdpSocket};
use std::path::PathBuf;

/// Offsets of the ports of a node from its port base.
pub(crate) const HTTP_OFFSET: u16 = 3;
pub(crate) const RAFT_OFFSET: u16 = 4;

/// A port that another program uses.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("port {port} is in use by {owner}")]
pub(crate) struct PortInUse {
    pub(crate) port: u16,
    /// Command line and process id, or `another program` if this user may not see them.
    pub(crate) owner: String,
}

/// Returns the first port of a node on this machine that is in use.
pub(crate) fn find_used(port_base: u16, bind: Option<IpAddr>) -> Option<PortInUse> {
    let address = |offset| (bind.unwrap_or(Ipv4Addr::LOCALHOST.into()), port_base + offset);
    let udp = [0, 1].into_iter().find_map(|offset| {
        used("udp", port_base + offset, &UdpSocket::bind(address(offset)).map(drop))
    });
    let mut tcp = [HTTP_OFFSET, RAFT_OFFSET].into_iter();
    udp.or_else(|| tcp.find_map(|offset| find_used_tcp(port_base + offset, bind)))
}

/// Returns a port of TCP, if it is in use.
pub(crate) fn find_used_tcp(port: u16, bind: Option<IpAddr>) -> Option<PortInUse> {
    let bound = TcpListener::bind((bind.unwrap_or(Ipv4Addr::LOCALHOST.into()), port));
    used("tcp", port, &bound.map(drop))
}

fn used(protocol: &str, port: u16, bound: &io::Result<()>) -> Option<PortInUse> {
    let is_used = bound.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
    let owner = || owner(protocol, port).unwrap_or_else(|| "another program".to_owned());
    is_used.then(|| PortInUse { port, owner: owner() })
}

/// Returns the process that listens on a port.
fn owner(protocol: &str, port: u16) -> Option<String> {
    let sockets = ["", "6"].map(|version| {
        fs::read_to_string(format!("/proc/net/{protocol}{version}")).unwrap_or_default()
    });
    let inode = sockets.iter().flat_map(|table| table.lines()).find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (local, remote, inode) = (fields.get(1)?, fields.get(2)?, fields.get(9)?);
        let is_listener = local.ends_with(&format!(":{port:04X}")) && remote.ends_with(":0000");
        is_listener.then(|| format!("socket:[{inode}]"))
    })?;
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let has_number = |process: &PathBuf| process.file_name()?.to_str()?.parse::<u32>().ok();
    let processes = processes.map(|process| process.path());
    let owner = processes.filter(|process| has_number(process).is_some()).find(|process| {
        let files = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
        files.into_iter().any(|file| {
            fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == inode.as_str())
        })
    })?;
    let command = fs::read_to_string(owner.join("cmdline")).ok()?.replace('\0', " ");
    let pid = owner.file_name()?.to_str()?.to_owned();
    let command = command.trim();
    let command =
        command.split_at_checked(60).map_or(command.to_owned(), |(begin, _)| format!("{begin}…"));
    Some(format!("{command} (process {pid})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_of_a_used_port_is_found() {
        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = socket.local_addr().unwrap().port();
        let used = find_used(port - HTTP_OFFSET, None).unwrap();
        assert_eq!(used.port, port);
        assert!(used.owner.contains(&format!("(process {})", std::process::id())), "{used:?}");
    }
}
