//! Brings a release into the cluster, watches its functions, and goes back if that is safe.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use protocol::machine::versions::Version;
use protocol::tables::functions::Functions;
use serde::{Deserialize, Serialize};

use super::hosts::{self, Host, each};
use super::messages::Request;
use super::setup::UNWATCHED;
use super::verdict::{Moments, Verdict};
use super::{Deployment, say};
use crate::os::waiting::pause;
use crate::upgrade::OnDifference;
use crate::upgrade::deployed::{Strictness, Tried};

const INTERVAL: Duration = Duration::from_millis(500);
const NUMBERS_LIMIT: Duration = Duration::from_secs(10);

const ACCEPT: &str =
    "If the trouble is over, `outrigger deploy --force` forgets it, and watches anew.";

/// A version, and the release that has it.
type Deployed = (Version, String);

/// The cluster before a change. The hosts keep this until a watch has ended well, so that a second run watches, too.
#[derive(Serialize, Deserialize)]
pub(super) struct Before {
    /// The release that is being deployed.
    release: String,
    old: Option<Deployed>,
    numbers: Functions,
}

/// The numbers of each host that has told them.
type Numbers = BTreeMap<String, Functions>;

fn sum(numbers: &Numbers) -> Functions {
    let mut all = numbers.values().cloned();
    let mut sum = all.next().unwrap_or_default();
    all.for_each(|it| sum.merge(it));
    sum
}

fn all_calls(numbers: &Functions) -> u64 {
    numbers.functions.iter().map(|function| function.counts.calls).sum()
}

impl Deployment<'_> {
    fn running(&mut self) -> impl Iterator<Item = &mut Host> {
        self.hosts.iter_mut().filter(|it| it.has_cluster() && it.facts.node.is_some())
    }

    /// It is empty for a program without tables. The error says why no node has told its numbers.
    fn numbers(&mut self) -> Result<Numbers> {
        let since = Instant::now();
        loop {
            let ask = |host: &mut Host| {
                Ok((host.name.clone(), host.ask::<Option<Functions>>(&Request::Functions)))
            };
            let (mut told, mut failure) = (Numbers::new(), None);
            for (host, answer) in each(self.running(), ask)? {
                match answer {
                    Ok(numbers) => told.extend(numbers.map(|it| (host, it))),
                    Err(error) => failure = Some(error),
                }
            }
            match failure.filter(|_| told.is_empty()) {
                None => return Ok(told),
                Some(error) if since.elapsed() > NUMBERS_LIMIT => return Err(error),
                Some(_busy) => pause(INTERVAL),
            }
        }
    }

    /// Returns what an earlier run with this release has left unwatched.
    pub(super) fn unwatched(&self) -> Option<Before> {
        let mut notes =
            self.hosts.iter().filter_map(|it| serde_json::from_str(it.facts.file(UNWATCHED)).ok());
        notes.find(|it: &Before| it.release == *self.project.release.name())
    }

    /// Call it before the first restart or switch.
    pub(super) fn note_before(&mut self) -> Result<Before> {
        let before = self.unwatched().filter(|_| !self.given.force).unwrap_or_else(|| {
            // A cluster that tells nothing has no function that works.
            let mut numbers =
                Functions { failures: Vec::new(), ..sum(&self.numbers().unwrap_or_default()) };
            for function in &mut numbers.functions {
                (function.minutes, function.slow) = (Vec::new(), None);
            }
            let old = hosts::newest(&self.hosts).and_then(|it| it.version.zip(it.release.clone()));
            Before { release: self.project.release.name().clone(), old, numbers }
        });
        self.note(Some(serde_json::to_string(&before)?))?;
        Ok(before)
    }

    fn note(&mut self, text: Option<String>) -> Result<()> {
        let request = Request::NoteUnwatched(text);
        each(self.hosts.iter_mut().filter(|it| it.has_cluster() && !it.leaves), |it| {
            it.tell(&request)
        })
        .map(drop)
    }

    pub(super) fn switch_and_watch(&mut self, mut before: Before) -> Result<()> {
        let had_web = self.hosts.iter().any(Host::has_working_web);
        if self.has_other_release() {
            let present =
                hosts::newest(&self.hosts).and_then(|it| it.version.zip(it.release.clone()));
            // The nodes have not answered before their restart.
            if before.old.is_none() {
                before.old.clone_from(&present);
                self.note(Some(serde_json::to_string(&before)?))?;
            }
            self.switch(present.as_ref())?;
        }

        let old = before.old.filter(|(_, release)| *release != before.release);
        let of_web = self.replace_web()?;
        self.act_on(&of_web, old.clone())?;
        self.watch(&before.numbers, old, had_web)?;
        self.note(None)
    }

    fn switch(&mut self, old: Option<&Deployed>) -> Result<()> {
        let strictness = Strictness {
            is_forced: self.given.force,
            on_difference: OnDifference::of_operator(self.given.accept_differences),
            limit: self.given.trial_time,
        };
        let release = self.project.release.name().clone();
        let rank =
            |it: &&mut Host| (it.facts.node.as_ref().is_some_and(|it| it.works), !it.leads());
        let tries_web = self.project.release.web.is_some() && !self.given.force;
        // A host that leaves gets no web server.
        let host = self
            .running()
            .max_by_key(|it| (!(tries_web && it.leaves), rank(it)))
            .context("no node answers")?;
        say(&format!("Trying the release {release} on {}", host.name));
        if tries_web && !host.leaves {
            host.tell(&Request::TryWeb { release: release.clone() })?;
        }

        let tried = host.ask(&Request::Try { release: release.clone(), strictness });
        let switched = tried.and_then(Tried::confirm).and_then(|new| {
            self.note_commit(Some(new));
            self.hold_web()?;
            self.offer(&(new, release))?;
            say(&format!("The cluster runs version {new}"));
            Ok(())
        });
        switched.inspect_err(|_| self.withdraw(old))
    }

    fn offer(&mut self, (version, release): &Deployed) -> Result<()> {
        // The first round lets each host refuse. The second waits for a voter that is down.
        for waits in [false, true] {
            let request = Request::Switch { release: release.clone(), version: *version, waits };
            if each(self.running(), |it| it.ask(&request))?.contains(&true) {
                break;
            }
        }
        Ok(())
    }

    /// Gives the hosts their old release again, if the cluster runs that. Otherwise they would go on offering the new one.
    fn withdraw(&mut self, old: Option<&Deployed>) {
        drop(each(self.running(), Host::look));
        let present = hosts::newest(&self.hosts).and_then(|it| it.version);
        if let Some(old) = old.filter(|(version, _)| present == Some(*version))
            && let Err(error) = self.offer(old)
        {
            say(&format!(
                "warning: a host still has the new release. The next deployment corrects that. {error}"
            ));
        }
    }

    /// `old`: the version before, if there was a switch. `had_web`: whether a web server has worked with that.
    fn watch(&mut self, before: &Functions, old: Option<Deployed>, had_web: bool) -> Result<()> {
        let limit = self.project.settings.watch()?;
        if limit.is_zero() {
            return Ok(());
        }
        each(self.running(), |it| it.tell(&Request::Await))?;
        let start = self.numbers()?;
        if start.is_empty() {
            say("No function is watched, because the program has no tables");
            return Ok(());
        }

        say(&format!("Watching the functions for {}", humantime::format_duration(limit)));
        let web_ends = self.web_ends()?;
        let mut verdict = self.wait_for_verdict(before, start, limit, old.is_some())?;
        // To wait for a web server must not delay the way back.
        if !verdict.must_go_back {
            let of_web = self.web_verdict(&web_ends)?;
            verdict.must_go_back = had_web && of_web.must_go_back;
            verdict.failing.extend(of_web.failing);
        }
        verdict.notes.iter().for_each(|note| say(note));
        self.act_on(&verdict, old)
    }

    /// Ends before the `limit` only to go back.
    fn wait_for_verdict(
        &mut self,
        before: &Functions,
        mut start: Numbers,
        limit: Duration,
        can_go_back: bool,
    ) -> Result<Verdict> {
        let since = Instant::now();
        let mut now = start.clone();
        loop {
            pause(INTERVAL);
            let told = self.numbers()?;
            let is_over = since.elapsed() >= limit;

            // A host that is silent keeps its numbers, and one that has restarted counts from zero.
            for (host, numbers) in told {
                let first = start.entry(host.clone()).or_insert_with(|| numbers.clone());
                if all_calls(&numbers) < all_calls(first) {
                    *first = Functions::default();
                }
                now.insert(host, numbers);
            }

            let verdict = Verdict::of(Moments { before, start: &sum(&start), now: &sum(&now) });
            if is_over || can_go_back && verdict.must_go_back {
                return Ok(verdict);
            }
        }
    }

    /// Fails if a function or a web server has begun to fail. The error says which version runs, and what the user can do.
    fn act_on(&mut self, verdict: &Verdict, old: Option<Deployed>) -> Result<()> {
        let Some(first) = verdict.failing.first() else { return Ok(()) };
        let lines: Vec<_> = verdict.failing.iter().map(|failing| &*failing.sentence).collect();
        let lines = lines.join("\n");
        let remote = self.given.remote_flag();
        let pause =
            first.pausable.as_ref().map(|name| format!("\n  outrigger pause {name} {remote}"));
        let pause = pause.unwrap_or_default();

        let Some(old) = old else {
            bail!(
                "{lines}\nThe code is the same as before, so look at the secrets and the settings, and deploy again. {ACCEPT}{pause}"
            );
        };

        let mut refusal = String::new();
        if verdict.must_go_back {
            // The cluster refuses if a migration has run.
            let (version, _release) = &old;
            let back = ["rollback", "--to", &version.to_string()].map(str::to_owned);
            let host = self.running().next().context("no node answers")?;
            match host.ask::<String>(&Request::Run(back.into())) {
                Ok(_) => {
                    self.withdraw(Some(&old));
                    drop(self.note(None));
                    bail!(
                        "{lines}\nThe cluster has gone back to version {version}, with its libraries. What the new version has written stays."
                    );
                }
                Err(error) => refusal = format!("\nIt has not gone back by itself. {error}"),
            }
        }

        Err(anyhow!(
            "{lines}{refusal}\nThe cluster runs the new version. {ACCEPT} If it does harm:{pause}\n  outrigger rollback {remote}"
        ))
    }
}
