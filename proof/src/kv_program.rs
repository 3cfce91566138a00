//! The key-value state machine as a program that speaks the machine protocol. See
//! `docs/own-state/protocol.md`.

mod engine;
mod package;
mod plans;
mod receipts;

use std::io::Read as _;
use std::sync::mpsc::{self, Sender};

use anyhow::Context as _;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use protocol::kv::command::{Command, decode_value};
use protocol::machine::agenda::Event;
use protocol::machine::entries::{Entry, EntryHeader, EntryKind};
use protocol::machine::{CommandResult, LogId};
use serde::Deserialize as _;
use serde_json::{Value, json};
use state_machine::kv::{Engine, Kv};
use state_machine::machine::Machine as _;

use self::engine::WithPlans;
pub use self::package::{PACKAGE_REFUSAL, Package};
pub use self::plans::{KEY, Plans, Timer};
pub use self::receipts::Receipts;

/// The longest line that a program can read, so that large states fit.
const MAX_LINE_BYTES: usize = 16 << 20;

/// Returns whether a program with this rule refuses the command of this entry.
pub fn refuses(rule: u64, index: u64) -> bool {
    index % 8 == rule
}

/// Answers requests, without any input or output of its own.
#[derive(Debug)]
pub struct KvProgram<E> {
    kv: Kv<WithPlans<E>>,
    /// For the next write of the store.
    changed_plans: Sender<Vec<u8>>,
    is_durable: bool,
    is_compared: bool,
    rule: Option<u64>,
    package: Option<Package>,
    plans_every: Option<u64>,
}

impl<E: Engine> KvProgram<E> {
    /// Takes an opened engine. A durable program continues after a restart.
    pub fn new(engine: E, is_durable: bool) -> Self {
        let (changed_plans, received) = mpsc::channel();
        let kv = Kv::new(WithPlans(engine, received));
        let (rule, package, plans_every) = (None, None, None);
        Self { kv, changed_plans, is_durable, is_compared: false, rule, package, plans_every }
    }

    /// Gives the program [timers and effects](Plans). One command in `every` can add some.
    #[must_use]
    pub fn with_plans(self, every: Option<u64>) -> Self {
        Self { plans_every: every, ..self }
    }

    /// Lets the copies be compared by the bytes of their snapshots.
    #[must_use]
    pub fn with_comparisons(self) -> Self {
        Self { is_compared: true, ..self }
    }

    /// Gives the program a rule of its own, from 0 to 7. See [`refuses`].
    #[must_use]
    pub fn with_rule(self, rule: Option<u64>) -> Self {
        Self { rule, ..self }
    }

    /// Gives the program a package, which it reports as its surroundings.
    #[must_use]
    pub fn with_package(self, package: Option<Package>) -> Self {
        Self { package, ..self }
    }

    /// Returns the index of the last applied entry.
    pub fn applied(&self) -> u64 {
        self.kv.applied().index
    }

    /// Answers a request. Both are JSON lines, the answer without its end.
    pub fn answer(&mut self, line: &[u8]) -> String {
        self.answer_with(line, |_| anyhow::bail!("this program performs no effects"))
    }

    /// The same, with a function that answers `perform`.
    pub fn answer_with(
        &mut self,
        line: &[u8],
        perform: impl FnOnce(&Value) -> anyhow::Result<Value>,
    ) -> String {
        let request: Value = serde_json::from_slice(line).unwrap_or_default();
        let answer =
            if request["op"] == "perform" { perform(&request) } else { self.handle(&request) };
        let mut answer = answer.unwrap_or_else(|error| json!({"error": format!("{error:#}")}));
        answer["id"] = request["id"].clone();
        answer.to_string()
    }

    fn handle(&mut self, request: &Value) -> anyhow::Result<Value> {
        let op = request["op"].as_str().context("no \"op\"")?;
        let mut answer = match op {
            "hello" if self.is_durable => {
                let LogId { index, term } = self.kv.applied();
                let applied = json!({"index": index, "term": term});
                json!({"max_line_bytes": MAX_LINE_BYTES, "applied": applied})
            }
            "hello" => json!({"max_line_bytes": MAX_LINE_BYTES}),
            "apply" => json!({"results": self.apply(request)?}),
            "query" => json!({"result": to_json(&self.kv.query(&to_bytes(&request["query"])?)?)}),
            "snapshot" => {
                let mut state = Vec::new();
                self.kv.snapshot()?.read_to_end(&mut state)?;
                json!({"state": BASE64_STANDARD.encode(state)})
            }
            "restore" => {
                let state = request["state"].as_str().context("no \"state\"")?;
                self.kv.begin_restore()?;
                self.kv.write_restore(&BASE64_STANDARD.decode(state)?)?;
                self.kv.finish_restore(to_position(&request["applied"])?)?;
                json!({})
            }
            "sync" => {
                self.kv.sync()?;
                json!({})
            }
            "effects" => {
                let (from, limit) = (&request["from"], &request["limit"]);
                json!({"result": self.plans()?.list(<_>::deserialize(from)?, <_>::deserialize(limit)?)})
            }
            _ => json!({}),
        };
        if self.is_compared && op == "hello" {
            answer["compare"] = "bytes".into();
        }
        if let Some(package) = self.package.filter(|_| op == "hello") {
            answer["surroundings"] = json!({"package": format!("{package:?}")});
        }
        if self.plans_every.is_some() && ["hello", "restore", "apply"].contains(&op) {
            self.plans()?.describe(&mut answer);
        }
        Ok(answer)
    }

    fn plans(&self) -> anyhow::Result<Plans> {
        let get = Command::Get { key: KEY.into() }.encode()?;
        let CommandResult::Done(answer) = self.kv.query(&get)? else { anyhow::bail!("no plans") };
        Plans::decode(decode_value(&answer)?.as_deref())
    }

    fn refuses(&self, index: u64) -> bool {
        self.rule.is_some_and(|rule| refuses(rule, index))
    }

    fn follow_plans(&self, entries: &[Value]) -> anyhow::Result<()> {
        let Some(every) = self.plans_every.filter(|_| !entries.is_empty()) else { return Ok(()) };
        let mut plans = self.plans()?;
        for entry in entries {
            let (index, event) = (u64::deserialize(&entry["index"])?, &entry["event"]);
            let time_ms = u64::deserialize(&entry["time_ms"])?;
            plans.begin_entry(
                index,
                time_ms,
                &Option::<Event>::deserialize(event)?.unwrap_or_default(),
            );
            if event.is_null() && !self.refuses(index) && index.is_multiple_of(every) {
                plans.plan(index / every);
            }
        }
        Ok(self.changed_plans.send(postcard::to_vec(&plans)?)?)
    }

    fn apply(&mut self, request: &Value) -> anyhow::Result<Vec<Value>> {
        let (applied, upto) = (self.kv.applied().index, to_position(&request["upto"])?);
        let place = |index: u64| usize::try_from(index.checked_sub(applied)?).ok();
        let new = place(upto.index).context("\"upto\" is already applied")?;
        // The log has entries without a command, which are not sent.
        let header = EntryHeader {
            kind: EntryKind::Skip,
            term: upto.term,
            time_ms: 0,
            session: 0,
            sequence: 0,
        };
        let mut entries = vec![Entry { header, command: Bytes::new() }; new];
        let sent = request["entries"].as_array().context("no \"entries\"")?;
        let mut replaced = Vec::new();
        for sent in sent.iter().filter(|sent| sent["event"].is_null()) {
            let index = sent["index"].as_u64().context("no \"index\"")?;
            let entry = place(index).and_then(|place| entries.get_mut(place.checked_sub(1)?));
            let entry = entry.context("an entry is already applied, or after \"upto\"")?;
            (entry.header.kind, entry.command) = (EntryKind::Command, to_bytes(&sent["command"])?);
            if self.refuses(index) {
                // The store refuses an empty command.
                entry.command.clear();
            } else if let Some(command) = self.package.and_then(|it| it.replacement(index)) {
                entry.command = command.encode()?;
                replaced.extend(place(index - 1));
            }
        }
        self.follow_plans(sent)?;
        let mut results = self.kv.apply(&entries)?;
        for place in replaced {
            results[place] = CommandResult::Refused(PACKAGE_REFUSAL.into());
        }
        let commands = entries.iter().zip(&results);
        let commands = commands.filter(|(entry, _)| entry.header.kind == EntryKind::Command);
        Ok(commands.map(|(_, result)| to_json(result)).collect())
    }
}

fn to_position(json: &Value) -> anyhow::Result<LogId> {
    let (term, index) = (json["term"].as_u64(), json["index"].as_u64());
    Ok(LogId { term: term.context("no \"term\"")?, index: index.context("no \"index\"")? })
}

fn to_bytes(json: &Value) -> anyhow::Result<Bytes> {
    if let Some(text) = json.as_str() {
        return Ok(Bytes::copy_from_slice(text.as_bytes()));
    }
    let base64 = json["base64"].as_str().context("neither text nor \"base64\"")?;
    Ok(BASE64_STANDARD.decode(base64)?.into())
}

fn to_json(result: &CommandResult) -> Value {
    match result {
        CommandResult::Done(bytes) => match str::from_utf8(bytes) {
            Ok(text) => text.into(),
            Err(_) => json!({"base64": BASE64_STANDARD.encode(bytes)}),
        },
        CommandResult::Refused(reason) => json!({"refused": String::from_utf8_lossy(reason)}),
        CommandResult::Skipped => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use state_machine::kv::MemoryEngine;

    use super::*;

    fn answer(program: &mut KvProgram<MemoryEngine>, request: &Value) -> Value {
        serde_json::from_str(&program.answer(request.to_string().as_bytes())).unwrap()
    }

    #[test]
    fn state_and_position_survive_a_snapshot() {
        let increment = Command::Incr { key: "k".into(), by: 2 };
        let command = to_json(&CommandResult::Done(increment.encode().unwrap()));
        let apply = |index: u64| {
            let upto = json!({"index": index + 1, "term": 1});
            let entries = [json!({"index": index, "time_ms": 0, "command": command})];
            json!({"id": index, "op": "apply", "entries": entries, "upto": upto})
        };
        let mut first = KvProgram::new(MemoryEngine::new(), false);
        assert_eq!(answer(&mut first, &apply(3)), json!({"id": 3, "results": ["2"]}));
        let state = answer(&mut first, &json!({"id": 4, "op": "snapshot"}))["state"].take();

        let mut second = KvProgram::new(MemoryEngine::new(), false);
        let applied = json!({"index": 4, "term": 1});
        let restore = json!({"id": 1, "op": "restore", "state": state, "applied": applied});
        assert_eq!(answer(&mut second, &restore), json!({"id": 1}));
        assert_eq!(answer(&mut second, &apply(5)), json!({"id": 5, "results": ["4"]}));
        assert!(answer(&mut second, &apply(5))["error"].is_string(), "applied already");
    }
}
