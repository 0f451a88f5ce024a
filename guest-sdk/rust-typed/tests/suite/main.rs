//! Tests of the behavior that is specific to the Rust SDK. The probe in `tests/typed/rust` covers the
//! behavior that all SDKs share.

mod access;
mod arguments;
mod definitions;
mod event_keys;
mod failing_calls;
mod indexes;
mod messages;
mod moves;
mod ranges;
mod tables;
#[path = "../../template/src/lib.rs"]
mod template;

#[test]
fn template_lock_file_has_same_dependency_versions_as_tested_cargo_lock() {
    let packages = |lock: &'static str, plugins: &[&str]| -> Vec<_> {
        lock.split("\n\n").filter(|package| !plugins.iter().any(|plugin| package.contains(plugin))).collect()
    };
    assert_eq!(
        packages(include_str!("../../template/lock.toml"), &["\"NAME\""]),
        packages(
            include_str!("../../Cargo.lock"),
            &["\"careless", "\"probe-rust\"", "\"tpcb-rust\"", "\"user-counters\""]
        ),
        "copy the changed packages from Cargo.lock to template/lock.toml"
    );
}
