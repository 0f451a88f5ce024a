//! Declares what the template of a fuzz target imports, so that linting it needs no instrumented build.

extern crate self as harness;
extern crate self as libfuzzer_sys;

fn seeds() -> Vec<Vec<u8>> {
    Vec::new()
}

fn run(_input: &[u8]) -> bool {
    true
}

macro_rules! fuzz_target {
    (init: $init:expr, $run:expr) => {
        pub fn start() -> fn(&[u8]) {
            $init;
            $run
        }
    };
}
use fuzz_target;

#[allow(unused_attributes, reason = "the template is the root of a crate")]
#[path = "../../fuzz/package/target.rs"]
pub mod target;
