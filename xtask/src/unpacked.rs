//! Provides the servers that tests need. Their Debian packages are unpacked into the cache, because
//! installing them would start a service.

use crate::{
    cargo::{self, succeeds},
    paths, setup,
};
use anyhow::{Context, Result};
use std::{fs, path::Path, process::Command};

/// A Debian package with programs that tests run.
pub(crate) struct Package {
    name: &'static str,
    programs: &'static [&'static str],
    /// The flag that makes each program print its version and exit.
    version_flag: &'static str,
    /// The directory of the programs within the package.
    directory: &'static str,
    /// The environment variable from which tests read that directory.
    variable: &'static str,
}

/// Prometheus, with which tests check metrics and alerts.
pub(crate) const PROMETHEUS: Package = Package {
    name: "prometheus",
    programs: &["prometheus", "promtool"],
    version_flag: "--version",
    directory: "usr/bin",
    variable: "QUORATE_PROMETHEUS",
};

/// nginx, with which tests run the load balancer configuration from the manual.
pub(crate) const NGINX: Package = Package {
    name: "nginx",
    programs: &["nginx"],
    version_flag: "-v",
    directory: "usr/sbin",
    variable: "QUORATE_NGINX",
};

impl Package {
    /// Makes the programs available to a command. Downloads them unless they are installed or cached.
    pub(crate) fn provide(&self, command: &mut Command) -> Result<()> {
        if self.programs.iter().all(|program| succeeds(Command::new(program).arg(self.version_flag))) {
            return Ok(());
        }
        let directory = paths::cache()?.join(self.name);
        if !directory.exists() {
            unpack(self.name, &directory)?;
        }
        command.env(self.variable, directory.join(self.directory));
        Ok(())
    }
}

fn unpack(name: &str, directory: &Path) -> Result<()> {
    let cache = paths::cache()?;
    fs::create_dir_all(&cache).with_context(|| format!("cannot create {}", cache.display()))?;
    let work = tempfile::tempdir_in(&cache).context("cannot create a temporary directory")?;
    let download =
        || cargo::run(Command::new("apt-get").args(["download", "--quiet", name]).current_dir(work.path()));
    // The package lists may be missing or outdated.
    download().or_else(|error| {
        if setup::is_root() { setup::update_package_lists().and_then(|()| download()) } else { Err(error) }
    })?;
    let mut files = fs::read_dir(work.path())?.filter_map(|file| Some(file.ok()?.path()));
    let package = files.find(|file| file.extension().is_some_and(|extension| extension == "deb"));
    let unpacked = work.path().join("unpacked");
    cargo::run(
        Command::new("dpkg-deb")
            .arg("--extract")
            .arg(package.context("apt-get did not download a package")?)
            .arg(&unpacked),
    )?;
    // Rename last, so that the cache never contains a partial extraction.
    fs::rename(&unpacked, directory).with_context(|| format!("cannot create {}", directory.display()))
}
