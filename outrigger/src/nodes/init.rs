//! `outrigger init`: a small project for a program with tables.
//!
//! The templates in the directory `init` are working programs, so that the linters can check them.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, ensure};
use clap::{Args, ValueEnum};
use protocol::internal::system::RUNS_PROCESSES;

use crate::os::files::real_path;
use crate::os::output::succeed_with;
use crate::os::shell::for_shell;

/// The name of the app in the templates.
const TEMPLATE_NAME: &str = "my-app";
/// The release of Outrigger in the templates.
const TEMPLATE_RELEASE: &str = "0.0.0-release";
const MAX_NAME_BYTES: usize = 40;

/// The path of a file in the project, and its text.
type Template = (&'static str, &'static str);

const MIGRATION: Template = ("migrations/001_notes.sql", include_str!("init/001_notes.sql"));
const SETTINGS: Template = ("outrigger.toml", include_str!("init/outrigger.toml"));
/// A project may have its own, which then stays.
const FOR_AGENTS: Template = ("AGENTS.md", include_str!("init/agents.md"));
const PYTHON: [Template; 7] = [
    ("app.py", include_str!("init/python/app.py")),
    ("test_app.py", include_str!("init/python/test_app.py")),
    MIGRATION,
    ("requirements.in", include_str!("init/python/requirements.in")),
    ("requirements.txt", include_str!("init/python/requirements.txt")),
    SETTINGS,
    (".gitignore", include_str!("init/python/gitignore")),
];
const TYPESCRIPT: [Template; 9] = [
    ("app.ts", include_str!("init/typescript/app.ts")),
    ("app.test.js", include_str!("init/typescript/app.test.js")),
    MIGRATION,
    ("package.json", include_str!("init/typescript/package.json")),
    ("package-lock.json", include_str!("init/typescript/lock.json")),
    (".npmrc", include_str!("init/typescript/npmrc")),
    ("tsconfig.json", include_str!("init/typescript/tsconfig.json")),
    SETTINGS,
    (".gitignore", include_str!("init/typescript/gitignore")),
];

/// With `--web`. They take the place of the files with the same names.
const PYTHON_SITE: [Template; 5] = [
    ("web.py", include_str!("init/python/web.py")),
    ("test_web.py", include_str!("init/python/test_web.py")),
    PAGE,
    ("requirements.in", include_str!("init/python/web-requirements.in")),
    ("requirements.txt", include_str!("init/python/web-requirements.txt")),
];
const TYPESCRIPT_SITE: [Template; 4] = [
    ("web.ts", include_str!("init/typescript/web.ts")),
    ("web.test.js", include_str!("init/typescript/web.test.js")),
    PAGE,
    ("node.d.ts", include_str!("init/typescript/node.d.ts")),
];
const PAGE: Template = ("index.html", include_str!("init/index.html"));
/// The lines of a template that stay only with `--web`, without this prefix.
const FOR_WEB: &str = "my-web:";
const PYTHON_WEB: &str = r#"python3", "-m", "uvicorn", "web:api", "--host", "$HOST", "--port", "$PORT", "--timeout-keep-alive", "620", "--timeout-graceful-shutdown", "10"#;

/// The package for TypeScript goes into the project, so that npm asks no registry for its name.
const PACKAGE: &[Template] = &include!(concat!(env!("OUT_DIR"), "/typescript.rs"));
const PACKAGE_DIRECTORY: &str = "vendor/outrigger";

const CALLS: &str = r#"While the nodes run, call the program from a second terminal:
  curl -d '{"text": "hello"}' 127.0.0.1:6003/v1/call/add
  curl 127.0.0.1:6003/v1/query/notes

The page at http://127.0.0.1:6003/ shows its calls, its failures and its tables.
For production, list your hosts in outrigger.toml, and run `outrigger deploy`."#;
const VISIT: &str =
    "Then open http://127.0.0.1:8000/ in two windows, and add a note in one of them.

The page at http://127.0.0.1:6003/ shows the calls of the program, its failures and its tables.
For production, list your hosts in outrigger.toml, and run `outrigger deploy`.";

/// Arguments of `outrigger init`.
#[derive(Args, Debug)]
pub(crate) struct Init {
    /// Directory of the project, which is created if it is missing. The app gets its name
    #[arg(value_name = "DIR", default_value = ".")]
    directory: PathBuf,
    /// Language of the program
    #[arg(long, value_enum, default_value = "python")]
    language: Language,
    /// Also write a web server, with a live page and a form
    #[arg(long)]
    web: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Language {
    Python,
    Typescript,
}

impl Language {
    fn templates(self, has_web: bool) -> Vec<Template> {
        let (program, site) = match self {
            Self::Python => (PYTHON.as_slice(), PYTHON_SITE.as_slice()),
            Self::Typescript => (TYPESCRIPT.as_slice(), TYPESCRIPT_SITE.as_slice()),
        };
        let site = if has_web { site } else { &[] };
        let stays = |(path, _): &&Template| site.iter().all(|(other, _)| other != path);
        program.iter().filter(stays).chain(site).copied().collect()
    }

    /// The words of the setting `web`, without the outer quotes.
    fn web_command(self) -> &'static str {
        match self {
            Self::Python => PYTHON_WEB,
            Self::Typescript => r#"node", "web.ts"#,
        }
    }
}

fn with_web_lines(template: &str, has_web: bool) -> String {
    let lines = template.split_inclusive('\n');
    lines
        .filter_map(|line| {
            line.strip_prefix(FOR_WEB).map_or(Some(line), |rest| has_web.then_some(rest))
        })
        .collect()
}

pub(crate) fn run(Init { directory, language, web }: &Init) -> Result<ExitCode> {
    let templates = language.templates(*web);
    let package = matches!(language, Language::Typescript).then_some(PACKAGE_DIRECTORY);
    let (program, runtime, test) = match language {
        Language::Python => {
            (r#"python3", "app.py"#, "Python 3.10 or later with venv", "python3 -m unittest")
        }
        Language::Typescript => (r#"node", "app.ts"#, "Node.js 22.18 or later", "npm test"),
    };
    let place = directory.display();
    // A directory of migrations is in the way as a whole, because the program would run all its files.
    let tops = templates.iter().filter_map(|(path, _)| path.split('/').next()).chain(package);
    let taken: Vec<_> = tops.filter(|top| directory.join(top).symlink_metadata().is_ok()).collect();
    let is_here = directory == Path::new(".");
    let shown = if is_here { "this directory".to_owned() } else { place.to_string() };
    ensure!(
        taken.is_empty(),
        "{shown} already has {}, so nothing was written. Move that away, or name a new directory: \
         outrigger init DIR",
        taken.join(", ")
    );
    ensure!(
        directory.is_dir() || directory.symlink_metadata().is_err(),
        "{place} is not a directory, so nothing was written. Name a new directory: outrigger init DIR"
    );
    fs::create_dir_all(directory).map_err(|error| anyhow!("cannot create {place}: {error}"))?;
    let name = app_name(&real_path(directory)?);
    let write = |path: PathBuf, text: &str| {
        write_new(&path, text).map_err(|error| anyhow!("cannot write {}: {error}", path.display()))
    };
    let lacks = |it: &&Template| directory.join(it.0).symlink_metadata().is_err();
    let templates: Vec<_> = templates.iter().chain(Some(&FOR_AGENTS).filter(lacks)).collect();
    for (path, text) in &templates {
        let text = with_web_lines(text, *web).replace("my-server", language.web_command());
        let text = text.replace(TEMPLATE_RELEASE, env!("CARGO_PKG_VERSION"));
        let text = text.replace("my-program", program).replace("my-runtime", runtime);
        let text =
            text.replace("my-test", test).replace("my-start", &program.replace(r#"", ""#, " "));
        write(directory.join(path), &text.replace(TEMPLATE_NAME, &name))?;
    }
    for (path, text) in PACKAGE.iter().filter(|_| package.is_some()) {
        write(directory.join(PACKAGE_DIRECTORY).join(path), text)?;
    }
    let files: Vec<_> = templates.iter().map(|(path, _)| *path).chain(package).collect();
    let enter = if is_here { String::new() } else { format!("  cd {}\n", for_shell(directory)) };
    let next = if *web { VISIT } else { CALLS };
    succeed_with(&format!(
        "Wrote the app {name} to {shown}: {}\n\n{}\n\n{next}",
        files.join(", "),
        first_steps(*language, *web, &enter)
    ))
}

fn write_new(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::create_new(path)?.write_all(text.as_bytes())
}

fn first_steps(language: Language, has_web: bool, enter: &str) -> String {
    let (about, test, program) = match language {
        Language::Python => (
            "It is in Python. For TypeScript, add --language typescript.",
            "  python3 -m unittest",
            "python3 app.py",
        ),
        Language::Typescript => (
            "It is in TypeScript, and needs Node.js 22.18 or later. For Python, leave out --language.",
            "  npm ci\n  npm test",
            "node app.ts",
        ),
    };
    let is_python = matches!(language, Language::Python);
    let install = if has_web && is_python { "  pip install -r requirements.txt\n" } else { "" };
    let in_image = dev_in_image(if is_python { "python" } else { "node" });
    let run = match (RUNS_PROCESSES, has_web) {
        (true, true) => "outrigger dev --web".to_owned(),
        (true, false) => format!("outrigger dev -- {program}"),
        (false, true) => {
            let server = if is_python {
                "python3 -m uvicorn web:api --reload"
            } else {
                "node --watch web.ts"
            };
            format!("{in_image}\nRun the web server in a second terminal:\n  {server}")
        }
        (false, false) => in_image,
    };
    format!(
        "{about}\nTest the program, and run it on three nodes. A file that you save takes effect by \
         itself:\n{enter}{install}{test}\n  {run}"
    )
}

fn dev_in_image(runtime: &str) -> String {
    format!(
        r#"docker run --rm -it -v "$PWD":/app -p 127.0.0.1:6003-6024:6003-6024 outrigger-{runtime}"#
    )
}

/// Returns a name that needs no quoting in a program, a shell or a URL.
fn app_name(directory: &Path) -> String {
    let name = directory.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let words = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    let mut name = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
    name.truncate(MAX_NAME_BYTES);
    if name.is_empty() { "app".to_owned() } else { name.trim_end_matches('-').to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_directory_gives_a_plain_name_and_a_word_of_the_shell() {
        let long = format!("{} b", "a".repeat(MAX_NAME_BYTES - 1));
        assert_eq!(app_name(Path::new(&long)), "a".repeat(MAX_NAME_BYTES - 1));
        for (directory, name, word) in [
            ("work/shop", "shop", "work/shop"),
            ("Ann's \"Shop\" 2", "ann-s-shop-2", r#"'Ann'\''s "Shop" 2'"#),
            ("-x", "x", "./-x"),
            ("$HOME", "home", "'$HOME'"),
            ("商店", "app", "'商店'"),
            ("/", "app", "/"),
        ] {
            assert_eq!(app_name(Path::new(directory)), name);
            assert_eq!(for_shell(Path::new(directory)), word);
        }
    }
}
