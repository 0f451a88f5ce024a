//! Times the planner on the simulator's model of a large cluster, and on a model a tenth of that size.

use super::{Arguments, Goals};
use crate::figures::{milliseconds, print_line, ratio};
use quorate_simulation::large_cluster::measure;

pub(super) fn run(arguments: &Arguments, goals: &mut Goals) {
    let (nodes, groups) = (arguments.model_nodes, arguments.model_groups);
    print_line(&format!("Planning for {nodes} nodes and {groups} groups"));
    let (small, large) = match (measure(nodes / 10, groups / 10), measure(nodes, groups)) {
        (Ok(small), Ok(large)) => (small, large),
        (Err(error), _) | (_, Err(error)) => {
            return goals.require(&format!("the model failed: {error}"), false);
        }
    };
    for (small, large) in small.timings.iter().zip(&large.timings) {
        print_line(&format!(
            "  {}: {} decisions, {:.1} ms to collect the facts",
            large.situation,
            large.decisions,
            milliseconds(large.facts)
        ));
        goals.require_at_most("  milliseconds per plan", milliseconds(large.plan), 200.0, 1);
        goals.require_at_most("  relative to a tenth of the size", ratio(large.plan, small.plan), 15.0, 1);
    }
    let join = large.join;
    print_line(&format!("  after a node joins: {} moves, {} leader transfers", join.moves, join.transfers));
    goals.require_at_most(
        "  moves, relative to the fewest possible",
        join.moves as f64 / join.moves_min as f64,
        1.2,
        2,
    );
    goals.require_at_most(
        "  replicas, largest deviation within a zone in %",
        join.replica_deviation_percent,
        10.0,
        1,
    );
    goals.require_at_most(
        "  leaders, largest deviation from the mean in %",
        join.leader_deviation_percent,
        10.0,
        1,
    );
}
