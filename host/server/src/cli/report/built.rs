use crate::{cli::output::Report, cli::output::size, cli::plugin_lines::PluginLines};
use serde::Serialize;
use std::path::{Path, PathBuf};

/// `plugin new`
#[derive(Debug, Serialize)]
pub(crate) struct NewPluginReport {
    /// The plugin.
    pub(crate) name: String,
    /// The folder that was made.
    pub(crate) folder: PathBuf,
    /// The file with the machine.
    pub(crate) source: PathBuf,
    /// The SDK that it is built with.
    pub(crate) sdk: PathBuf,
    /// Whether its tests are a script, and not those of its language.
    #[serde(skip)]
    pub(crate) tested_by_script: bool,
    /// Whether it is a typed plugin.
    pub(crate) typed: bool,
}

impl Report for NewPluginReport {
    fn human(&self) -> String {
        let (name, folder, source) = (&self.name, self.folder.display(), self.source.display());
        let created = format!("created {folder}, using the SDK in {}", self.sdk.display());
        if self.typed {
            return format!(
                "{created}\nrun it, and reload it whenever you save {source}:\n  quorate dev ./{folder}\n\
                 then call it from another terminal:\n  quorate call dev/{name} add name=tea amount=2"
            );
        }
        let next = if self.tested_by_script {
            format!(
                "build it with `quorate plugin build {folder}`, and test it with `quorate plugin test {name}.wasm {folder}/tests.toml`"
            )
        } else {
            format!("test it with `cargo test` there, and build it with `quorate plugin build {folder}`")
        };
        format!(
            "{created}\nstart by editing {source}; {next}\nthis plugin handles raw bytes; for typed methods and \
             tables, create one with --typed (Rust, Python, Go) or --lang ts"
        )
    }
}

/// `plugin test`
#[derive(Debug, Serialize)]
pub(crate) struct TestReport {
    /// The component.
    pub(crate) file: PathBuf,
    /// How many cases it was put through.
    pub(crate) cases: usize,
    /// How many steps they have.
    pub(crate) steps: usize,
    /// What all commands and timers burnt.
    pub(crate) fuel: u64,
    /// With `--resharding`: the number of slices that moved between ranges.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) slices: Option<usize>,
    /// What the plugin printed and logged. People are told while it is tested.
    pub(crate) logs: Vec<StepLines>,
}

/// What a plugin printed and logged in one step of a script.
#[derive(Debug, Serialize)]
pub(crate) struct StepLines {
    pub(crate) case: String,
    /// The step, from 1; none of the restart that ends each case.
    pub(crate) step: Option<usize>,
    #[serde(flatten)]
    pub(crate) lines: PluginLines,
}

impl Report for TestReport {
    fn human(&self) -> String {
        let Self { file, cases, steps, fuel, slices, .. } = self;
        let moved =
            slices.map(|slices| format!("; {slices} slices moved between ranges")).unwrap_or_default();
        format!("{} passed: {cases} cases with {steps} steps, using {fuel} fuel{moved}", file.display())
    }
}

/// `plugin build`
#[derive(Debug, Serialize)]
pub(crate) struct BuiltReport {
    /// The name of the package it was built from.
    pub(crate) package: String,
    /// Where the component is.
    pub(crate) file: PathBuf,
    /// Its size.
    pub(crate) size_bytes: u64,
    /// The SHA-256 of its bytes.
    pub(crate) digest: String,
    /// The compiler that built it.
    pub(crate) compiler: String,
}

/// Quotes a path for a suggested command, if a shell would interpret it.
fn shell_word(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = text.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
    if is_plain { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

impl Report for BuiltReport {
    fn human(&self) -> String {
        format!(
            "built {} ({}, sha256 {})\nupload it with `quorate plugin upload TENANT/{}@VERSION {}`",
            self.file.display(),
            size(self.size_bytes),
            self.digest,
            self.package,
            shell_word(&self.file)
        )
    }
}

/// `plugin example`
#[derive(Debug, Serialize)]
pub(crate) struct ExampleReport {
    /// The plugin.
    pub(crate) name: &'static str,
    /// Where the component is.
    pub(crate) file: PathBuf,
    /// Its size.
    pub(crate) size_bytes: u64,
}

impl Report for ExampleReport {
    fn human(&self) -> String {
        let (name, file) = (self.name, shell_word(&self.file));
        format!(
            "wrote {file} ({})\nupload it with `quorate plugin upload TENANT/{name}@VERSION {file}`",
            size(self.size_bytes)
        )
    }
}

/// `plugin check`
#[derive(Debug, Serialize)]
pub(crate) struct CheckReport {
    /// The component.
    pub(crate) file: PathBuf,
    /// Where the plugin keeps its state.
    pub(crate) kind: String,
    /// Whether it is told of changes of leader.
    pub(crate) has_lifecycle: bool,
    /// Whether it is called when its timers fire.
    pub(crate) has_timers: bool,
    /// Its size.
    pub(crate) size_bytes: u64,
    /// The SHA-256 of its bytes.
    pub(crate) digest: String,
    /// What its trial came to.
    pub(crate) trial: TrialSummary,
    /// What the plugin printed and logged in it. People are told before.
    pub(crate) logs: PluginLines,
    /// The engine it was checked and compiled by.
    pub(crate) engine: String,
    /// The newest execution version that can run it.
    pub(crate) execution: u32,
}

/// The trial in `plugin check`: the same under different conditions, or it would have been refused.
#[derive(Debug, Serialize)]
pub(crate) struct TrialSummary {
    /// How many commands were tried.
    pub(crate) commands: usize,
    /// Whether nobody gave any.
    pub(crate) derived: bool,
    /// How many replied.
    pub(crate) replied: usize,
    /// How many were rejected.
    pub(crate) rejected: usize,
    /// How many trapped.
    pub(crate) trapped: usize,
    /// What the first of those traps said.
    pub(crate) first_trap: Option<String>,
    /// Of a plugin that migrates: what that came to, from a former version of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) migration: Option<String>,
}

impl TrialSummary {
    fn human(&self) -> String {
        let Self { commands, derived, replied, rejected, trapped, first_trap, migration } = self;
        let trap = first_trap.as_ref().map_or(String::new(), |trap| format!("; first trap: {trap}"));
        let hint =
            if *derived { "; supply commands that the plugin accepts with --commands FILE" } else { "" };
        let migration = migration.as_ref().map_or(String::new(), |what| format!("\na migration {what}"));
        format!(
            "{commands} commands gave the same results under different conditions: {replied} replied, \
             {rejected} rejected, {trapped} trapped{trap}{hint}{migration}"
        )
    }
}

impl Report for CheckReport {
    fn human(&self) -> String {
        format!(
            "{} is a plugin: {} machine, {} lifecycle callbacks, {} timers, {}, sha256 {}\n{}",
            self.file.display(),
            self.kind,
            if self.has_lifecycle { "with" } else { "without" },
            if self.has_timers { "with" } else { "without" },
            size(self.size_bytes),
            self.digest,
            self.trial.human()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggested_path_is_one_shell_word() {
        assert_eq!(shell_word(Path::new("out/seats-2.wasm")), "out/seats-2.wasm");
        assert_eq!(shell_word(Path::new("Ada's $HOME")), r"'Ada'\''s $HOME'");
    }
}
