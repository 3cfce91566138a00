//! Finds the credentials, the region and the endpoint. Nothing here asks the metadata service of a cloud.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use crate::error::Error;

/// The settings of AWS, in lower case and without `aws_`.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Access(BTreeMap<String, String>);

const CREDENTIALS: [&str; 3] = ["access_key_id", "secret_access_key", "session_token"];
const SHORTEST_SECRET: usize = 6;

impl Access {
    /// With a `file`, only that has the credentials: those in the environment of a node belong to its program.
    /// With its line `variables = ignored`, it alone has all other settings, too.
    pub(crate) fn find(file: Option<&Path>) -> Result<Self, Error> {
        let variables = env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        let mut of_variables = Self::of(variables.filter(|it| it.0.starts_with("AWS_")));
        if let Some(file) = file {
            of_variables.0.retain(|name, _| !CREDENTIALS.contains(&&**name));
            let text =
                fs::read_to_string(file).map_err(|error| Error::File(file.to_owned(), error))?;
            let lacks = || {
                Error::NoCredentials(format!(
                    "in {}. It needs the lines aws_access_key_id = … and aws_secret_access_key = …",
                    file.display()
                ))
            };
            let mut all = Self::parse(&text, "default");
            if all.get("variables") != Some("ignored") {
                all = all.or(of_variables);
            }
            return Some(all).filter(Self::has_credentials).ok_or_else(lacks);
        }
        let (profile, mut all) =
            (of_variables.get("profile").unwrap_or("default").to_owned(), of_variables);
        for (variable, name) in
            [("shared_credentials_file", "credentials"), ("config_file", "config")]
        {
            let usual = || Some(Path::new(&env::var_os("HOME")?).join(".aws").join(name));
            let Some(file) = all.get(variable).map(PathBuf::from).or_else(usual) else { continue };
            match fs::read_to_string(&file) {
                Ok(text) => all = all.or(Self::parse(&text, &profile)),
                Err(error) if error.kind() == io::ErrorKind::NotFound || all.has_credentials() => {}
                Err(error) => return Err(Error::File(file, error)),
            }
        }
        let lacks = || {
            Error::NoCredentials(format!(
                "in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or in the profile {profile} of ~/.aws/credentials. The role of a machine is never used"
            ))
        };
        Some(all).filter(Self::has_credentials).ok_or_else(lacks)
    }

    fn of(pairs: impl Iterator<Item = (String, String)>) -> Self {
        let clean = |(name, value): (String, String)| {
            let name = name.trim().trim_start_matches("export ").to_ascii_lowercase();
            (
                name.trim_start_matches("aws_").to_owned(),
                value.trim().trim_matches(['"', '\'']).to_owned(),
            )
        };
        Self(pairs.map(clean).filter(|it| !it.1.is_empty()).collect())
    }

    /// Takes the lines of a profile, and those before the first one. So a file of variables works, too.
    pub(crate) fn parse(text: &str, profile: &str) -> Self {
        let mut is_wanted = true;
        Self::of(text.trim_start_matches('\u{feff}').lines().map(str::trim).filter_map(|line| {
            if let Some((section, _)) = line.strip_prefix('[').and_then(|it| it.split_once(']')) {
                is_wanted = section.trim().trim_start_matches("profile ").trim() == profile;
            }
            let (name, value) =
                line.split_once('=').filter(|_| is_wanted && !line.starts_with(['#', ';']))?;
            Some((name.to_owned(), value.to_owned()))
        }))
    }

    /// The parts of one set of credentials must not be mixed with those of another.
    fn or(mut self, mut other: Self) -> Self {
        if self.0.contains_key(CREDENTIALS[0]) {
            other.0.retain(|name, _| !CREDENTIALS.contains(&&**name));
        }
        if self.endpoint().is_some() {
            other.0.remove("endpoint_url_s3");
        }
        other.0.append(&mut self.0);
        other
    }

    fn has_credentials(&self) -> bool {
        CREDENTIALS[..2].iter().all(|it| self.0.contains_key(*it))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|it| &**it)
    }

    /// For a value that goes into a header or a host name.
    pub(crate) fn word(&self, name: &'static str) -> Result<Option<&str>, Error> {
        let is_word = |it: &&str| it.bytes().all(|it| it.is_ascii_graphic());
        self.get(name).map(|it| Some(it).filter(is_word).ok_or(Error::Malformed(name))).transpose()
    }

    /// Returns a text of the server without the credentials, which it may quote.
    pub(crate) fn redacted(&self, text: &str) -> String {
        let secrets = CREDENTIALS.iter().filter_map(|name| self.get(name));
        // A short one would be found in ordinary words.
        let hide = |text: String, secret: &str| {
            if secret.len() < SHORTEST_SECRET { text } else { text.replace(secret, "…") }
        };
        secrets.fold(text.to_owned(), hide)
    }

    pub(crate) fn endpoint(&self) -> Option<&str> {
        self.get("endpoint_url_s3").or(self.get("endpoint_url"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_people_save_them_and_credentials_are_not_mixed() {
        let ini = "\u{feff}[other]\r\naws_session_token = t\r\n[profile ours]\r\n# region = x\r\nAWS_Access_Key_Id = id\r\naws_secret_access_key=a=b\r\n";
        let variables = Access::parse("export AWS_REGION='eu'\nAWS_SESSION_TOKEN=theirs\n", "ours");
        let all = Access::parse(ini, "ours").or(variables);
        let found =
            ["access_key_id", "secret_access_key", "region", "session_token"].map(|it| all.get(it));
        assert_eq!(found, [Some("id"), Some("a=b"), Some("eu"), None]);
    }
}
