//! An HTTP client that never repeats a request.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use super::cluster::Cluster;
use super::ports::HTTP;
use super::wait::PATIENCE;

#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

pub(crate) struct Http(BufReader<TcpStream>);

impl Http {
    pub(crate) fn connect(cluster: &Cluster, node: usize) -> io::Result<Self> {
        Self::at(cluster.port(node, HTTP))
    }

    pub(crate) fn at(port: u16) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// `line`: method and path. Of a stream, returns the first chunk.
    pub(crate) fn ask(&mut self, line: &str, headers: &[&str], body: &str) -> io::Result<Reply> {
        let fields: String = headers.iter().flat_map(|field| [field, "\r\n"]).collect();
        let head = format!("{line} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n", body.len());
        self.send(&format!("{head}{fields}\r\n{body}"))?;
        self.reply()
    }

    pub(crate) fn send(&mut self, text: &str) -> io::Result<()> {
        self.0.get_mut().write_all(text.as_bytes())
    }

    pub(crate) fn reply(&mut self) -> io::Result<Reply> {
        let status = self.line()?.split(' ').nth(1).unwrap().parse().unwrap();
        let mut headers = BTreeMap::new();
        while let Some((name, value)) = self.line()?.split_once(": ") {
            headers.insert(name.to_owned(), value.to_owned());
        }
        let bytes = if headers.contains_key("transfer-encoding") {
            usize::from_str_radix(&self.line()?, 16).unwrap()
        } else {
            headers.get("content-length").map_or(0, |bytes| bytes.parse().unwrap())
        };
        let mut body = vec![0; bytes];
        self.0.read_exact(&mut body)?;
        Ok(Reply { status, headers, body: String::from_utf8(body).unwrap() })
    }

    /// Returns the next chunk of a stream; an empty one at its end.
    pub(crate) fn chunk(&mut self) -> io::Result<String> {
        self.line()?;
        let mut body = vec![0; usize::from_str_radix(&self.line()?, 16).unwrap()];
        self.0.read_exact(&mut body)?;
        Ok(String::from_utf8(body).unwrap())
    }

    fn line(&mut self) -> io::Result<String> {
        self.0.by_ref().lines().next().ok_or(io::ErrorKind::UnexpectedEof)?
    }
}

/// Sends one request on a new connection.
pub(crate) fn ask(
    cluster: &Cluster,
    node: usize,
    line: &str,
    headers: &[&str],
    body: &str,
) -> Reply {
    Http::connect(cluster, node).unwrap().ask(line, headers, body).unwrap()
}

/// Returns the body of the answer to a GET; nothing if the node does not answer.
pub(crate) fn body(cluster: &Cluster, node: usize, path: &str) -> String {
    let reply =
        Http::connect(cluster, node).and_then(|mut it| it.ask(&format!("GET {path}"), &[], ""));
    reply.map_or_default(|reply| reply.body)
}

pub(crate) fn is_ready(cluster: &Cluster, node: usize) -> bool {
    body(cluster, node, "/readyz") == "ok\n"
}
