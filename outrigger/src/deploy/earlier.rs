//! Notices an outdated file of secrets. The hosts keep a checksum of each value that a deployment has replaced.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use super::env_file::Value;
use super::messages::Facts;
use super::secrets::Secrets;
use super::setup::{self, variables_in};
use super::sum_of;

const MAX_LINES: usize = 10_000;
const OF_BUCKET: &str = "OUTRIGGER_BUCKET_SECRET";

fn line(name: &str, value: &str) -> String {
    format!("{name} {}", sum_of([name, value]))
}

fn line_of_bucket(credentials: &str) -> Option<String> {
    let secret = credentials.lines().find_map(|it| it.strip_prefix("aws_secret_access_key = "))?;
    Some(line(OF_BUCKET, secret))
}

fn present_on(host: &Facts) -> impl Iterator<Item = String> {
    let variables = variables_in(host.file(setup::VARIABLES)).into_iter();
    let lines = variables.filter_map(|(name, value)| match value {
        Value::Text(text) => Some(line(&name, &text)),
        Value::Unset | Value::Inherited => None,
    });
    lines.chain(line_of_bucket(host.file(setup::CREDENTIALS)))
}

/// Refuses a secret that would return to an earlier value, unless that is `meant`. Returns the new text of [the file](setup::EARLIER_SECRETS).
///
/// A value that one host still has is no earlier one, so a deployment that has failed halfway can be undone.
pub(super) fn check(secrets: &Secrets, hosts: &[&Facts], meant: &[String]) -> Result<String> {
    let mut wanted: BTreeSet<_> =
        secrets.variables().map(|(name, value)| line(name, value)).collect();
    wanted.extend(secrets.credentials().ok().and_then(|text| line_of_bucket(&text)));
    let present: BTreeSet<_> = hosts.iter().flat_map(|host| present_on(host)).collect();
    let earlier = || hosts.iter().flat_map(|host| host.file(setup::EARLIER_SECRETS).lines());

    let returning = earlier().filter(|it| wanted.contains(*it) && !present.contains(*it));
    let names: BTreeSet<_> = returning.filter_map(|it| it.split(' ').next()).collect();
    ensure!(
        names.iter().all(|name| meant.iter().any(|it| it == name)),
        "{0} has a value of {1} that a later deployment has replaced, so it is probably an old copy. Get the present file. \
         If you mean to go back to that value, add --earlier-secret {1}",
        secrets.source,
        Vec::from_iter(names).join(",")
    );

    // The newest come first.
    let mut seen = BTreeSet::new();
    let all = present.iter().map(String::as_str).chain(earlier());
    let kept = all.filter(|it| !wanted.contains(*it) && seen.insert(*it)).take(MAX_LINES);
    Ok(kept.flat_map(|it| [it, "\n"]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deploy::settings::Settings;

    #[test]
    fn secret_does_not_return_to_an_earlier_value() {
        let directory = tempfile::tempdir().unwrap();
        let settings = "program = ['node']\nhosts = ['a']";
        let settings = Settings::parse(settings, &directory.path().join("outrigger.toml")).unwrap();
        let deploy = |text: &str, hosts: &[&Facts], is_meant: bool| {
            let meant = Vec::from_iter(is_meant.then(|| "BANK".to_owned()));
            std::fs::write(settings.secrets(), text).unwrap();
            let earlier = check(&Secrets::read(&settings).unwrap(), hosts, &meant)?;
            let files = [(setup::VARIABLES, text.to_owned()), (setup::EARLIER_SECRETS, earlier)];
            let files = files.map(|(path, text)| (path.to_owned(), text)).into();
            anyhow::Ok(Facts { files, ..Facts::default() })
        };

        let first = deploy("BANK=leaked", &[], false).unwrap();
        let second = deploy("BANK=new", &[&first], false).unwrap();
        let third = deploy("BANK=", &[&second], false).unwrap();
        for (text, host) in
            [("BANK=leaked", &second), ("BANK=leaked", &third), ("BANK=new", &third)]
        {
            let error = deploy(text, &[host], false).err().unwrap().to_string();
            assert!(error.contains("a value of BANK") && !error.contains("leaked"), "{error}");
        }
        assert!(!third.file(setup::EARLIER_SECRETS).contains("leaked"));
        assert!(deploy("BANK=leaked", &[&first, &second], false).is_ok());

        let forced = deploy("BANK=leaked", &[&second], true).unwrap();
        assert!(deploy("BANK=leaked", &[&forced], false).is_ok());
    }
}
