//! `cargo xtask clients`: checks, installs and tests the client libraries in `clients/`.

mod go;
pub(crate) mod java;
pub(crate) mod python;
pub(crate) mod typescript;
mod workspace;

use crate::{availability::or_skip, build_copy, cargo, paths, plugins, setup};
use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use std::{
    env,
    ffi::OsString,
    path::{self, PathBuf},
    process::Command,
};
use workspace::Workspace;

const LANGUAGES: [Language; 4] = [python::LANGUAGE, typescript::LANGUAGE, go::LANGUAGE, java::LANGUAGE];

/// The tasks of one client library. Each may return [`crate::availability::Unavailable`] to skip the language.
struct Language {
    /// The directory in `clients/`, and the module that defines these tasks.
    name: &'static str,
    /// Verifies the toolchain. Runs before any other task.
    check_toolchain: fn() -> Result<()>,
    /// Checks formatting, lints, types and generated code.
    check: fn(&Workspace) -> Result<()>,
    /// Builds the package, and installs it outside the checkout.
    install: fn(&Workspace) -> Result<Vec<Client>>,
    /// Returns the command that lists the public API of the library, of a generated client and of the guest
    /// SDK. Requires `install`.
    api_listing_command: fn(&Workspace) -> Result<Vec<OsString>>,
    /// Runs the library's own tests, after `install`.
    test: fn(&Workspace, &Server) -> Result<()>,
    /// Rewrites the generated code in the checkout, if there is any.
    generate: Option<fn(&Workspace) -> Result<()>>,
}

/// An installed library, or one of its variants. The command lines work in any directory.
struct Client {
    /// The name in the conformance suite, such as `python-asyncio`.
    name: &'static str,
    driver: Vec<OsString>,
    /// The command line of the quickstart. Empty for a variant without its own.
    quickstart: Vec<OsString>,
}

/// The binary and the plugins that tests need to start a node.
pub(crate) struct Server {
    /// The `quorate` binary.
    pub(crate) binary: PathBuf,
    /// The directory of the built plugins.
    pub(crate) plugins: PathBuf,
}

/// The codec vectors that every typed SDK and generated client must pass.
const VECTORS: &str = "tests/typed/vectors.json";

impl Server {
    /// Uses `QUORATE_BINARY` and `QUORATE_PLUGINS` if they are set, and builds the rest.
    pub(crate) fn find_or_build() -> Result<Self> {
        let from_env = |name| env::var_os(name).filter(|value| !value.is_empty()).map(path::absolute);
        let binary = match from_env("QUORATE_BINARY") {
            Some(binary) => binary?,
            None => {
                cargo::build_server()?;
                paths::binary()?
            }
        };
        let plugins = match from_env("QUORATE_PLUGINS") {
            Some(plugins) => plugins?,
            None => {
                setup::ensure_dependencies()?;
                plugins::build(&["rust"])?
            }
        };
        ensure!(binary.is_file(), "QUORATE_BINARY is not a file: {}", binary.display());
        ensure!(plugins.is_dir(), "QUORATE_PLUGINS is not a directory: {}", plugins.display());
        Ok(Self { binary, plugins })
    }

    pub(crate) fn set_environment<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command
            .env("QUORATE_BINARY", &self.binary)
            .env("QUORATE_PLUGINS", &self.plugins)
            // Hides the developer's own logins.
            .env("QUORATE_LOGINS", "/dev/null")
            .env("QUORATE_VECTORS", paths::checkout().join(VECTORS))
    }
}

#[derive(Args)]
pub(crate) struct Arguments {
    /// The task to run [default: check, then test]
    task: Option<Task>,
    /// The libraries to run it on [default: all]
    #[arg(value_parser = LANGUAGES.map(|language| language.name))]
    languages: Vec<String>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Task {
    /// Check formatting, lints, types and generated code
    Check,
    /// Install the packages in the cache, and print the variables that the conformance suite needs
    Install,
    /// Run each library's own tests; builds no Rust code if QUORATE_BINARY and QUORATE_PLUGINS are set
    Test,
    /// Regenerate the committed code from the .proto files
    Generate,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let mut libraries =
        if arguments.languages.is_empty() { Libraries::all() } else { Libraries::only(&arguments.languages) };
    let task = || match arguments.task {
        None => libraries.check().and_then(|()| libraries.test(&Server::find_or_build()?)),
        Some(Task::Check) => libraries.check(),
        Some(Task::Install) => libraries.install().map(|variables| print_exports(&variables)),
        Some(Task::Test) => libraries.test(&Server::find_or_build()?),
        Some(Task::Generate) => libraries
            .for_each(|language, workspace| language.generate.map_or(Ok(()), |generate| generate(workspace))),
    };
    if matches!(arguments.task, Some(Task::Generate)) {
        build_copy::editing(task)
    } else {
        build_copy::within(task)
    }
}

#[expect(clippy::print_stdout, reason = "the variables are the command's output")]
fn print_exports(variables: &[(String, String)]) {
    for (name, value) in variables {
        println!("export {name}='{}'", value.replace('\'', r"'\''"));
    }
}

/// The libraries that a command works on. Once skipped, a language is left out of later tasks.
pub(crate) struct Libraries {
    available: Vec<Language>,
}

impl Libraries {
    pub(crate) fn all() -> Self {
        Self { available: LANGUAGES.into() }
    }

    pub(crate) fn only(names: &[impl AsRef<str>]) -> Self {
        let is_named = |language: &Language| names.iter().any(|name| name.as_ref() == language.name);
        Self { available: LANGUAGES.into_iter().filter(is_named).collect() }
    }

    pub(crate) fn check(&mut self) -> Result<()> {
        self.for_each(|language, workspace| (language.check)(workspace))
    }

    /// Installs the libraries, and returns the environment variables that the READMEs of `tests/clients` and
    /// `tests/compatibility` describe.
    pub(crate) fn install(&mut self) -> Result<Vec<(String, String)>> {
        let mut variables = Vec::new();
        self.for_each(|language, workspace| {
            let mut lines = Vec::new();
            for client in (language.install)(workspace)? {
                lines.extend([
                    ("DRIVER", client.name, client.driver),
                    ("QUICKSTART", client.name, client.quickstart),
                ]);
            }
            lines.push(("SURFACE", language.name, (language.api_listing_command)(workspace)?));
            for (kind, name, line) in lines.into_iter().filter(|(.., line)| !line.is_empty()) {
                let words: Option<Vec<_>> = line.iter().map(|word| word.to_str()).collect();
                let words = words.context("the path of the cache directory is not valid UTF-8")?;
                let name = name.to_uppercase().replace('-', "_");
                variables.push((format!("QUORATE_{kind}_{name}"), serde_json::to_string(&words)?));
            }
            Ok(())
        })?;
        Ok(variables)
    }

    pub(crate) fn test(&mut self, server: &Server) -> Result<()> {
        self.for_each(|language, workspace| {
            (language.install)(workspace)?;
            (language.test)(workspace, server)
        })
    }

    /// Runs a task on every library, and then reports all failures together.
    fn for_each(&mut self, mut task: impl FnMut(&Language, &Workspace) -> Result<()>) -> Result<()> {
        let mut failures = Vec::new();
        self.available.retain(|language| {
            let result =
                (language.check_toolchain)().and_then(|()| task(language, &Workspace::new(language.name)?));
            let (name, succeeded) = (format!("clients/{}", language.name), result.is_ok());
            failures.extend(or_skip(&name, result).err().map(|error| format!("{name}: {error:#}")));
            succeeded
        });
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    }
}
