//! Builds and starts SOFAJRaft, and RheaKV, the key-value store built on it.

use super::{
    Nodes, Shape, Started,
    processes::{Processes, addresses},
    tools,
};
use anyhow::{Context, Result};
use std::{fs, process::Command};

/// The JDK packages that Netty and RocksDB access by reflection. Without `--add-opens`, they fall back to
/// slower paths.
const OPENED: [&str; 5] = ["java.lang", "java.nio", "java.util", "sun.nio.ch", "jdk.internal.misc"];
const REMEDY: &str = "install Maven and a JDK 17 or newer, such as Debian's maven and default-jdk-headless";

/// A peer system that is written in Java.
#[derive(Clone, Copy)]
pub(super) struct Java {
    /// The Maven module, which is a directory in `java/`.
    module: &'static str,
    node: &'static str,
    load: &'static str,
    /// The file name prefix of the JAR of the library under test.
    library: &'static str,
}

pub(super) const SOFAJRAFT: Java =
    Java { module: "sofajraft", node: "SofaJraftNode", load: "SofaJraftLoad", library: "jraft-core-" };
pub(super) const RHEAKV: Java =
    Java { module: "rheakv", node: "RheaKvStore", load: "RheaKvLoad", library: "jraft-rheakv-core-" };

impl Java {
    pub(super) fn build(&self) -> Result<String> {
        crate::figures::say(&format!("building {}: the first build takes a minute", self.module));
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
        let mut libraries = names.filter(|name| name.starts_with(self.library));
        let library = libraries.next().with_context(|| format!("Maven did not produce {}", self.library))?;
        Ok(library.trim_start_matches(self.library).trim_end_matches(".jar").to_owned())
    }

    fn java(&self, class: &str, shape: &Shape) -> Result<Command> {
        let mut command = Command::new("java");
        command.args(OPENED.map(|package| format!("--add-opens=java.base/{package}=ALL-UNNAMED")));
        command.args(shape.dataset().borders().map(|borders| format!("-Dborders={}", borders.join(","))));
        command.arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=error").arg("--class-path");
        command.arg(tools::cache()?.join("java").join(self.module).join("lib/*"));
        command.arg(format!("quorate.peers.{class}"));
        Ok(command)
    }

    pub(super) fn start(self, shape: &Shape) -> Result<Started> {
        let nodes = Processes::start(|ports, number, data| {
            let mut command = self.java(self.node, shape)?;
            command.arg(data).arg(ports.address(number)).arg(addresses(ports, 1));
            Ok(command)
        })?;
        let addresses = addresses(nodes.ports(), 1);
        Ok(Started::new(Nodes::Peer(nodes), move |shape| {
            let mut load = self.java(self.load, shape)?;
            load.arg(&addresses).arg(shape.value_bytes.to_string());
            if let Some(keys) = shape.setup.random_keys {
                load.args([keys.to_string(), shape.connections.to_string()]);
            }
            Ok(load)
        }))
    }
}
