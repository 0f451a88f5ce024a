//! Measures the placement driver on a cluster that is too large to simulate with Raft.
//!
//! The catalog, the reporters, the driver and the planner are real. Calls and moves complete instantly.

mod cluster;
mod join;

pub use join::{JoinResult, deviation_percent};

use cluster::{Cluster, ZONES};
use quorate_placement::{PlanOptions, plan};
use quorate_types::NodeId;
use std::time::{Duration, Instant};

/// Each timing is the median of this many runs.
const RUNS: usize = 7;

/// The result of [`measure`].
#[derive(Clone, Debug)]
pub struct Measurements {
    /// The timings for a balanced cluster, a dead node, a dead zone and a new node, in this order.
    pub timings: Vec<Timing>,
    pub join: JoinResult,
}

/// The wall-clock time of one plan.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    pub situation: &'static str,
    /// The time to build the planner's facts from the catalog and the reports.
    pub facts: Duration,
    /// The time to plan from those facts.
    pub plan: Duration,
    /// The number of decisions in the plan.
    pub decisions: usize,
}

/// Measures groups of three replicas, of varying size and load, on nodes in three zones. `nodes` includes the node
/// that joins last.
///
/// # Errors
///
/// Fails with fewer than two nodes per zone before the join, if the cluster exceeds the catalog's limits, or if the
/// planner does not converge.
pub fn measure(nodes: u64, groups: u64) -> Result<Measurements, String> {
    if nodes <= 2 * ZONES {
        return Err(format!("the model needs more than {} nodes", 2 * ZONES));
    }
    let mut cluster = Cluster::new(nodes - 1, groups)?;
    let mut timings = vec![
        time("balanced", &cluster, |_| false),
        time("dead node", &cluster, |node| node.0 == nodes - 1),
        time("dead zone", &cluster, |node| node.0.is_multiple_of(ZONES)),
    ];
    cluster.register(NodeId(nodes))?;
    timings.push(time("new node", &cluster, |_| false));
    let (mut driver, now) = cluster.informed_driver(|_| false);
    let join = join::balance(driver.inspect(now, &cluster.view()).facts, NodeId(nodes))?;
    Ok(Measurements { timings, join })
}

fn time(situation: &'static str, cluster: &Cluster, is_dead: impl Fn(NodeId) -> bool) -> Timing {
    let (mut driver, now) = cluster.informed_driver(is_dead);
    let (facts_time, facts) = median(|| driver.inspect(now, &cluster.view()).facts);
    let (plan_time, plan) = median(|| plan(&facts, PlanOptions::all(&facts.settings)));
    Timing { situation, facts: facts_time, plan: plan_time, decisions: plan.decisions.len() }
}

/// Returns the median duration of `work`, including the time to drop its result, and one of the results.
fn median<T>(mut work: impl FnMut() -> T) -> (Duration, T) {
    let mut times: [Duration; RUNS] = std::array::from_fn(|_| {
        let started = Instant::now();
        drop(std::hint::black_box(work()));
        started.elapsed()
    });
    times.sort_unstable();
    (times[RUNS / 2], work())
}
