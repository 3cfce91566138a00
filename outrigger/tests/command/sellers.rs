//! Programs that sell seats, for the tests of versions. Their rule is the number of seats.

use std::fs;
use std::process::Command;

use raft_client::{Client, Options};
use tokio::task::JoinSet;

use crate::harness::cluster::Cluster;
use crate::harness::command::is_installed;
use crate::harness::process::binaries;
use crate::harness::wait::PATIENCE;

pub(super) const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python");
/// Its rule is in a module. A query returns the sold seats, and the limit of the running version.
pub(super) const CINEMA: &str = r#"import rules
from outrigger import Machine, Refused, run

class Cinema(Machine):
    state = 0

    def apply(self, command, entry):
        rules.check(command)
        if self.state >= rules.SEATS:
            raise Refused("sold out")
        self.state += 1
        return self.state

    def query(self, query):
        return f"{self.state} of {rules.SEATS}"

    def restore(self, state):
        rules.check("restore")
        self.state = state

run(Cinema())
"#;
/// The same in a database. Its table keeps the rule of the version that has created it.
pub(super) const DURABLE_CINEMA: &str = r#"import rules
from outrigger import Refused, run
from sqlite import Sqlite

class Cinema(Sqlite):
    def open(self, directory):
        position = super().open(directory)
        self.db.execute(f"CREATE TABLE IF NOT EXISTS seats (n CHECK (n < {rules.SEATS}))")
        return position

    def apply(self, command, entry):
        if self.db.execute("SELECT count(*) FROM seats").fetchone()[0] >= rules.SEATS:
            raise Refused("sold out")
        return super().apply("INSERT INTO seats SELECT count(*) FROM seats", entry)

    def query(self, query):
        return "%d of %d" % (self.db.execute("SELECT count(*) FROM seats").fetchone()[0], rules.SEATS)

run(Cinema())
"#;
/// The same with frames.
const FRAMES_CINEMA: &str = r#"import json, os, socket, struct, rules
stream = socket.socket(socket.AF_UNIX)
stream.connect(os.environ["OUTRIGGER_MACHINE_SOCKET"])
read, sold = stream.makefile("rb").read, 0
result = lambda kind, text: struct.pack("<IB", len(text), kind) + text
while lengths := read(8):
    request, body = map(read, struct.unpack("<II", lengths))
    request, out = json.loads(request), b""
    op, answer = request["op"], {"id": request["id"]}
    while op == "apply" and body:
        length, is_command = struct.unpack_from("<IB", body)
        body = body[37 + length:]
        if is_command:
            out += result(0, b"yours") if sold < rules.SEATS else result(1, b"sold out")
            sold += sold < rules.SEATS
    if op == "hello":
        answer["modules"] = [rules.__file__]
    elif op == "query":
        out = result(0, b"%d of %d" % (sold, rules.SEATS))
    elif op == "snapshot":
        answer["state"], out = True, b"%d" % sold
    elif op == "restore":
        sold = int(body)
    header = json.dumps(answer).encode()
    stream.sendall(struct.pack("<II", len(header), len(out)) + header + out)
"#;

/// Writes the rules. `breaks_at`: the command that raises an exception.
pub(super) fn set_rules(cluster: &Cluster, seats: u32, breaks_at: &str) {
    let check = format!("def check(command):\n    assert command != {breaks_at:?}, 'a bug'\n");
    fs::write(cluster.path("rules.py"), format!("SEATS = {seats}\n{check}")).unwrap();
}

/// Returns a cluster that is not started, and the file of its program.
pub(super) fn cinema() -> Option<(Cluster, String)> {
    let cluster = is_installed("python3").then(Cluster::new)?;
    fs::copy(format!("{EXAMPLES}/outrigger.py"), cluster.path("outrigger.py")).unwrap();
    fs::write(cluster.path("cinema.py"), CINEMA).unwrap();
    set_rules(&cluster, 100, "");
    let file = cluster.path("cinema.py");
    Some((cluster, file))
}

pub(super) fn cinema_that_sold_five(flags: &[&str]) -> Option<Cluster> {
    let (cluster, file) = cinema()?;
    cluster.start(&[flags, &["--", "python3", &file]].concat());
    (0..5).for_each(|_| drop(cluster.client(&["submit", "sell"])));
    Some(cluster)
}

/// Replaces a file by the bank in `bank.rs`, as a build does.
pub(super) fn build_bank(file: &str, seats: u32, breaks_at: &str) {
    let bank = binaries().join("examples/limited_bank");
    assert!(bank.exists(), "build it first: cargo build --workspace --examples");
    // If this process had it open, the child of another test could keep it busy (ETXTBSY).
    let build = r#"cp "$0" "$1.new" && printf %-32s "$2" >>"$1.new" && mv "$1.new" "$1""#;
    let mut shell = Command::new("sh");
    shell.args(["-c", build]).arg(bank).args([file, &format!("{seats} {breaks_at}")]);
    assert!(shell.status().unwrap().success());
}

/// Programs that sell seats.
#[derive(Clone, Copy, Debug)]
pub(super) enum Seller {
    Python(&'static str),
    Frames,
    Rust,
}

impl Seller {
    /// Returns a cluster that is not started. Its program has 2,000 seats.
    pub(super) fn install(self) -> Option<Cluster> {
        let source = match self {
            Self::Python(source) => source,
            Self::Frames => FRAMES_CINEMA,
            Self::Rust => return Some(Cluster::new()).inspect(|it| self.set_seats(it, 2_000)),
        };
        let (cluster, file) = cinema()?;
        fs::copy(format!("{EXAMPLES}/sqlite.py"), cluster.path("sqlite.py")).unwrap();
        fs::write(file, source).unwrap();
        self.set_seats(&cluster, 2_000);
        Some(cluster)
    }

    pub(super) fn set_seats(self, cluster: &Cluster, seats: u32) {
        match self {
            Self::Python(_) | Self::Frames => set_rules(cluster, seats, ""),
            Self::Rust => build_bank(&cluster.path("bank"), seats, ""),
        }
    }

    /// Starts `cluster` with the files of `files`. Returns what `dev` says.
    pub(super) fn start(self, cluster: &Cluster, files: &Cluster, flags: &[&str]) -> String {
        let (cinema, bank) = (files.path("cinema.py"), files.path("bank"));
        let program: &[&str] = match self {
            Self::Python(_) => &["--", "python3", &cinema],
            Self::Frames => &["--state-machine-flags=--frames", "--", "python3", "-B", &cinema],
            Self::Rust => &["--executable", &bank],
        };
        cluster.start(&[flags, program].concat())
    }

    pub(super) fn that_sold(self, seats: usize, flags: &[&str]) -> Option<Cluster> {
        let cluster = self.install()?;
        self.start(&cluster, &cluster, flags);
        sell(&cluster, seats);
        Some(cluster)
    }
}

#[tokio::main(flavor = "current_thread")]
pub(super) async fn sell(cluster: &Cluster, seats: usize) {
    let endpoints = [1, 2, 3].map(|node| cluster.endpoint(node)).into();
    let client = Client::new(Options { timeout: PATIENCE, ..Options::new(endpoints) });
    let mut sales = JoinSet::new();
    for _ in 0..seats {
        if sales.len() == 50 {
            sales.join_next().await.unwrap().unwrap();
        }
        let client = client.clone();
        sales.spawn(async move { client.submit("sell".into()).await.unwrap() });
    }
    sales.join_all().await;
}
