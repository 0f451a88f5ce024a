//! Provides Helm from conda-forge, and lints the chart.

use crate::{availability::unavailable, cargo, conda, paths};
use anyhow::Result;
use std::{env, path::PathBuf, process::Command};

/// The chart's directory, relative to the checkout.
pub(crate) const CHART: &str = "packaging/helm/quorate";
const VERSION: &str = "4.2.0";
/// The environment variable that names the directory of `helm`. Tests read it too.
const DIRECTORY_VARIABLE: &str = "QUORATE_HELM";

pub(crate) fn directory() -> Result<PathBuf> {
    if let Some(directory) = env::var_os(DIRECTORY_VARIABLE) {
        return Ok(directory.into());
    }
    conda::install("kubernetes-helm", VERSION).map_err(|error| {
        unavailable(format!(
            "cannot install Helm {VERSION} from conda-forge: {error:#}; set {DIRECTORY_VARIABLE} to a directory \
             that contains `helm`"
        ))
    })
}

/// Returns a command that runs Helm in the checkout. Installs Helm unless it is cached.
pub(crate) fn command() -> Result<Command> {
    let mut command = Command::new(directory()?.join("helm"));
    command.current_dir(paths::checkout());
    Ok(command)
}

/// Makes Helm available to the tests that `command` runs.
pub(crate) fn provide(command: &mut Command) -> Result<()> {
    command.env(DIRECTORY_VARIABLE, directory()?);
    Ok(())
}

/// Lints the chart with its default values, and with every component enabled.
pub(crate) fn lint() -> Result<()> {
    for values in ["values.yaml", "ci/full-values.yaml"] {
        let values = format!("--values={CHART}/{values}");
        cargo::run(command()?.args(["lint", "--strict", "--quiet", &values, CHART]))?;
    }
    Ok(())
}
