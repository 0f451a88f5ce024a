//! Tests of secondary indexes.

mod builds;
mod definitions;
mod lookups;
mod property;
mod vectors;
mod versions;

use quorate_typed::{Plugin, testing::Harness};

const INDEX_STATE: &[u8] = b"\xfe\x05";

fn state<P: Plugin>(group: &mut Harness<P>) -> Option<Vec<u8>> {
    group.raw().pairs().into_iter().find(|pair| pair.key == INDEX_STATE).map(|pair| pair.value)
}

/// Runs the build to its end, and returns the number of steps.
fn finish_build<P: Plugin>(group: &mut Harness<P>) -> usize {
    let mut steps = 0;
    while !group.raw().timers().is_empty() {
        assert_eq!(group.advance(std::time::Duration::from_millis(10)), []);
        steps += 1;
        assert!(steps < 100, "the build does not end");
    }
    steps
}
