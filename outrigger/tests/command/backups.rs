//! `save` over the network, on a schedule, and with a trial.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};

use crate::harness::cluster::Cluster;
use crate::harness::command::{
    expect_outputs, fail, is_alive, is_installed, outrigger, pids, succeed,
};
use crate::harness::ports::RAFT;
use crate::harness::wait::wait_until;

#[test]
fn slow_backups_with_a_token_are_tried_and_pruned_and_missed_when_they_stay_away() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    cluster.client(&["put", "color", "blue"]);
    let (directory, endpoint) = (cluster.path("backups"), cluster.address(1, RAFT));
    let token = |role| cluster.control(&["token", role]).trim().to_owned();
    let remote = ["save", &cluster.path("one"), "--endpoints", &endpoint, "--token"];
    fail(&[&remote[..], &[&token("write")]].concat(), "admin");
    assert!(cluster.client(&["status"]).contains("none is known to work"));

    fs::create_dir(&directory).unwrap();
    fs::write(format!("{directory}/mine.backup"), "").unwrap();
    let words =
        ["save", &directory, "--every=1s", "--keep=2", "--name=far", "--endpoints", &endpoint];
    for more in [&[][..], &["--archive"]] {
        let short = [
            "save",
            &directory,
            "--every=2h",
            "--endpoints",
            &endpoint,
            "--token",
            &token("admin"),
        ];
        fail(&[&short[..], more].concat(), "--ttl-s");
    }
    let lasting = cluster.control(&["token", "admin", "--ttl-s=100000"]);
    let mut schedule = outrigger();
    schedule.args(words).env("OUTRIGGER_TOKEN", lasting.trim());
    let mut schedule = schedule.stdout(Stdio::piped()).spawn().unwrap();
    let lines: Vec<_> = BufReader::new(schedule.stdout.take().unwrap()).lines().take(4).collect();
    schedule.kill().unwrap();
    schedule.wait().unwrap();
    let names: Vec<_> =
        lines.iter().flatten().filter_map(|it| it.split([' ', ':']).nth(3)).collect();
    let exists = |name| fs::exists(format!("{directory}/{name}")).unwrap();
    assert_eq!([names[0], names[3], "mine.backup"].map(exists), [false, true, true], "{lines:?}");

    cluster.control(&["kill", "1"]);
    cluster.control(&["start", "1"]);
    wait_until("they are missed", || cluster.client(&["status"]).contains("backups are overdue"));
    assert!(cluster.client(&["status", "--all"]).contains("Last good backup: "));
    expect_outputs(
        cluster.root(),
        &[
            ("outrigger save --data data --trial --pipe 'exit 3 | cat'", "exit status: 3"),
            ("outrigger --data data status", "the last backup failed: cannot save to a command"),
            ("outrigger save --data data --every 0 --pipe 'cat > $BACKUP_NAME'", "Saved and tried"),
            ("outrigger raft snapshot inspect outrigger-*.backup && echo whole", "whole"),
            ("outrigger --data data status", "far: backups are overdue"),
            ("outrigger save --data data --forget near", "no node knows a schedule 'near'"),
            ("outrigger save --data data --forget far", "have forgotten"),
            (
                "outrigger save --data data --trial --pipe 'cat > /dev/null'",
                "passed its restore test",
            ),
            ("outrigger --data data status | grep -c warning", "0"),
            ("outrigger save --data data --every 1h -", "use --pipe"),
            ("outrigger save --every 1h backups", "needs --data DIR or --endpoints"),
        ],
    );
    let restored =
        Cluster::started(&["--nodes", "1", "--load", &format!("{directory}/{}", names[3])]);
    assert!(restored.client(&["get", "color"]).contains("blue"));
    let own = restored.path("backups");
    fs::create_dir(&own).unwrap();
    let foreign = format!("{own}/outrigger-2020-01-01T000000Z.backup");
    fs::rename(format!("{directory}/{}", names[3]), &foreign).unwrap();
    restored.control(&["save", &own, "--every", "0", "--keep", "1"]);
    assert!(fs::exists(foreign).unwrap(), "a loaded cluster keeps the backups of its source");
}

#[test]
fn slow_trial_finds_the_program_from_another_directory() {
    if !is_installed("python3") {
        return;
    }
    let cluster = Cluster::new();
    let counter = "../examples/python/counter.py";
    cluster.start(&["--nodes", "1", "--", "python3", counter]);
    expect_outputs(
        cluster.root(),
        &[("outrigger save --data data --trial good", "passed its restore test")],
    );
}

#[test]
fn slow_backup_that_the_program_cannot_load_does_not_count() {
    if !is_installed("python3") {
        return;
    }
    let counter = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/python/counter.py");
    let cluster = Cluster::started(&["--nodes", "1", "--", "python3", counter]);
    let (good, bad, data) = (cluster.path("good"), cluster.path("bad"), cluster.data());
    assert!(
        succeed(&["save", &good, "--trial", "--data", &data]).contains("passed its restore test")
    );
    let broken = ["save", &bad, "--trial", "--data", &data, "--", "python3", "-c", "1 / 0"];
    fail(&broken, "ZeroDivisionError");
    assert!(!fs::exists(&bad).unwrap() && fs::exists(bad + ".untried").unwrap());
    let status = cluster.client(&["status"]);
    assert!(
        status.contains(&format!("saved to {good}")) && status.contains("fails its restore test")
    );
}

#[test]
fn upload_counts_only_if_it_has_read_everything_and_ended() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let hangs = "cat > /dev/null; setsid sleep 300 & echo $! > daemon; wait";
    let slow =
        "for n in $(seq 12); do dd bs=1 count=1 status=none; sleep 0.25; done > slow; cat >> slow";
    let late = "{ sleep 0.3; cat > late; } <&0 &";
    expect_outputs(
        cluster.root(),
        &[
            (&format!("outrigger save --data data --pipe-timeout 2s --pipe '{hangs}'"), "for 2s"),
            ("kill -0 $(cat daemon) || echo gone", "gone"),
            ("outrigger save --data data --pipe true", "has not read the whole backup"),
            ("outrigger save --data data --pipe 'cat > /dev/null; setsid -f sleep 300'", "Saved"),
            (&format!("outrigger save --data data --pipe '{late}'"), "Saved"),
            ("outrigger raft snapshot inspect late && echo whole", "whole"),
            (&format!("outrigger save --data data --pipe-timeout 2s --pipe '{slow}'"), "Saved"),
            ("outrigger save --data data --pipe-timeout 0s --pipe cat", "1s or more"),
        ],
    );
}

/// Found from outside: the rows of production stayed in `TMPDIR`.
#[test]
fn killed_load_of_dev_leaves_no_temporary_data() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let (temporary, backup) = (cluster.path("tmp"), cluster.path("backup"));
    fs::create_dir(&temporary).unwrap();
    cluster.control(&["save", &backup]);
    cluster.control(&["stop"]);
    // This bucket never answers, so `dev` stays in its load.
    let bucket = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", bucket.local_addr().unwrap());
    let variables = [
        ("AWS_ENDPOINT_URL", &*endpoint),
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("TMPDIR", &temporary),
    ];
    let port_base = cluster.port_base();
    let load = |source: &str| {
        let mut dev = outrigger();
        dev.args(["dev", "--detach", "--nodes=1", "--port-base", &port_base, "--load", source]);
        dev.envs(variables).spawn().unwrap()
    };
    let directory = || fs::read_dir(&temporary).unwrap().flatten().next().map(|it| it.path());

    let mut dev = load("s3://backups/shop");
    bucket.set_nonblocking(true).unwrap();
    let mut request = None;
    wait_until("the load begins", || {
        request = bucket.accept().ok();
        request.is_some()
    });
    assert!(fs::metadata(directory().unwrap()).unwrap().mode().trailing_zeros() >= 6);
    dev.kill().unwrap();
    dev.wait().unwrap();
    wait_until("the directory of the killed command is gone", || directory().is_none());

    assert!(load(&backup).wait().unwrap().success());
    let supervisor = pids(&succeed(&["ps", "--data", directory().unwrap().to_str().unwrap()]))[0];
    kill_process(Pid::from_raw(supervisor.try_into().unwrap()).unwrap(), Signal::KILL).unwrap();
    wait_until("the directory of the killed supervisor is gone", || directory().is_none());
}

#[test]
fn killed_command_leaves_no_process_and_no_temporary_file() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let (temporary, data, file) = (cluster.path("tmp"), cluster.data(), cluster.path("pid"));
    fs::create_dir(&temporary).unwrap();
    let upload = format!("setsid sleep 300 & echo $! > {file}; wait");
    let program = format!("echo $$ > {file}; cat > /dev/null");
    for (words, signal) in [
        (&["save", "--data", &data, "--trial", "--name=cron", "--pipe", &upload][..], Signal::TERM),
        (
            &["save", "--data", &data, "--trial", "--pipe", "cat", "--", "sh", "-c", &program],
            Signal::KILL,
        ),
        (&["check", "--commands", "Cargo.toml", "--", "sh", "-c", &program], Signal::TERM),
    ] {
        fs::write(&file, "").unwrap();
        let started = || fs::read_to_string(&file).unwrap().trim().parse().ok();
        let mut command = outrigger().args(words).env("TMPDIR", &temporary).spawn().unwrap();
        wait_until("it has started a process", || started().is_some());
        assert_ne!(fs::read_dir(&temporary).unwrap().count(), 0, "{words:?}");
        for item in fs::read_dir(&temporary).unwrap().flatten() {
            assert!(
                item.metadata().is_ok_and(|it| it.mode().trailing_zeros() >= 6),
                "others can read {item:?}"
            );
        }
        kill_process(Pid::from_child(&command), signal).unwrap();
        command.wait().unwrap();
        wait_until("that process ends", || started().is_some_and(|pid| !is_alive(pid)));
        wait_until("the files are gone", || fs::read_dir(&temporary).unwrap().count() == 0);
    }
    cluster.control(&["save", "--trial", &cluster.path("other")]);
    cluster.refuses(&["status", "--check"], "cron: the last backup failed: `save` was stopped");
}
