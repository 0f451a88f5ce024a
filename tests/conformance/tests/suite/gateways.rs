//! Tests that the plugins embedded in gateways pass their scripts, and that those built from the current
//! sources do too.

use crate::components::{compiled, component};
use quorate_script::Script;
use std::fs;
use std::path::Path;

#[track_caller]
fn follows(name: &str) {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let text = fs::read_to_string(checkout.join(format!("plugins/{name}/tests.toml"))).unwrap();
    let script = Script::parse(&text).unwrap();
    let built_in = format!("gateways/nacos/components/{name}.wasm");
    let (now, built_in_now) = (component(&format!("{name}.wasm")), compiled(&checkout.join(&built_in)));
    for (subject, what) in [(now, format!("plugins/{name}")), (built_in_now, built_in)] {
        if let Err(failures) = quorate_script::run(&subject, &script) {
            let failures: Vec<String> = failures.iter().map(ToString::to_string).collect();
            panic!("{what} fails its script:\n{}", failures.join("\n"));
        }
    }
}

#[test]
fn naming_follows_its_script() {
    follows("naming");
}

#[test]
fn config_follows_its_script() {
    follows("config");
}
