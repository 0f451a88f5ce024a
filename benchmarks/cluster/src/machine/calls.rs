//! Measures the time to apply a command with a component, compared with native code.

use super::{
    Subjects,
    driver::{Driver, commands},
};
use crate::table::{Goal, Table, format_microseconds, microseconds};
use std::time::Duration;

/// The commands per sample. A sample is usually short enough to run without preemption.
const COMMANDS_PER_SAMPLE: usize = 500;
/// The commands per sample when each entry holds one command, which is slower.
const UNBATCHED_COMMANDS_PER_SAMPLE: usize = 100;
const SAMPLES_PER_ROUND: u32 = 50;

pub(super) fn measure(subjects: &Subjects, rounds: u32) -> Table {
    let head = ["one command", "native", "component", "vs. native", "goal"];
    let mut table = Table::new("Applying commands", &head);
    let memory_goal = Goal::MicrosecondsAtMost(0.25);
    let cases = [
        (&subjects.memory, 64, 100, memory_goal),
        (&subjects.memory, 1024, 100, memory_goal),
        (&subjects.memory, 64, 1, Goal::None),
        (&subjects.store, 64, 100, Goal::MicrosecondsAtMost(0.6)),
        (&subjects.floor, 64, 100, Goal::None),
        (&subjects.store, 1024, 100, Goal::None),
        (&subjects.store, 64, 1, Goal::MicrosecondsAtMost(8.0)),
        (&subjects.store, 1024, 1, Goal::None),
    ];
    for (subject, bytes, per_entry, goal) in cases {
        let mut component = Driver::new(subject.component.clone());
        let mut native = Driver::new(subject.native.clone());
        let total = if per_entry == 1 { UNBATCHED_COMMANDS_PER_SAMPLE } else { COMMANDS_PER_SAMPLE };
        let commands = commands(per_entry, bytes);
        let mut best = [Duration::MAX; 2];
        for _ in 0..rounds * SAMPLES_PER_ROUND {
            let times = [&mut native, &mut component]
                .map(|driver| driver.time_per_command(total / per_entry, &commands));
            best = [best[0].min(times[0]), best[1].min(times[1])];
        }
        let [native, component] = best.map(microseconds);
        let overhead = component - native;
        let label = format!("{}, {bytes} B, {per_entry} per entry", subject.name);
        table.row_with_goal(
            [label, format_microseconds(native), format_microseconds(component)],
            overhead,
            format_microseconds(overhead),
            goal,
        );
    }
    table
}
