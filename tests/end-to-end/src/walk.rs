//! Pages of the documentation, done as they are written.

use crate::{Cluster, Output, binary, skipped, wait};
use std::{
    env, fs, iter,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

/// What a page has its reader do.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Act {
    /// Run this line in a shell.
    Run(String),
    /// Write this into the file.
    Write { file: String, text: String },
}

/// A walk through a page, in an empty folder.
#[derive(Debug)]
pub struct Walk {
    acts: Vec<Act>,
    /// Where the reader is.
    folder: PathBuf,
    home: PathBuf,
    servers: String,
    /// What the reader has set in the shell.
    variables: Vec<(String, String)>,
}

/// The sections that follow that of the language.
const SECTIONS_FOR_ALL: [&str; 2] = ["Test it", "Run it"];

impl Walk {
    /// A walk through the section of a language and those that follow it, against this cluster. None when
    /// this machine cannot build plugins in the language, which is said where everybody sees it.
    ///
    /// Plugin and group get names of the language's own, as the page has those do who try a second one.
    ///
    /// # Panics
    /// When the page is not there, or `cargo xtask test` has not prepared the machine.
    #[must_use]
    pub fn of(language: &str, heading: &str, cluster: &Cluster) -> Option<Self> {
        if skipped(language) {
            return None;
        }
        let repository = repository().canonicalize().expect("it is here");
        let page = fs::read_to_string(repository.join("docs/plugins/first.md")).expect("the page is there");
        let text: String = iter::once(heading)
            .chain(SECTIONS_FOR_ALL)
            .map(|heading| section(&page, heading))
            .collect::<String>()
            .replace("me/ballot", &format!("me/ballot-{language}"))
            .replace("me/drinks", &format!("me/drinks-{language}"));
        let folder = cluster.folder().join(language);
        let home = folder.join("home");
        fs::create_dir_all(&home).expect("room");
        // The pages have the clone there.
        std::os::unix::fs::symlink(&repository, home.join("quorate")).expect("room");
        let (servers, variables) = (cluster.addresses().join(","), Vec::new());
        Some(Self { acts: acts(&text), folder, home, servers, variables })
    }

    /// A walk through the commands of whole pages, one after the other, but for those that begin with one of
    /// these words.
    ///
    /// # Panics
    /// When a page is not there.
    #[must_use]
    pub fn through(pages: &[&str], but: &[&str], cluster: &Cluster) -> Self {
        let has_curl = Command::new("curl").arg("--version").output().is_ok();
        let mut lines: Vec<String> = pages.iter().flat_map(|page| commands_of(page, but)).collect();
        lines.retain(|line| has_curl || line.starts_with("quorate "));
        let acts = lines.into_iter().map(Act::Run).collect();
        let folder = cluster.folder().to_owned();
        // Otherwise curl takes an error of the server for an answer.
        fs::write(folder.join(".curlrc"), "fail-with-body\nsilent\nshow-error\n").expect("room");
        let (home, servers) = (folder.clone(), cluster.addresses().join(","));
        Self { acts, home, folder, servers, variables: Vec::new() }
    }

    /// Does all that the page says, and gives what each line printed. What a page says that a line prints is
    /// compared.
    ///
    /// # Panics
    /// When a line fails or prints something else.
    #[must_use]
    pub fn done(mut self) -> Vec<Output> {
        let mut outputs = Vec::new();
        for act in std::mem::take(&mut self.acts) {
            match act {
                Act::Write { file, text } => {
                    fs::write(self.folder.join(file), text).expect("room");
                }
                Act::Run(line) => outputs.extend(self.run(&line)),
            }
        }
        outputs
    }

    fn run(&mut self, line: &str) -> Option<Output> {
        let (command, comment) =
            line.split_once("  #").map_or((line, None), |(command, comment)| (command, Some(comment.trim())));
        if let Some(folder) = command.strip_prefix("cd ") {
            self.folder.push(folder.trim());
            return None;
        }
        if let Some(name) = assigned(command) {
            let output = self.shell(&format!("{command} && printf %s \"${name}\""));
            assert_eq!(output.code, 0, "{line}: {output:?}");
            self.variables.push((name.to_owned(), output.stdout));
            return None;
        }
        let output = self.shell_in_time(command);
        let speaks = command.starts_with("quorate submit ") || command.starts_with("quorate query ");
        match comment.filter(|_| speaks) {
            Some(expected) => {
                let said = if output.stdout.is_empty() { &output.stderr } else { &output.stdout };
                assert!(is_said(said.trim(), expected), "{line}: {output:?}");
            }
            None => assert_eq!(output.code, 0, "{line}: {output:?}"),
        }
        Some(output)
    }

    /// Runs a line, and again where a page says that it is refused for a moment.
    fn shell_in_time(&self, command: &str) -> Output {
        let begun = Instant::now();
        loop {
            let output = self.shell(command);
            let is_early = command.starts_with("quorate group recover ")
                && output.stderr.contains("RECOVERY_REFUSED")
                && begun.elapsed() < wait::PATIENCE;
            if !is_early {
                return output;
            }
            thread::sleep(Duration::from_millis(100));
        }
    }

    fn shell(&self, command: &str) -> Output {
        let binary = binary();
        let own_home = PathBuf::from(env::var_os("HOME").expect("somebody runs this"));
        let path = env::var("PATH").unwrap_or_default();
        let path = format!("{}:{path}", binary.parent().expect("it is in a folder").display());
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).current_dir(&self.folder).stdin(Stdio::null());
        // What the cargo that runs this test tells its children is nothing that a reader's shell has.
        for (name, _) in env::vars_os() {
            let name = name.to_string_lossy().into_owned();
            if name.starts_with("CARGO") || name.starts_with("RUSTC") || name.starts_with("RUSTFLAGS") {
                shell.env_remove(name);
            }
        }
        // A home of the reader's own, and the toolchains and caches of this one.
        for (name, folder) in [
            ("CARGO_HOME", ".cargo"),
            ("RUSTUP_HOME", ".rustup"),
            ("XDG_CACHE_HOME", ".cache"),
            ("PYENV_ROOT", ".pyenv"),
            ("npm_config_cache", ".npm"),
        ] {
            shell.env(name, env::var_os(name).map_or_else(|| own_home.join(folder), PathBuf::from));
        }
        let output = shell
            .env("PATH", path)
            .env("HOME", &self.home)
            .env("QUORATE_SERVER", &self.servers)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .output()
            .expect("there is a shell");
        Output {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

/// Whether a command printed what its page shows. `TIME` there stands for any number.
fn is_said(said: &str, expected: &str) -> bool {
    let words = |text: &str| text.split(' ').count();
    let is_shown = |(word, shown): (&str, &str)| {
        word == shown || ["TIME", "TOKEN", "ID"].contains(&shown) && word.parse::<u64>().is_ok()
    };
    words(said) == words(expected) && said.split(' ').zip(expected.split(' ')).all(is_shown)
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The commands of `quorate` and `curl` that a page shows, and the variables that it sets, but for those that begin with one of these words.
///
/// # Panics
/// When the page is not there.
#[must_use]
pub fn commands_of(page: &str, but: &[&str]) -> Vec<String> {
    let text = fs::read_to_string(repository().join(page)).expect("the page is there");
    let acts = acts(&text).into_iter().filter_map(|act| match act {
        Act::Run(line) => Some(line),
        Act::Write { .. } => None,
    });
    let is_run = |line: &String| {
        ["quorate ", "curl "].iter().any(|program| line.starts_with(program)) || assigned(line).is_some()
    };
    acts.filter(|line| is_run(line) && !but.iter().any(|start| line.starts_with(start))).collect()
}

/// All pages of the repository, by their paths in it.
///
/// # Panics
/// When the repository cannot be read.
#[must_use]
pub fn pages() -> Vec<String> {
    let root = repository();
    let (mut folders, mut pages) = (vec![root.clone()], Vec::new());
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("the repository can be read") {
            let path = entry.expect("the repository can be read").path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if path.is_dir()
                && !path.is_symlink()
                && !name.starts_with('.')
                && !["target", "node_modules"].contains(&name.as_str())
            {
                folders.push(path);
            } else if name.ends_with(".md") {
                pages.push(path.strip_prefix(&root).expect("it is in there").display().to_string());
            }
        }
    }
    pages
}

/// The variable that a line sets, if it does nothing else.
fn assigned(line: &str) -> Option<&str> {
    let (name, value) = line.split_once('=')?;
    let is_all = value.starts_with("$(") || !value.contains(' ');
    let is_name = !name.is_empty() && name.chars().all(|letter| letter.is_ascii_uppercase() || letter == '_');
    (is_name && is_all).then_some(name)
}

/// The text between a heading of the second level and the next one.
fn section<'a>(page: &'a str, heading: &str) -> &'a str {
    let (_, behind) = page.split_once(&format!("\n## {heading}\n")).expect("the page has the section");
    behind.split("\n## ").next().unwrap_or(behind)
}

/// What a page has its reader do: the lines of its `sh` blocks, and each block behind a paragraph that begins
/// with "Put this into `FILE`".
fn acts(page: &str) -> Vec<Act> {
    let mut acts = Vec::new();
    let mut file = None;
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(rest) = line.strip_prefix("Put this into `") {
            file = rest.split('`').next().map(str::to_owned);
        } else if let Some(kind) = line.strip_prefix("```") {
            let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            if let Some(file) = file.take() {
                acts.push(Act::Write { file, text: block.join("\n") + "\n" });
            } else if kind == "sh" {
                acts.extend(
                    block.into_iter().filter(|line| !line.is_empty()).map(|line| Act::Run(line.to_owned())),
                );
            }
        }
    }
    acts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_times_may_differ_from_what_a_page_shows() {
        assert!(is_said("held 1 1767225600000", "held 1 TIME") && is_said("", ""));
        for said in ["held 2 1767225600000", "held 1 soon", "held 1", "held 1 7 8"] {
            assert!(!is_said(said, "held 1 TIME"), "{said}");
        }
    }

    #[test]
    fn a_page_is_read_as_a_reader_does() {
        let page = "# T\n```sh\nquorate a  # b\n\ncd c\n```\nPut this into `d.c`, now:\n\n```c\nint e;\n```\n```toml\nf = 1\n```\n";
        let expected = [
            Act::Run("quorate a  # b".into()),
            Act::Run("cd c".into()),
            Act::Write { file: "d.c".into(), text: "int e;\n".into() },
        ];
        assert_eq!(acts(page), expected);
    }
}
