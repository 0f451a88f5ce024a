//! Runs the test script of the `bank` example.

use crate::components::component;
use quorate_script::{Script, run, run_resharding};
use quorate_types::Partitioning::{Hashed, Ordered};

#[test]
fn bank_passes_its_script_with_and_without_resharding() {
    let script = Script::parse(include_str!("../../../../examples/plugins/bank/tests.toml")).unwrap();
    let bank = component("bank.wasm");
    run(&bank, &script).unwrap();
    assert!(run_resharding(&bank, &script, &[Ordered, Hashed]).unwrap() > 0);
}
