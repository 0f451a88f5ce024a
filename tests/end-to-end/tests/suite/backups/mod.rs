//! Tests of backup, restore, fork and replay through the command line.

mod archive;
mod callers;
mod create;
mod demo;
mod faults;
mod fork;
mod import;
mod manual;
mod quotas;
mod recovery;
mod replay;
mod restore;
mod restore_cluster;
mod retained;
mod run;
mod s3_server;
mod secrets;
mod sharded;
mod trust;
mod undelete;
mod workload;

use quorate_end_to_end::{BackgroundProcess, Cluster, Output, Settings, binary, quorate_in};
use serde_json::Value;
use std::{
    fs, mem,
    path::{Path, PathBuf},
    process::Command,
};

/// A cluster and an encrypted archive.
///
/// Commands are given as one line without `quorate`, and run in the cluster's temporary directory. Single quotes
/// group words, and the word `ARCHIVE` expands to [`Fixture::archive_arguments`].
struct Fixture {
    cluster: Cluster,
    /// The archive's location and options. Copy them to another fixture to restore into another cluster.
    archive_arguments: Vec<String>,
}

impl Fixture {
    /// Starts a cluster without groups.
    async fn start(nodes: u64) -> Self {
        Self::start_with(Settings { nodes, ..Settings::default() }).await
    }

    async fn start_with(settings: Settings) -> Self {
        let mut fixture =
            Self { cluster: Cluster::start_with(settings).await, archive_arguments: Vec::new() };
        let [archive, key] = [fixture.archive(), fixture.key()].map(|path| path.display().to_string());
        fixture.ok(&format!("backup key create '{key}'"));
        fixture.archive_arguments = vec![archive, "--key-file".to_owned(), key];
        fixture
    }

    /// Creates the store machine `test/pairs` (plugin `kv`) and the memory machine `test/count` (plugin `counter`).
    async fn with_groups(self) -> Self {
        for (group, plugin) in [("pairs", "kv"), ("count", "counter")] {
            self.cluster.upload(plugin).await;
            self.cluster.create(group, plugin).await;
        }
        self
    }

    /// Returns the path of `name` in the commands' working directory.
    fn path(&self, name: &str) -> PathBuf {
        self.cluster.directory().join(name)
    }

    /// The archive's directory, which the first backup creates.
    fn archive(&self) -> PathBuf {
        self.path("archive")
    }

    fn key(&self) -> PathBuf {
        self.path("backup.key")
    }

    /// The archive's files whose paths contain `part`, such as `/chunks/`, sorted.
    fn objects(&self, part: &str) -> Vec<PathBuf> {
        let mut files = files_under(&self.archive());
        files.retain(|file| file.to_string_lossy().contains(part));
        files.sort();
        files
    }

    fn run(&self, line: &str) -> Output {
        self.run_with_input(line, "")
    }

    fn run_with_input(&self, line: &str, input: &str) -> Output {
        quorate_in(
            self.cluster.directory(),
            &self.cluster.addresses().join(","),
            &self.arguments(line),
            input,
        )
    }

    /// Runs a command that must succeed, and returns its trimmed standard output.
    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, 0, "quorate {line}\n{}{}", output.stdout, output.stderr);
        output.stdout.trim().to_owned()
    }

    /// Runs a command that must succeed, with JSON output.
    #[track_caller]
    fn json(&self, line: &str) -> Value {
        let text = self.ok(&format!("{line} --output json"));
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("quorate {line}: {error}\n{text}"))
    }

    /// Runs a command that must fail with `reason`, and returns its standard error.
    #[track_caller]
    fn fails(&self, line: &str, reason: &str) -> String {
        let output = self.run(line);
        assert!(
            output.code > 0 && output.stderr.contains(reason),
            "quorate {line}: expected {reason}: {output:?}"
        );
        output.stderr
    }

    /// Starts a command without waiting for it.
    fn spawn(&self, line: &str) -> BackgroundProcess {
        let mut command = Command::new(binary());
        command.args(self.arguments(line)).current_dir(self.cluster.directory());
        command.env("QUORATE_SERVER", self.cluster.addresses().join(",")).env_remove("RUST_LOG");
        BackgroundProcess::spawn(&mut command, self.cluster.directory())
    }

    fn arguments(&self, line: &str) -> Vec<String> {
        let expand = |word| if word == "ARCHIVE" { self.archive_arguments.clone() } else { vec![word] };
        words(line).into_iter().flat_map(expand).collect()
    }
}

fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quoted) = (Vec::new(), String::new(), false);
    for character in line.chars().chain([' ']) {
        match character {
            '\'' => quoted = !quoted,
            ' ' if !quoted => words.push(mem::take(&mut word)),
            _ => word.push(character),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

fn files_under(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files_under(&path) } else { vec![path] }).collect()
}

/// Returns a file's bytes as text, after decompressing them if they are an unencrypted archive object.
pub(crate) fn searchable_text(bytes: &[u8]) -> String {
    if bytes.starts_with(b"QRBK\x02\x00") {
        let content = zstd::decode_all(&bytes[48..bytes.len() - 16]).expect("a Zstandard frame");
        return String::from_utf8_lossy(&content).into_owned();
    }
    String::from_utf8_lossy(bytes).into_owned()
}
