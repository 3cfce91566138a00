//! Keeps the web server of a project running: for `outrigger dev --web`, and on the hosts of `outrigger deploy`.
//!
//! A server is replaced in two steps. The old one gets SIGTERM, and the new one starts as soon as the port is free, while
//! the old one still answers its last requests. After its time of grace, the old one is killed.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use ipnet::IpNet;
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use serde::{Deserialize, Serialize};

use crate::os::ports::find_used_tcp;
use crate::os::waiting::pause;

/// What `AppClient` reads if it gets no endpoints.
pub(crate) const ENDPOINTS_VARIABLE: &str = "OUTRIGGER_APP_ENDPOINTS";
pub(crate) const AUTHORITY_VARIABLE: &str = "OUTRIGGER_APP_CA_FILE";
pub(crate) const TOKEN_VARIABLE: &str = "OUTRIGGER_APP_TOKEN_FILE";
/// The addresses whose headers `X-Forwarded-…` count, for uvicorn, gunicorn and `listen`.
const PROXIES_VARIABLE: &str = "FORWARDED_ALLOW_IPS";

/// In the directory of a cluster of `outrigger dev`. It is locked until the web server has ended.
pub(crate) const LOCK_FILE: &str = "web.lock";

/// Time between two calls of [`Server::tend`].
pub(crate) const INTERVAL: Duration = Duration::from_millis(100);
/// A server that has not answered for so long has a problem.
pub(crate) const SILENCE_LIMIT: Duration = Duration::from_secs(30);
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// After an end, and after an answer that is an error.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const DEFAULT_PORT: u16 = 8000;
const LOOPBACK: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// The settings `web`, `web_port`, `web_health` and `web_proxies`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Web {
    command: Vec<String>,
    pub(crate) port: u16,
    health: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    proxies: Vec<String>,
}

impl Web {
    pub(crate) fn of(
        command: Option<&[String]>,
        port: Option<u16>,
        health: Option<&str>,
    ) -> Result<Option<Self>> {
        let Some(command) = command else { return Ok(None) };
        let port = port.unwrap_or(DEFAULT_PORT);
        let health = health.unwrap_or("/");

        ensure!(
            command.first().is_some_and(|first| !first.is_empty() && !first.contains(' ')),
            r#"web must be a list with one text for each word of its command, such as ["node", "web.ts"]"#
        );
        ensure!(
            port >= 1024 && !(6000..6010).contains(&port),
            "web_port must be 1024 or higher, because the web server is not root, and none of the node's ports 6000 to 6009. \
             Let a proxy listen on 80 and 443"
        );
        ensure!(
            health.starts_with('/') && health.bytes().all(|byte| byte.is_ascii_graphic()),
            r#"web_health must be the path of a URL, such as "/health""#
        );
        Ok(Some(Self {
            command: command.to_vec(),
            port,
            health: health.to_owned(),
            proxies: Vec::new(),
        }))
    }

    pub(crate) fn behind(self, proxies: &[String]) -> Result<Self> {
        for proxy in proxies {
            // uvicorn would take anything else for the path of a socket, and trust nobody.
            // If each address were a proxy, each visitor could choose one.
            let is_network =
                proxy.parse::<IpNet>().is_ok_and(|net| net == net.trunc() && net.prefix_len() > 0);
            ensure!(
                is_network || proxy.parse::<IpAddr>().is_ok(),
                r#"web_proxies has {proxy:?}, but takes only addresses and networks of your proxies, such as "10.0.0.9" and "10.0.0.0/24""#
            );
        }
        Ok(Self { proxies: proxies.to_vec(), ..self })
    }

    /// Returns the address at which it should listen, if only a proxy on its own host may reach it.
    pub(crate) fn loopback_of_proxy(&self) -> Option<IpAddr> {
        let loopback = |proxy: &String| proxy.parse().ok().filter(IpAddr::is_loopback);
        self.proxies.iter().map(loopback).collect::<Option<Vec<_>>>()?.first().copied()
    }

    /// `host`: the address at which it should listen. `prepare` gives the command its directory, user and further variables.
    pub(crate) fn launch(self, host: IpAddr, prepare: impl FnOnce(&mut Command)) -> Launch {
        let variables = [("HOST", host.to_string()), ("PORT", self.port.to_string())];
        let filled = |word: &String| {
            let fill = |word: String, (name, value): &(_, String)| {
                word.replace(&format!("${name}"), value)
            };
            variables.iter().fold(word.clone(), fill)
        };
        let mut words = self.command.iter().map(filled);

        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words).stdin(Stdio::null()).process_group(0);
        prepare(&mut command);
        command.envs(variables).env("PYTHONUNBUFFERED", "1");
        if !self.proxies.is_empty() {
            command.env(PROXIES_VARIABLE, self.proxies.join(","));
        }
        Launch { web: self, host, command }
    }

    /// Whether a server on this machine works.
    pub(crate) fn answers(&self) -> bool {
        self.ask(&LOOPBACK).is_some_and(|status| status < 500)
    }

    /// Returns the status of the answer to a request for the health path.
    fn ask(&self, addresses: &[IpAddr]) -> Option<u16> {
        let connect = |address: &IpAddr| {
            TcpStream::connect_timeout(&(*address, self.port).into(), ANSWER_LIMIT).ok()
        };
        let mut link = addresses.iter().find_map(connect)?;
        link.set_read_timeout(Some(ANSWER_LIMIT)).ok()?;
        let request = format!(
            "GET {} HTTP/1.1\r\nHost: localhost\r\nUser-Agent: outrigger\r\nConnection: close\r\n\r\n",
            self.health
        );
        link.write_all(request.as_bytes()).ok()?;

        let mut answer = BufReader::new(link.take(1 << 20));
        let mut first_line = String::new();
        answer.read_line(&mut first_line).ok()?;
        let status = first_line.strip_prefix("HTTP/")?.split_whitespace().nth(1)?.parse().ok()?;

        // Otherwise the server would log a broken connection. An answer without an end is not awaited.
        drop(answer.get_ref().get_ref().set_read_timeout(Some(INTERVAL)));
        drop(std::io::copy(&mut answer.take(1 << 16), &mut std::io::sink()));
        Some(status)
    }
}

/// How a server is started.
pub(crate) struct Launch {
    web: Web,
    host: IpAddr,
    command: Command,
}

/// How the server of the present [`Launch`] does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Condition {
    /// Of its last answer to the health path.
    pub(crate) status: Option<u16>,
    /// What follows the words "the web server", until it works again.
    pub(crate) problem: Option<String>,
    /// How often it has ended by itself, and when it did so last.
    pub(crate) ends: u32,
    pub(crate) ended_ms: u64,
}

impl Condition {
    pub(crate) fn works(&self) -> bool {
        self.status.is_some_and(|status| status < 500)
    }
}

struct Running {
    child: Child,
    /// Its start, or its last good answer.
    silent_since: Instant,
}

/// Dropping it stops the server, and waits for that.
pub(crate) struct Server {
    launch: Option<Launch>,
    running: Option<Running>,
    /// Those that have got SIGTERM, and when they are killed.
    leaving: Vec<(Child, Instant)>,
    /// The next start, or the next request for the health path.
    due: Instant,
    condition: Condition,
    addresses: Vec<IpAddr>,
    grace: Duration,
    health_interval: Duration,
}

impl Server {
    /// A server may listen only at the loopback interface, or only at the `own` address of this machine.
    pub(crate) fn new(own: Option<IpAddr>, grace: Duration, health_interval: Duration) -> Self {
        Self {
            launch: None,
            running: None,
            leaving: Vec::new(),
            due: Instant::now(),
            condition: Condition::default(),
            addresses: LOOPBACK.into_iter().chain(own).collect(),
            grace,
            health_interval,
        }
    }

    pub(crate) fn replace(&mut self, launch: Option<Launch>) {
        self.dismiss();
        self.launch = launch;
        self.due = Instant::now();
        self.condition = Condition::default();
    }

    /// The process group of the server that runs.
    pub(crate) fn group(&self) -> Option<Pid> {
        self.running.as_ref().map(|running| Pid::from_child(&running.child))
    }

    /// Does what is due. A server that does not answer is only reported, because the cause is often elsewhere.
    pub(crate) fn tend(&mut self) -> &Condition {
        self.leaving.retain_mut(|(child, deadline)| !has_left(child, *deadline));

        let ended = self.running.as_mut().and_then(|running| running.child.try_wait().transpose());
        if let Some(status) = ended {
            // Another part of this process may have reaped it.
            let exit = status.map_or_default(|status| format!(" ({status})"));
            self.note_end(format!("has ended{exit}"));
        } else if Instant::now() >= self.due {
            if self.running.is_some() { self.check_health() } else { self.start() }
        }
        &self.condition
    }

    fn start(&mut self) {
        let Some(Launch { web, host, command }) = &mut self.launch else { return };
        if let Some(used) = find_used_tcp(web.port, Some(*host)) {
            if self.leaving.is_empty() {
                self.condition.problem = Some(format!("cannot start, because {used}"));
                self.due = Instant::now() + RETRY_PAUSE;
            }
            return;
        }

        match command.spawn() {
            Ok(child) => self.running = Some(Running { child, silent_since: Instant::now() }),
            Err(error) => {
                let program = command.get_program().display().to_string();
                self.note_end(format!("cannot run {program}: {error}"));
            }
        }
    }

    fn check_health(&mut self) {
        let Some((Launch { web, .. }, running)) = self.launch.as_ref().zip(self.running.as_mut())
        else {
            return;
        };
        self.condition.status = web.ask(&self.addresses);
        let now = Instant::now();

        if self.condition.works() {
            running.silent_since = now;
            self.condition.problem = None;
            self.due = now + self.health_interval;
            return;
        }

        let Web { port, health, .. } = web;
        let (problem, pause) = match self.condition.status {
            Some(status) => (format!("answers {health} with the status {status}"), RETRY_PAUSE),
            None => (
                format!("does not answer HTTP on the port {port}, which it gets in PORT"),
                INTERVAL,
            ),
        };
        self.due = now + pause;
        if running.silent_since.elapsed() >= SILENCE_LIMIT {
            self.condition.problem = Some(problem);
        }
    }

    fn note_end(&mut self, problem: String) {
        // Its workers may still have the port.
        self.dismiss();
        self.due = Instant::now() + RETRY_PAUSE;
        self.condition = Condition {
            status: None,
            problem: Some(problem),
            ends: self.condition.ends.saturating_add(1),
            ended_ms: protocol::wall_clock_ms(),
        };
    }

    fn dismiss(&mut self) {
        if let Some(Running { child, .. }) = self.running.take() {
            let _ = kill_process_group(Pid::from_child(&child), Signal::TERM);
            self.leaving.push((child, Instant::now() + self.grace));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.replace(None);
        while !self.leaving.is_empty() {
            pause(INTERVAL);
            self.tend();
        }
    }
}

/// The command can be a wrapper that ends before the server behind it. So the whole group must be gone.
fn has_left(leader: &mut Child, deadline: Instant) -> bool {
    let group = Pid::from_child(leader);
    let is_overdue = Instant::now() >= deadline;
    if is_overdue {
        let _ = kill_process_group(group, Signal::KILL);
    }

    let has_ended = !matches!(leader.try_wait(), Ok(None));
    has_ended && (is_overdue || test_kill_process_group(group).is_err())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    /// Answers with the status of its first argument. With a second one, it ignores SIGTERM.
    const SERVER: &str = "
import http.server, os, signal, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self): self.send_error(int(sys.argv[1]))
if sys.argv[2:]: signal.signal(signal.SIGTERM, signal.SIG_IGN)
http.server.HTTPServer((os.environ['HOST'], int('$PORT')), Handler).serve_forever()";

    fn launch(port: u16, words: &[&str]) -> Launch {
        let command = words.iter().map(|word| (*word).to_owned()).collect();
        let web = Web { command, port, health: "/".to_owned(), proxies: Vec::new() };
        web.launch(LOOPBACK[0], |command| _ = command.stderr(Stdio::null()))
    }

    fn until(server: &mut Server, holds: impl Fn(&Condition) -> bool) -> Condition {
        let began = Instant::now();
        while !holds(server.tend()) {
            assert!(began.elapsed() < Duration::from_mins(1), "{:?}", server.condition);
            pause(Duration::from_millis(10));
        }
        server.condition.clone()
    }

    #[test]
    fn server_waits_for_its_port_is_started_again_and_cannot_ignore_its_end() {
        let other = TcpListener::bind((LOOPBACK[0], 0)).unwrap();
        let port = other.local_addr().unwrap().port();
        let mut server = Server::new(None, Duration::from_millis(300), Duration::from_mins(1));

        server.replace(Some(launch(port, &["python3", "-c", SERVER, "404", "deaf"])));
        let problem = until(&mut server, |it| it.problem.is_some()).problem.unwrap();
        assert!(problem.contains(&format!("port {port} is in use")), "{problem}");
        drop(other);
        assert_eq!(until(&mut server, Condition::works).problem, None);

        kill_process_group(server.group().unwrap(), Signal::KILL).unwrap();
        let problem = until(&mut server, |it| it.ends == 1).problem.unwrap();
        assert!(problem.starts_with("has ended"), "{problem}");
        assert_eq!(until(&mut server, Condition::works).ends, 1);

        let deaf = server.group().unwrap();
        server.replace(Some(launch(port, &["python3", "-c", SERVER, "503"])));
        let failing = until(&mut server, |it| it.status.is_some());
        assert_eq!((failing.status, failing.works(), failing.ends), (Some(503), false, 0));

        let last = server.group().unwrap();
        drop(server);
        assert!([deaf, last].iter().all(|group| test_kill_process_group(*group).is_err()));
    }

    #[test]
    fn proxies_are_named_to_the_server_and_a_local_one_keeps_others_out() {
        let behind = |proxies: &[&str]| {
            let proxies: Vec<_> = proxies.iter().map(|it| (*it).to_owned()).collect();
            launch(8000, &["server"]).web.behind(&proxies).unwrap()
        };
        assert_eq!(behind(&[]).loopback_of_proxy(), None);
        assert_eq!(behind(&["127.0.0.1", "::1"]).loopback_of_proxy(), Some(LOOPBACK[0]));

        let web = behind(&["127.0.0.1", "10.0.0.0/24"]);
        assert_eq!(web.loopback_of_proxy(), None);
        let launch = web.launch(LOOPBACK[0], |_| ());
        let named = launch.command.get_envs().find(|(name, _)| *name == PROXIES_VARIABLE);
        assert_eq!(named.unwrap().1.unwrap(), "127.0.0.1,10.0.0.0/24");
    }

    #[test]
    fn missing_program_is_named() {
        let mut server = Server::new(None, Duration::ZERO, Duration::ZERO);
        server.replace(Some(launch(0, &["no-such-server"])));
        assert!(server.tend().problem.as_ref().unwrap().starts_with("cannot run no-such-server"));
    }
}
