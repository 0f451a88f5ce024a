//! Follows `docs/plugins/simulate.md` on a copy of `examples/shop`.

use quorate_end_to_end::{quorate_in, skip_if_unbuildable};
use std::{fs, path::Path, process::Command};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

fn git_apply(directory: &Path, options: &[&str], patch: &Path) {
    let status = Command::new("git").current_dir(directory).arg("apply").args(options).arg(patch).status();
    assert!(status.expect("git runs").success(), "{} does not apply", patch.display());
}

#[test]
fn planted_bugs_apply_to_the_examples() {
    for entry in fs::read_dir(Path::new(ROOT).join("tests/application-bugs")).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.extension().is_some_and(|extension| extension == "patch") {
            git_apply(Path::new(ROOT), &["--check"], &path);
        }
    }
}

#[test]
fn double_charge_is_found_and_its_script_passes_after_the_fix() {
    if skip_if_unbuildable("js") {
        return;
    }
    let root = tempfile::tempdir().expect("a directory");
    let shop = root.path().join("examples/shop");
    fs::create_dir_all(&shop).expect("a directory");
    let mut copy = Command::new("cp");
    copy.current_dir(Path::new(ROOT).join("examples/shop"));
    copy.args(["-RL", "checks", "orders", "stock", "quorate-app.toml", "simulation.toml"]).arg(&shop);
    assert!(copy.status().expect("cp runs").success());
    let run = |line: &str, code| {
        let output = quorate_in(&shop, "127.0.0.1:1", &line.split(' ').collect::<Vec<_>>(), "");
        assert_eq!(output.code, code, "{line}: {output:?}");
        output
    };
    fs::write(shop.join("invalid.toml"), "calls = 0").expect("written");
    assert!(run("simulate --config invalid.toml", 2).stderr.contains("invalid.toml: calls"));

    let patch = Path::new(ROOT).join("tests/application-bugs/retry-as-new-call.patch");
    git_apply(root.path(), &[], &patch);
    // More faults save seeds, which are slow in a debug build.
    let config = fs::read_to_string(shop.join("simulation.toml")).expect("a file");
    fs::write(shop.join("simulation.toml"), config + "[faults]\nlate_answer = 8\nunknown = 4\n")
        .expect("written");
    let report: serde_json::Value = run("simulate --output=json", 1).stdout.parse().expect("JSON");
    let steps = report["failure"]["steps"].as_array().expect("a failure").len();
    let message = report["failure"]["message"].as_str().expect("a message");
    assert!(steps <= 15 && message.contains("charged"), "{report}");
    let replayed = run("plugin test simulation-failure.toml", 1).stderr;
    assert!(replayed.contains(&format!("step {steps} (")) && replayed.contains(message), "{replayed}");

    git_apply(root.path(), &["--reverse"], &patch);
    run("plugin test simulation-failure.toml", 0);
    let trace = run("simulate --seed 1 --trace", 0).stdout;
    let row = r#"row stock.items["tea"] = {"available":20,"price":300,"reserved":0}"#;
    assert!(trace.starts_with("  1. [1001 ms] {") && trace.contains(row), "{trace}");
}
