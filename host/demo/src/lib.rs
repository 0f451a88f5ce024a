//! What `quorate demo` does: the main job on three real processes, and a check of all that was promised.
//!
//! A [`Demo`] stores packages in one group and counts in another, kills the leader of that one meanwhile,
//! starts it again, and checks that nothing was lost or applied twice, that all replicas are equal, and that
//! another team on the cluster sees nothing of it. In the end all nodes move to other addresses, and have to go
//! on. All connections are over TLS.

mod checks;
mod crash;
mod error;
mod facts;
mod groups;
mod interruption;
mod load;
mod moved;
mod outcomes;
mod packages;
mod pause;
mod plugins;
mod progress;
mod queries;
mod replicas;
mod report;
mod scenario;
mod tenants;
mod work;

#[cfg(test)]
mod tests;

pub use checks::Check;
pub use crash::Crash;
pub use error::{DemoError, DemoFailure};
pub use groups::COUNTER;
pub use packages::{Packages, built_in_packages, packages};
pub use plugins::Plugins;
pub use quorate_cluster::{ClusterError, wait::TimedOut};
pub use report::{DemoReport, GroupRow, LeaderRow};

use interruption::Interruption;
use progress::Progress;
use quorate_cluster::{Cluster, Settings};
use std::path::PathBuf;

/// What the demo is done with.
#[derive(Clone, Debug)]
pub struct Demo {
    /// The `quorate` binary that the nodes run.
    pub binary: PathBuf,
    /// The plugins that are uploaded.
    pub plugins: Plugins,
    /// What is stored.
    pub packages: Packages,
    /// How many times the counter is incremented: 100 or more, since the leader is killed at half of them.
    pub increments: u64,
    /// Whether the folder with the data and the logs of the nodes stays, also when all went well.
    pub keep: bool,
    /// Whether standard error is told what happens.
    pub tells: bool,
}

impl Demo {
    /// Does it all, and leaves no process behind. From here on SIGINT, SIGTERM and SIGHUP end the demo
    /// instead of this process.
    ///
    /// # Errors
    /// When it does not come to its checks. Checks that do not hold are no error.
    pub async fn run(self) -> Result<DemoReport, DemoFailure> {
        let without_folder = |error| DemoFailure { error, folder: None };
        let mut interruption = Interruption::listen().map_err(without_folder)?;
        let settings = Settings { encrypted: true, ..Settings::default() };
        let mut cluster = Cluster::prepare("demo", &self.binary, &settings)
            .map_err(|error| without_folder(error.into()))?;
        let outcome = tokio::select! {
            biased;
            interrupted = interruption.came() => Err(interrupted),
            facts = scenario::run(&mut cluster, &self, Progress::new(self.tells)) => facts,
        };
        let outcome = outcome.map(|facts| DemoReport::from(&facts));
        let keep = match &outcome {
            Ok(report) => self.keep || !report.held,
            Err(DemoError::Interrupted(_)) => self.keep,
            Err(_) => true,
        };
        let folder = keep.then(|| cluster.folder().to_owned());
        if keep {
            cluster.keep_folder();
        }
        match outcome {
            Ok(report) => Ok(DemoReport { folder, ..report }),
            Err(error) => Err(DemoFailure { error, folder }),
        }
    }
}
