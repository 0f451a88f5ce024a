//! Executes the instructions on documentation pages exactly as they are written.

use crate::{Cluster, Output, binary, skip_if_unbuildable, wait};
use std::{
    env, fs, iter,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

/// An instruction that a page gives its reader.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Instruction {
    /// Run this line in a shell.
    Run(String),
    /// Write `text` to `file`.
    Write { file: String, text: String },
}

/// The instructions of one or more pages, ready to run in an empty directory.
#[derive(Debug)]
pub struct Walkthrough {
    instructions: Vec<Instruction>,
    /// The working directory of the simulated user who follows the pages.
    directory: PathBuf,
    home: PathBuf,
    servers: String,
    /// The shell variables that the pages' commands have set so far.
    variables: Vec<(String, String)>,
}

/// The sections of the tutorial that follow the language-specific section.
const COMMON_SECTIONS: [&str; 2] = ["Test it", "Run it"];

impl Walkthrough {
    /// Prepares the first-plugin tutorial for `language`: its own section and the common ones, against
    /// `cluster`. Reports a skipped test and returns `None` if this machine cannot build plugins in the
    /// language.
    ///
    /// The plugin and group names get the language as a suffix, as the page advises readers who try a second
    /// language.
    ///
    /// # Panics
    /// If the page is missing, or `cargo xtask test` has not prepared the machine.
    #[must_use]
    pub fn for_language(language: &str, heading: &str, cluster: &Cluster) -> Option<Self> {
        if skip_if_unbuildable(language) {
            return None;
        }
        let repository = repository().canonicalize().expect("the repository exists");
        let page = fs::read_to_string(repository.join("docs/plugins/first.md")).expect("the page exists");
        let text: String = iter::once(heading)
            .chain(COMMON_SECTIONS)
            .map(|heading| section(&page, heading))
            .collect::<String>()
            .replace("me/ballot", &format!("me/ballot-{language}"))
            .replace("me/drinks", &format!("me/drinks-{language}"));
        let directory = cluster.directory().join(language);
        let home = directory.join("home");
        fs::create_dir_all(&home).expect("the directory is writable");
        // The pages assume that the repository is cloned to `~/quorate`.
        std::os::unix::fs::symlink(&repository, home.join("quorate")).expect("the directory is writable");
        let (servers, variables) = (cluster.addresses().join(","), Vec::new());
        Some(Self { instructions: instructions(&text), directory, home, servers, variables })
    }

    /// Prepares the commands of whole pages, in order, except those that start with a prefix in `excluded`.
    ///
    /// # Panics
    /// If a page is missing.
    #[must_use]
    pub fn for_pages(pages: &[&str], excluded: &[&str], cluster: &Cluster) -> Self {
        let has_curl = Command::new("curl").arg("--version").output().is_ok();
        let mut lines: Vec<String> = pages.iter().flat_map(|page| commands_of(page, excluded)).collect();
        lines.retain(|line| has_curl || line.starts_with("quorate "));
        let instructions = lines.into_iter().map(Instruction::Run).collect();
        let directory = cluster.directory().to_owned();
        // Without this setting, curl exits successfully on an HTTP error.
        fs::write(directory.join(".curlrc"), "fail-with-body\nsilent\nshow-error\n")
            .expect("the directory is writable");
        let (home, servers) = (directory.clone(), cluster.addresses().join(","));
        Self { instructions, home, directory, servers, variables: Vec::new() }
    }

    /// Executes all instructions, and returns the output of each command. Where the page shows a command's
    /// output, it is compared with the actual output.
    ///
    /// # Panics
    /// If a command fails or prints something else.
    #[must_use]
    pub fn execute(mut self) -> Vec<Output> {
        let mut outputs = Vec::new();
        for instruction in std::mem::take(&mut self.instructions) {
            match instruction {
                Instruction::Write { file, text } => {
                    fs::write(self.directory.join(file), text).expect("the directory is writable");
                }
                Instruction::Run(line) => outputs.extend(self.run_line(&line)),
            }
        }
        outputs
    }

    fn run_line(&mut self, line: &str) -> Option<Output> {
        let (command, comment) =
            line.split_once("  #").map_or((line, None), |(command, comment)| (command, Some(comment.trim())));
        if let Some(directory) = command.strip_prefix("cd ") {
            self.directory.push(directory.trim());
            return None;
        }
        if let Some(name) = assigned_variable(command) {
            let output = self.shell(&format!("{command} && printf %s \"${name}\""));
            assert_eq!(output.code, 0, "{line}: {output:?}");
            self.variables.push((name.to_owned(), output.stdout));
            return None;
        }
        let output = self.shell_with_retry(command);
        let prints_reply = command.starts_with("quorate submit ") || command.starts_with("quorate query ");
        match comment.filter(|_| prints_reply) {
            Some(expected) => {
                let actual = if output.stdout.is_empty() { &output.stderr } else { &output.stdout };
                assert!(output_matches(actual.trim(), expected), "{line}: {output:?}");
            }
            None => assert_eq!(output.code, 0, "{line}: {output:?}"),
        }
        Some(output)
    }

    /// Runs a command. `quorate group recover` is retried while it is refused, because the documentation says
    /// that the refusal is temporary.
    fn shell_with_retry(&self, command: &str) -> Output {
        let started_at = Instant::now();
        loop {
            let output = self.shell(command);
            let should_retry = command.starts_with("quorate group recover ")
                && output.stderr.contains("RECOVERY_REFUSED")
                && started_at.elapsed() < wait::WAIT_TIMEOUT;
            if !should_retry {
                return output;
            }
            thread::sleep(Duration::from_millis(100));
        }
    }

    fn shell(&self, command: &str) -> Output {
        let binary = binary();
        let real_home = PathBuf::from(env::var_os("HOME").expect("HOME is set"));
        let path = env::var("PATH").unwrap_or_default();
        let path =
            format!("{}:{path}", binary.parent().expect("the binary has a parent directory").display());
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).current_dir(&self.directory).stdin(Stdio::null());
        // The shell of a user who follows the pages does not have the variables that cargo sets for this
        // test.
        for (name, _) in env::vars_os() {
            let name = name.to_string_lossy().into_owned();
            if name.starts_with("CARGO") || name.starts_with("RUSTC") || name.starts_with("RUSTFLAGS") {
                shell.env_remove(name);
            }
        }
        // The pages' commands get a separate home directory, but share the real user's toolchains and caches.
        for (name, directory) in [
            ("CARGO_HOME", ".cargo"),
            ("RUSTUP_HOME", ".rustup"),
            ("XDG_CACHE_HOME", ".cache"),
            ("PYENV_ROOT", ".pyenv"),
            ("npm_config_cache", ".npm"),
        ] {
            shell.env(name, env::var_os(name).map_or_else(|| real_home.join(directory), PathBuf::from));
        }
        let output = shell
            .env("PATH", path)
            .env("HOME", &self.home)
            .env("QUORATE_SERVER", &self.servers)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .output()
            .expect("a shell is available");
        Output {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

/// Returns whether a command printed what its page shows. `TIME`, `TOKEN` and `ID` on the page match any
/// number.
fn output_matches(actual: &str, expected: &str) -> bool {
    let words = |text: &str| text.split(' ').count();
    let word_matches = |(word, shown): (&str, &str)| {
        word == shown || ["TIME", "TOKEN", "ID"].contains(&shown) && word.parse::<u64>().is_ok()
    };
    words(actual) == words(expected) && actual.split(' ').zip(expected.split(' ')).all(word_matches)
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the `quorate` commands, `curl` commands and variable assignments on a page, except those that
/// start with a prefix in `excluded`.
///
/// # Panics
/// If the page is missing.
#[must_use]
pub fn commands_of(page: &str, excluded: &[&str]) -> Vec<String> {
    let text = fs::read_to_string(repository().join(page)).expect("the page exists");
    let instructions = instructions(&text).into_iter().filter_map(|instruction| match instruction {
        Instruction::Run(line) => Some(line),
        Instruction::Write { .. } => None,
    });
    let is_selected = |line: &String| {
        ["quorate ", "curl "].iter().any(|program| line.starts_with(program))
            || assigned_variable(line).is_some()
    };
    instructions
        .filter(|line| is_selected(line) && !excluded.iter().any(|start| line.starts_with(start)))
        .collect()
}

/// Returns the relative paths of all Markdown pages in the repository.
///
/// # Panics
/// If the repository cannot be read.
#[must_use]
pub fn pages() -> Vec<String> {
    let root = repository();
    let (mut directories, mut pages) = (vec![root.clone()], Vec::new());
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("the repository can be read") {
            let path = entry.expect("the repository can be read").path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if path.is_dir()
                && !path.is_symlink()
                && !name.starts_with('.')
                && !["target", "node_modules"].contains(&name.as_str())
            {
                directories.push(path);
            } else if name.ends_with(".md") {
                pages.push(
                    path.strip_prefix(&root).expect("the page is in the repository").display().to_string(),
                );
            }
        }
    }
    pages
}

/// Returns the name of the variable that `line` assigns, if the line does nothing else.
fn assigned_variable(line: &str) -> Option<&str> {
    let (name, value) = line.split_once('=')?;
    let is_whole_line = value.starts_with("$(") || !value.contains(' ');
    let is_name = !name.is_empty() && name.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_');
    (is_name && is_whole_line).then_some(name)
}

/// Returns the text between a second-level heading and the next one.
fn section<'a>(page: &'a str, heading: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("\n## {heading}\n")).expect("the page has the section");
    rest.split("\n## ").next().unwrap_or(rest)
}

/// Parses a page's instructions: the lines of its `sh` blocks, and each block after a paragraph that begins
/// with "Put this into `FILE`".
fn instructions(page: &str) -> Vec<Instruction> {
    let mut instructions = Vec::new();
    let mut file = None;
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(rest) = line.strip_prefix("Put this into `") {
            file = rest.split('`').next().map(str::to_owned);
        } else if let Some(kind) = line.strip_prefix("```") {
            let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            if let Some(file) = file.take() {
                instructions.push(Instruction::Write { file, text: block.join("\n") + "\n" });
            } else if kind == "sh" {
                instructions.extend(
                    block
                        .into_iter()
                        .filter(|line| !line.is_empty())
                        .map(|line| Instruction::Run(line.to_owned())),
                );
            }
        }
    }
    instructions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_placeholders_may_differ_from_documented_output() {
        assert!(output_matches("held 1 1767225600000", "held 1 TIME") && output_matches("", ""));
        for actual in ["held 2 1767225600000", "held 1 soon", "held 1", "held 1 7 8"] {
            assert!(!output_matches(actual, "held 1 TIME"), "{actual}");
        }
    }

    #[test]
    fn page_is_parsed_into_instructions() {
        let page = "# T\n```sh\nquorate a  # b\n\ncd c\n```\nPut this into `d.c`, now:\n\n```c\nint e;\n```\n```toml\nf = 1\n```\n";
        let expected = [
            Instruction::Run("quorate a  # b".into()),
            Instruction::Run("cd c".into()),
            Instruction::Write { file: "d.c".into(), text: "int e;\n".into() },
        ];
        assert_eq!(instructions(page), expected);
    }
}
