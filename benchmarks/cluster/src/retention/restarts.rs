//! Compares the restart times of the full node and the baseline.

use super::{
    Arguments,
    side::{Side, Stop},
    workload::Workload,
};
use crate::{
    figures::{format_spread, log_progress, median, milliseconds, print_line},
    goals::Goals,
    process::peak_bytes,
};

/// The goal for the full node's restart time, relative to the baseline's.
const RATIO_MAX: f64 = 2.0;
/// The number of commands before each stop, so that the node has recent writes to recover.
const COMMANDS_BEFORE_STOP: u64 = 10_000;

/// `filled` is the workload of the fill. Both nodes are running before and afterwards. Returns each side's highest
/// peak memory among the restarted processes, in bytes.
pub(super) async fn run(
    arguments: &Arguments,
    sides: &mut [Side; 2],
    filled: &Workload,
    goals: &mut Goals,
) -> [u64; 2] {
    // Only one node runs at a time, so that its background work cannot delay the other's start.
    for side in &mut *sides {
        side.stop(Stop::Shutdown);
    }
    let mut peaks = [0_u64; 2];
    for (name, stop) in [("SIGTERM", Stop::Shutdown), ("SIGKILL", Stop::Kill)] {
        log_progress(&format!("restarts after {name}"));
        let mut times_ms = [Vec::new(), Vec::new()];
        for round in 0..=arguments.rounds {
            for ((side, times_ms), peak) in sides.iter_mut().zip(&mut times_ms).zip(&mut peaks) {
                let time = side.start_again(Some(filled)).await;
                // The first start does not follow this kind of stop, and may find the page cache empty.
                if round > 0 {
                    times_ms.push(milliseconds(time));
                }
                let has_keys = side.is_full();
                side.submit(filled, COMMANDS_BEFORE_STOP, arguments.callers, has_keys).await;
                *peak = peak_bytes(side.process()).max(*peak);
                side.stop(stop);
            }
        }
        let [baseline, full] = times_ms;
        print_line(&format!("restart time after {name}; median (min to max):"));
        print_line(&format!("  baseline: {} ms", format_spread(&baseline, 0)));
        print_line(&format!("  full: {} ms", format_spread(&full, 0)));
        goals.require_at_most("ratio", median(&full) / median(&baseline), RATIO_MAX, 2);
    }
    for (side, peak) in sides.iter_mut().zip(&mut peaks) {
        side.start_again(Some(filled)).await;
        *peak = peak_bytes(side.process()).max(*peak);
    }
    peaks
}
