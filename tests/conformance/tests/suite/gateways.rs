//! Tests that the plugins embedded in gateways pass their scripts, and that those built from the current
//! sources do too.

use crate::components::{compiled, component};
use quorate_script::Script;
use std::fs;
use std::path::Path;

#[track_caller]
fn assert_passes_script(name: &str) {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let text = fs::read_to_string(checkout.join(format!("plugins/{name}/tests.toml"))).unwrap();
    let script = Script::parse(&text).unwrap();
    let built_in = format!("gateways/nacos/components/{name}.wasm");
    let (current, embedded) = (component(&format!("{name}.wasm")), compiled(&checkout.join(&built_in)));
    for (subject, label) in [(current, format!("plugins/{name}")), (embedded, built_in)] {
        if let Err(failures) = quorate_script::run(&subject, &script) {
            let failures: Vec<String> = failures.iter().map(ToString::to_string).collect();
            panic!("{label} fails its script:\n{}", failures.join("\n"));
        }
    }
}

#[test]
fn naming_plugin_passes_its_test_script() {
    assert_passes_script("naming");
}

#[test]
fn config_plugin_passes_its_test_script() {
    assert_passes_script("config");
}
