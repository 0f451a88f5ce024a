//! Named scenarios, and comparisons between Quorate binaries. All rounds run on the same clusters.

mod bulk;
mod catalog;
mod report;
mod rounds;
mod threads;

pub(crate) use bulk::Bulk;
pub(crate) use catalog::Scenario;
pub(crate) use threads::thread_kind;

use crate::{
    figures::{line, say},
    load::Load,
    systems::{Shape, System},
};
use anyhow::{Context, Result, ensure};
use catalog::Plan;
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

/// The options of one invocation.
pub(crate) struct Run<'a> {
    pub(crate) rounds: u32,
    pub(crate) seconds: u32,
    /// Whether throughput workloads also run uninterrupted, to measure their latency.
    pub(crate) latency: bool,
    /// Quorate binaries that replace each scenario's peer.
    pub(crate) baselines: &'a [PathBuf],
    pub(crate) shape: &'a Shape,
}

/// One side of a comparison.
#[derive(Clone, Copy)]
enum Contender<'a> {
    System(System),
    Baseline(&'a Path),
}

impl Contender<'_> {
    const QUORATE: Self = Self::System(System::Quorate);

    fn system(self) -> System {
        match self {
            Self::System(system) => system,
            Self::Baseline(_) => System::Quorate,
        }
    }

    fn title(self) -> String {
        match self {
            Self::System(system) => system.title().to_owned(),
            Self::Baseline(binary) => binary.display().to_string(),
        }
    }

    fn shape(self, shape: &Shape) -> Shape {
        match self {
            Self::System(_) => shape.clone(),
            Self::Baseline(binary) => {
                Shape { binary: Some(Path::new(".").join(binary)), settings: Vec::new(), ..shape.clone() }
            }
        }
    }
}

impl Run<'_> {
    pub(crate) async fn scenarios(&self, named: &[Scenario], bulk: &Bulk) -> Result<()> {
        let scenarios = Scenario::expand(named);
        let compared = scenarios.iter().filter(|scenario| **scenario != Scenario::Threads);
        let plans: Vec<Plan> = compared.filter_map(|scenario| scenario.plan(self.shape)).collect();
        let compared = self.compare(&plans).await;
        for contender in [Contender::QUORATE].into_iter().chain(self.baselines()) {
            let (title, shape) = (contender.title(), contender.shape(self.shape));
            if scenarios.contains(&Scenario::Threads) {
                threads::run(&title, &shape, self.rounds.saturating_mul(self.seconds)).await?;
            }
            if scenarios.contains(&Scenario::Load) {
                bulk.run(&title, &shape).await?;
            }
        }
        compared
    }

    /// Compares with the baselines under workloads from the command line.
    pub(crate) async fn loads(&self, loads: &[Load]) -> Result<()> {
        let plan = |load: &Load| Plan {
            name: load.to_string(),
            load: *load,
            shape: self.shape.clone(),
            peer: System::Quorate,
        };
        self.compare(&loads.iter().map(plan).collect::<Vec<_>>()).await
    }

    fn baselines(&self) -> impl Iterator<Item = Contender<'_>> {
        self.baselines.iter().map(|binary| Contender::Baseline(binary))
    }

    /// Runs and reports every comparison that works, then fails if any did not.
    async fn compare(&self, plans: &[Plan]) -> Result<()> {
        line(&format!("- Quorate, {}.", System::Quorate.build()?));
        let (mut rows, mut failures, mut built) = (Vec::new(), Vec::new(), BTreeSet::from([System::Quorate]));
        for plans in plans.chunk_by(Plan::shares_cluster_with) {
            let peer = self.baselines.is_empty().then_some(Contender::System(plans[0].peer));
            for other in peer.into_iter().chain(self.baselines()) {
                let name = format!("{} against {}", plans[0].name, other.title());
                let comparison = async {
                    let system = other.system();
                    if !built.contains(&system) {
                        line(&format!("- {}, {}: {}.", system.title(), system.build()?, system.differs()));
                        built.insert(system);
                    }
                    say(&format!("starting the nodes for {name}"));
                    rounds::compare(self, plans, other, &mut rows).await
                };
                if let Err(error) = comparison.await.context(name.clone()) {
                    say(&format!("{error:#}"));
                    failures.push(name);
                }
            }
        }
        report::print(&rows);
        ensure!(failures.is_empty(), "could not measure {}", failures.join(", "));
        Ok(())
    }
}
