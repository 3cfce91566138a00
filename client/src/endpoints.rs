//! Finds the endpoints of the cluster: from arguments, the environment, a file, or the default.

use std::io;
use std::path::{Path, PathBuf};

use protocol::settings::environment;
use protocol::text_file;
use protocol::wire::{Endpoint, EndpointError};

use crate::options::DEFAULT_ENDPOINT;

/// Environment variable with endpoints, separated by commas.
const ENDPOINTS_VARIABLE: &str = "OUTRIGGER_ENDPOINTS";
/// Environment variable with the path of an endpoints file.
const ENDPOINTS_FILE_VARIABLE: &str = "OUTRIGGER_ENDPOINTS_FILE";
/// File that is read if it exists and no other source is set.
const DEFAULT_FILE: &str = "data/endpoints";
const MAX_FILE_BYTES: u64 = 64 * 1024;

/// Sources of endpoints. The first one that is set is used.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sources {
    /// Endpoints from the command line, separated by commas.
    list: Option<String>,
    /// Endpoints file from the command line.
    file: Option<PathBuf>,
    environment_list: Option<String>,
    environment_file: Option<PathBuf>,
    /// [`DEFAULT_FILE`]; it may be missing.
    default_file: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum EndpointsError {
    #[error("{place}: {source}")]
    Malformed {
        /// The option, variable, or file and line.
        place: String,
        source: EndpointError,
    },
    #[error(
        "{place}: no endpoint found; write host:port, and separate several by commas or line breaks"
    )]
    Empty { place: String },
    #[error("cannot read the endpoints file {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
}

impl Sources {
    /// Adds the environment variables and the default file to the arguments of the command line.
    pub(crate) fn new(list: Option<String>, file: Option<PathBuf>) -> Self {
        Self {
            list,
            file,
            environment_list: environment::value(ENDPOINTS_VARIABLE)
                .map(|list| list.display().to_string()),
            environment_file: environment::value(ENDPOINTS_FILE_VARIABLE).map(PathBuf::from),
            default_file: DEFAULT_FILE.into(),
        }
    }

    /// Whether no source is set, so that [`DEFAULT_ENDPOINT`] counts.
    pub(crate) fn are_unset(&self) -> bool {
        let Self { list, file, environment_list, environment_file, default_file } = self;
        let has_list = list.is_some() || environment_list.is_some();
        let has_file = file.is_some() || environment_file.is_some() || default_file.exists();
        !has_list && !has_file
    }

    /// Returns the endpoints of the first source that is set.
    ///
    /// # Errors
    /// This source is not valid. Later sources are not tried.
    pub(crate) fn resolve(&self) -> Result<Vec<Endpoint>, EndpointsError> {
        if let Some(list) = &self.list {
            return parse(list, "--endpoints");
        }
        if let Some(file) = &self.file {
            return read(file);
        }
        if let Some(list) = &self.environment_list {
            return parse(list, ENDPOINTS_VARIABLE);
        }
        if let Some(file) = &self.environment_file {
            return read(file);
        }
        if self.default_file.exists() {
            return read(&self.default_file);
        }
        parse(DEFAULT_ENDPOINT, "the default")
    }
}

/// Parses a list of nodes as `--endpoints` does.
///
/// # Errors
/// Which word is no endpoint.
pub fn parse_endpoints(list: &str) -> Result<Vec<Endpoint>, impl std::error::Error + use<>> {
    parse(list, "--endpoints")
}

fn read(path: &Path) -> Result<Vec<Endpoint>, EndpointsError> {
    let unreadable = |source| EndpointsError::Unreadable { path: path.to_owned(), source };
    let text = text_file::read(path, MAX_FILE_BYTES).map_err(unreadable)?;
    parse(&text, &path.display().to_string())
}

/// Reads endpoints that are separated by commas or line ends; `#` begins a comment.
fn parse(text: &str, place: &str) -> Result<Vec<Endpoint>, EndpointsError> {
    let endpoints = text_file::lines(text)
        .flat_map(|(line, content)| {
            content.split(',').flat_map(words).map(move |word| (line, word.trim()))
        })
        .filter(|(_, word)| !word.is_empty())
        .map(|(line, word)| {
            let place =
                if text.contains('\n') { format!("{place}:{line}") } else { place.to_owned() };
            parse_one(word).map_err(|source| EndpointsError::Malformed { place, source })
        })
        .collect::<Result<Vec<_>, _>>()?;
    if endpoints.is_empty() {
        return Err(EndpointsError::Empty { place: place.to_owned() });
    }
    Ok(endpoints)
}

/// Parses an endpoint, or a URL whose port shows the raft port.
pub(crate) fn parse_one(text: &str) -> Result<Endpoint, EndpointError> {
    from_url(text).map_or_else(|| text.parse(), Ok)
}

/// By default, an HTTP port ends in 3, and the raft port is the next one.
fn from_url(text: &str) -> Option<Endpoint> {
    let (scheme, rest) = text.split_once("://")?;
    let (host, port) = rest.strip_suffix('/').unwrap_or(rest).rsplit_once(':')?;
    let tens = port.strip_suffix(['3', '4'])?;
    let endpoint = format!("{host}:{tens}4").parse().ok()?;
    let is_plain = scheme.eq_ignore_ascii_case("http") && !host.contains('@');
    (is_plain && matches!(endpoint, Endpoint::Tcp(_))).then_some(endpoint)
}

/// Splits at spaces and semicolons, and removes quotes. The path of a socket can contain them.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_path = text.trim_start().starts_with("unix:");
    text.split(move |c: char| !is_path && (c.is_whitespace() || ";\"'".contains(c)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn resolve(sources: &Sources) -> String {
        match sources.resolve() {
            Ok(endpoints) => {
                endpoints.iter().map(Endpoint::to_string).collect::<Vec<_>>().join(" ")
            }
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn first_endpoint_source_that_is_set_wins() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let mut sources = Sources {
            list: Some("a:1, b:2".to_owned()),
            file: Some(file("named", "# all of them\nc:3 # first\n\nd:4\n")),
            environment_list: Some("e:5".to_owned()),
            environment_file: Some(file("environment", "f:6")),
            default_file: file("default", "g:7,h:8"),
        };
        assert_eq!(resolve(&sources), "a:1 b:2");
        sources.list = None;
        assert_eq!(resolve(&sources), "c:3 d:4");
        sources.file = None;
        assert_eq!(resolve(&sources), "e:5");
        sources.environment_list = None;
        assert_eq!(resolve(&sources), "f:6");
        sources.environment_file = None;
        assert_eq!(resolve(&sources), "g:7 h:8");
        sources.default_file = directory.path().join("missing");
        assert_eq!(resolve(&sources), DEFAULT_ENDPOINT);
    }

    #[test]
    fn endpoint_errors_name_the_source() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("endpoints");
        fs::write(&path, "a:1\nnonsense\n").unwrap();
        let line = format!("{}:2: invalid endpoint \"nonsense\"", path.display());
        let missing = directory.path().join("missing");
        let list = |text: &str| Sources { list: Some(text.to_owned()), ..Sources::default() };
        let file = |path| Sources { file: Some(path), ..Sources::default() };
        for (sources, part) in [
            (list(" , "), "--endpoints: no endp"),
            (list("a:x"), "--endpoints: invalid endpoint \"a:x\""),
            (file(path), line.as_str()),
            (file(missing), "cannot read the endpoints file"),
        ] {
            let text = resolve(&sources);
            assert!(text.contains(part), "{part:?} is missing in: {text}");
        }
    }

    #[test]
    fn endpoints_can_be_separated_in_the_usual_ways() {
        let expected = ["a:1", "b:2", "c:3", "unix:/d e"].map(|text| text.parse().unwrap());
        assert_eq!(parse("a:1 b:2;\"c:3\", unix:/d e", "").unwrap(), expected);
    }

    #[test]
    fn url_with_a_usual_port_is_an_endpoint() {
        let expected = ["a:7004", "[::1]:6014", "b:6004"].map(|text| text.parse().unwrap());
        assert_eq!(parse("http://a:7003,HTTP://[::1]:6013/\nhttp://b:6004", "").unwrap(), expected);
        for url in ["http://:6003", "http://a:65543", "http://user@a:6003", "ftp://a:6003"] {
            parse(url, "").unwrap_err();
        }
    }

    #[test]
    fn other_url_is_answered_with_the_raft_address() {
        for (url, address) in [
            ("http://a:8080", "a:8081"),
            ("https://a:7003", "a:7004"),
            ("http://a:7003/v3", "a:7004"),
            ("HTTPS://[::1]:6003/v1", "[::1]:6004"),
            ("http://a/", "a:6004"),
        ] {
            let error = parse(url, "").unwrap_err().to_string();
            assert!(error.ends_with(&format!("port + 1: {address}")), "{error}");
        }
    }
}
