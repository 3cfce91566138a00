//! The commands of the key-value store. Their arguments and output follow from [`VERBS`].

use std::ffi::OsString;
use std::time::Duration;

use bytes::Bytes;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Args, FromArgMatches, Subcommand, value_parser};
use protocol::kv::command::{Command, MAX_VALUE_BYTES, decode_cas_result, decode_value};
use protocol::kv::json::with_bytes;
use protocol::kv::list::decode_list;
use protocol::kv::table::{Reply, Slot, VERBS, Verb};
use serde_json::json;

use super::common::{Common, duration};
use super::error::CliError;
use super::input::{joined, key_of, read_input};
use super::output::Report;
use super::quoting::quoted;
use super::read::read;
use crate::kv::encode;
use crate::{Answer, CasResult, Client, Error, List, MAX_LIST_PAIRS, Range, Receipt};

/// A command as the user typed it.
#[derive(Debug)]
pub(crate) struct KvCommand {
    pub(crate) command: Command,
    /// The words of EXPECTED and VALUE.
    pub(crate) words: Vec<OsString>,
    /// Only for PUT.
    pub(crate) ttl: Option<Duration>,
    /// Only for LIST: the user wants one page.
    has_limit: bool,
}

#[derive(Args)]
struct RangeArguments {
    /// All keys if empty
    #[arg(default_value = "")]
    prefix: OsString,
    /// Print only one page of up to N keys, 1 to 10000; a page also ends at 1 MiB. The output says if
    /// there are more [default: all keys]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=i64::from(MAX_LIST_PAIRS)))]
    limit: Option<u32>,
    /// Print only keys after this one; use the last key of the previous answer
    #[arg(long, value_name = "KEY", default_value = "", hide_default_value = true)]
    after: OsString,
    /// Do not print values
    #[arg(long)]
    keys_only: bool,
}

/// Returns the arguments and the help of a verb, if the command line has it.
fn definition(verb: &Verb) -> Option<clap::Command> {
    let (name, aliases) = verb.cli.split_first()?;
    let mut command = clap::Command::new(name).aliases(aliases).about(verb.help);
    if let Some((summary, _)) = verb.help.split_once('\n') {
        command = command.about(summary).long_about(verb.help);
    }
    let word = |id, shown| Arg::new(id).value_name(shown).value_parser(value_parser!(OsString));
    let words = |id, shown| {
        let words = word(id, shown).required(true).action(ArgAction::Append).num_args(1..);
        words.trailing_var_arg(true).allow_hyphen_values(true)
    };
    let Ok(_blank) = verb.command::<!>(|slot| {
        let so_far = std::mem::take(&mut command);
        command = match slot {
            Slot::Key(_) => so_far.arg(word("key", "KEY").required(true).help("1 to 4096 bytes")),
            // One argument for both values, because EXPECTED may look like an option.
            Slot::Expected(_) => so_far
                .arg(words("values", "VALUES").help(
                    "EXPECTED: one word, in quotes if it contains spaces; or --absent, if KEY must \
                     not exist. VALUE: all other words, joined by single spaces. Both together: up \
                     to 1.5 MiB",
                ))
                .override_usage(format!(
                    "{name} [OPTIONS] <KEY> <EXPECTED> <VALUE>...\n       \
                     {name} [OPTIONS] <KEY> --absent <VALUE>..."
                )),
            Slot::Value(_) if so_far.get_arguments().any(Arg::is_trailing_var_arg_set) => so_far,
            Slot::Value(_) => so_far.arg(words("value", "VALUE").help(format!(
                "Words, joined by single spaces{}",
                match *name {
                    "put" => ", up to 1.5 MiB in all. A single - reads standard input",
                    "append" => "; up to 1.5 MiB together with the current value",
                    _ => ", up to 1.5 MiB in all",
                }
            ))),
            Slot::By(_) => {
                let by = word("by", "BY").value_parser(value_parser!(i64)).default_value("1");
                so_far.arg(by.allow_negative_numbers(true).help("An integer"))
            }
            Slot::Range(_) => RangeArguments::augment_args(so_far),
            Slot::Index(_) | Slot::Operations(_) | _ => unreachable!("no argument for {slot:?}"),
        };
        Ok(())
    });
    let ttl = Arg::new("ttl").long("ttl").value_name("TIME").value_parser(duration);
    let ttl =
        ttl.help("Delete KEY after this time, such as 30s or 2h, unless it is set again before");
    Some(command.args((*name == "put").then_some(ttl)))
}

impl Subcommand for KvCommand {
    fn augment_subcommands(command: clap::Command) -> clap::Command {
        command.subcommands(VERBS.iter().filter_map(definition))
    }

    fn augment_subcommands_for_update(command: clap::Command) -> clap::Command {
        Self::augment_subcommands(command)
    }

    fn has_subcommand(name: &str) -> bool {
        VERBS.iter().any(|verb| verb.cli.contains(&name))
    }
}

impl FromArgMatches for KvCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let unknown = || clap::Error::new(ErrorKind::InvalidSubcommand);
        let (name, given) = matches.subcommand().ok_or_else(unknown)?;
        let verb = VERBS.iter().find(|verb| verb.cli.contains(&name)).ok_or_else(unknown)?;
        let all = |id| given.get_many::<OsString>(id).unwrap_or_default().cloned().collect();
        let key_of = |word| {
            let key = key_of(word, given.get_flag("key_hex"));
            key.map_err(|text| clap::Error::raw(ErrorKind::InvalidValue, text))
        };
        let mut words: Vec<OsString> = Vec::new();
        let mut has_limit = false;
        let command = verb.command::<clap::Error>(|slot| {
            match slot {
                Slot::Key(key) => *key = key_of(given.get_one("key").cloned().unwrap_or_default())?,
                Slot::Expected(expected) => {
                    words = all("values");
                    *expected = (words[0] != "--absent").then(|| joined(&words[..1]));
                }
                Slot::Value(value) if words.is_empty() => {
                    words = all("value");
                    *value = joined(&words);
                }
                Slot::Value(value) => *value = joined(&words[1..]),
                Slot::By(by) => *by = given.get_one("by").copied().unwrap_or_default(),
                Slot::Range(range) => {
                    let RangeArguments { prefix, limit, after, keys_only } =
                        RangeArguments::from_arg_matches(given)?;
                    has_limit = limit.is_some();
                    let limit = limit.unwrap_or(MAX_LIST_PAIRS);
                    *range =
                        Range { prefix: key_of(prefix)?, after: key_of(after)?, limit, keys_only };
                }
                Slot::Index(_) | Slot::Operations(_) | _ => return Err(unknown()),
            }
            Ok(())
        })?;
        let ttl = given.try_get_one("ttl").ok().flatten().copied();
        Ok(Self { command, words, ttl, has_limit })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

impl KvCommand {
    /// Sends the command, and reports its answer.
    pub(super) async fn run(self, client: &Client, common: &Common) -> Result<Report, CliError> {
        let Self { command, words, ttl, has_limit } = self;
        let (verb, key) = (command.verb(), command.key());
        let mut json = with_bytes(json!({}), "key", Some(key));
        if verb.is_query {
            let query = encode(&command).map_err(Error::from)?;
            let (Answer { read_index, result }, json) = read(client, common, true, query).await?;
            if let Command::List(range) = &command {
                let page = decode_list(&result)?;
                let list = if has_limit {
                    page
                } else {
                    with_later_pages(client, common, range, page).await?
                };
                return Ok(Report::of_list(&list, json, common.key_hex));
            }
            let json = verb.reply.add_to(with_bytes(json, "key", Some(key)), Some(&result))?;
            Ok(Report::new(text_of(&command, &result, read_index)?, json))
        } else if let Command::Put { value, .. } = &command {
            let is_input = words == ["-"];
            let value = if is_input { read_input(MAX_VALUE_BYTES)? } else { value.clone() };
            let mut text = if is_input {
                json["bytes"] = json!(value.len());
                format!("Success! Set {} to {} bytes", quoted(key), value.len())
            } else {
                json = with_bytes(json, "value", Some(&value));
                format!("Success! Set {} to: {}", quoted(key), quoted(&value))
            };
            let receipt = if let Some(ttl) = ttl {
                text = format!("{text} (for {})", humantime::format_duration(ttl));
                json["ttl_ms"] = json!(ttl.as_millis());
                client.put_with_ttl(key.clone(), value, ttl).await?
            } else {
                client.put(key.clone(), value).await?
            };
            Ok(Report::of_write(&receipt, text, json))
        } else if matches!(command, Command::Cas { .. }) && words.len() < 2 {
            let usage = "CAS KEY EXPECTED VALUE, or CAS KEY --absent VALUE";
            Err(CliError::Usage(format!("the new value is missing: {usage}")))
        } else {
            let receipt = client.submit_kv(&command, |answer| Ok(answer.clone())).await?;
            let (index, answer) = (receipt.index, receipt.result.as_ref());
            if verb.reply == Reply::Swapped {
                require_swap(key.clone(), &receipt)?;
                json["swapped"] = json!(true);
            } else if verb.reply != Reply::Stored {
                let json = verb.reply.add_to(json, answer)?;
                let text = answer.map(|answer| text_of(&command, answer, index)).transpose()?;
                return Ok(Report::of_result(&receipt, |_| text.unwrap_or_default(), json));
            }
            let text = format!("Success! Set {} to: {}", quoted(key), quoted(command.value()));
            Ok(Report::of_write(&receipt, text, with_bytes(json, "value", Some(command.value()))))
        }
    }
}

/// Each page is a read of its own, so the pages together are no single moment.
async fn with_later_pages(
    client: &Client,
    common: &Common,
    range: &Range,
    mut list: List,
) -> Result<List, CliError> {
    while list.more
        && let Some(last) = list.pairs.last()
    {
        let next = Command::List(Range { after: last.key.clone(), ..range.clone() });
        let query = encode(&next).map_err(Error::from)?;
        let (Answer { result, .. }, _) = read(client, common, true, query).await?;

        let page = decode_list(&result)?;
        list.pairs.extend(page.pairs);
        list.more = page.more;
    }
    Ok(list)
}

fn text_of(command: &Command, answer: &Bytes, read_index: u64) -> Result<Bytes, CliError> {
    let key = command.key().clone();
    match (command.verb().reply, &answer[..]) {
        (Reply::Removed, b"1") => Ok(format!("Success! Removed {}", quoted(&key)).into()),
        (Reply::Removed, _) => Ok(format!("There was no {} to remove", quoted(&key)).into()),
        (Reply::Value, _) => decode_value(answer)?.ok_or(CliError::NotFound { key, read_index }),
        _ => Ok(answer.clone()),
    }
}

fn require_swap(key: Bytes, receipt: &Receipt<Bytes>) -> Result<(), CliError> {
    let Receipt { command_id, index, .. } = *receipt;
    match receipt.result.as_ref().map(decode_cas_result).transpose()? {
        Some(CasResult::Done) => Ok(()),
        Some(CasResult::Mismatch { present }) => {
            Err(CliError::Mismatch { key, present, index, command_id })
        }
        None => Err(CliError::ResultNotKept { key, index, command_id }),
    }
}
