//! Builds and starts SOFAJRaft, and RheaKV, the key-value store built on it.

use super::{
    BenchConfig, Nodes, RunningSystem,
    processes::{Processes, addresses},
    tools,
};
use anyhow::{Context, Result};
use std::{fs, process::Command};

/// The JDK packages that Netty and RocksDB access by reflection. Without `--add-opens`, they fall back to
/// slower paths.
const OPENED_PACKAGES: [&str; 5] = ["java.lang", "java.nio", "java.util", "sun.nio.ch", "jdk.internal.misc"];
const REMEDY: &str = "install Maven 3.10 and JDK 25, or newer ones";

/// A peer system that is written in Java.
#[derive(Clone, Copy)]
pub(super) struct JavaPeer {
    /// The Maven module, which is a directory in `java/`.
    module: &'static str,
    node_class: &'static str,
    load_class: &'static str,
    /// The file name prefix of the JAR of the library under test.
    jar_prefix: &'static str,
}

pub(super) const SOFAJRAFT: JavaPeer = JavaPeer {
    module: "sofajraft",
    node_class: "SofaJraftNode",
    load_class: "SofaJraftLoad",
    jar_prefix: "jraft-core-",
};
pub(super) const RHEAKV: JavaPeer = JavaPeer {
    module: "rheakv",
    node_class: "RheaKvStore",
    load_class: "RheaKvLoad",
    jar_prefix: "jraft-rheakv-core-",
};

impl JavaPeer {
    pub(super) fn build(&self) -> Result<String> {
        crate::figures::print_progress(&format!("building {}: the first build takes a minute", self.module));
        tools::run(Command::new("java").arg("--version"), REMEDY)?;
        let mut maven = Command::new("mvn");
        maven.args([
            "--batch-mode",
            "--quiet",
            "-Dstyle.color=never",
            "--also-make",
            "--projects",
            self.module,
        ]);
        let cache = tools::cache()?;
        maven.arg(format!("-Dmaven.repo.local={}", cache.join("maven").display()));
        maven.arg(format!("-Dfolder={}", cache.join("java").display())).arg("package");
        tools::run(maven.current_dir(tools::source("java")), REMEDY)?;
        self.version()
    }

    /// Returns the library's version, taken from the name of its JAR.
    fn version(&self) -> Result<String> {
        let files = fs::read_dir(tools::cache()?.join("java").join(self.module).join("lib"))?;
        let names = files.filter_map(|file| file.ok()?.file_name().into_string().ok());
        let mut libraries = names.filter(|name| name.starts_with(self.jar_prefix));
        let library =
            libraries.next().with_context(|| format!("Maven did not produce {}", self.jar_prefix))?;
        Ok(library.trim_start_matches(self.jar_prefix).trim_end_matches(".jar").to_owned())
    }

    fn java_command(&self, class: &str, config: &BenchConfig) -> Result<Command> {
        let mut command = Command::new("java");
        // An overloaded node writes thread dumps to its working directory.
        command.current_dir(tools::cache()?.join("java"));
        command.args(OPENED_PACKAGES.map(|package| format!("--add-opens=java.base/{package}=ALL-UNNAMED")));
        command.args(
            config.dataset().split_keys().map(|split_keys| format!("-Dborders={}", split_keys.join(","))),
        );
        command.arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=error").arg("--class-path");
        command.arg(tools::cache()?.join("java").join(self.module).join("lib/*"));
        command.arg(format!("quorate.peers.{class}"));
        Ok(command)
    }

    pub(super) fn start(self, config: &BenchConfig) -> Result<RunningSystem> {
        let nodes = Processes::start(|ports, number, data| {
            let mut command = self.java_command(self.node_class, config)?;
            command.arg(data).arg(ports.address(number)).arg(addresses(ports, 1));
            Ok(command)
        })?;
        let addresses = addresses(nodes.ports(), 1);
        Ok(RunningSystem::new(Nodes::Peer(nodes), move |config| {
            let mut load = self.java_command(self.load_class, config)?;
            load.arg(&addresses).arg(config.value_bytes.to_string());
            if let Some(keys) = config.setup.random_keys {
                load.args([keys.to_string(), config.connections.to_string()]);
            }
            Ok(load)
        }))
    }
}
