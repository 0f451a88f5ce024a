//! Tests that `quorate replay` reports exactly what the cluster answered.

use super::Fixture;
use quorate_end_to_end::{Walkthrough, component, wait};
use serde_json::{Value, json};
use std::fs;

/// Returns the log index in a command's JSON output or in a replay record.
fn index(answer: &Value) -> u64 {
    answer["index"].as_u64().expect("it has an index")
}

fn json_lines(text: &str) -> impl Iterator<Item = Value> {
    text.lines().map(|line| serde_json::from_str(line).expect("each line is JSON"))
}

pub(super) fn records(text: &str, kind: &str) -> Vec<Value> {
    json_lines(text).filter_map(|line| line.get(kind).cloned()).collect()
}

/// Pipelines commands, so that they share entries, and returns their answers.
fn submit(fixture: &Fixture, group: &str, commands: &str) -> Vec<Value> {
    let output =
        fixture.run_with_input(&format!("submit {group} --lines - --replies --output json"), commands);
    let answers: Vec<_> = json_lines(&output.stdout).filter(|line| line.get("ordinal").is_some()).collect();
    assert_eq!(answers.len(), commands.lines().count(), "{output:?}");
    answers
}

fn replay(fixture: &Fixture, options: &str, kind: &str) -> Vec<Value> {
    records(&fixture.ok(&format!("replay ARCHIVE {options} --output json")), kind)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archived_history_replays_without_cluster() {
    let mut fixture = Fixture::start(1).await.with_groups().await;
    fixture.cluster.upload("faulty").await;
    fixture.cluster.create("faulty", "faulty").await;
    for plugin in ["faulty", "second-kv", "second-counter"] {
        fs::copy(component(plugin), fixture.path(&format!("{plugin}.wasm"))).expect("the plugin is built");
    }
    fixture.ok("plugin upload test/counter@next second-counter.wasm --timeout 60s");
    fixture.ok("group checkpoints test/faulty background");
    let archiver = fixture.spawn("backup run ARCHIVE --tenant test --continuous");
    wait::until("every group has a base", || async {
        if fixture.objects("/base/").len() >= 3 { Ok(()) } else { Err(archiver.log()) }
    })
    .await;

    let mut faulty = submit(&fixture, "test/faulty", "set a\nrandom\ngroup\ntime\nset-and b trap\nreject no");
    fixture.ok("group snapshot test/faulty");
    faulty.extend(submit(&fixture, "test/faulty", "emit news \u{1b}[2J\npanic oops\nrandom"));
    let mut count = submit(&fixture, "test/count", "add 13");
    count.extend(submit(&fixture, "test/count", "add 1\ntrap"));
    fixture.ok("group upgrade test/count test/counter@next --timeout 60s");
    let mut pairs = submit(&fixture, "test/pairs", "put price 10");
    pairs.extend(submit(&fixture, "test/pairs", "put flag up"));
    pairs.extend(submit(&fixture, "test/pairs", "delete flag"));
    fixture.ok("backup create ARCHIVE --tenant test");

    fixture.ok("group set test/faulty --limit reply_bytes_max=2000");
    faulty.extend(submit(&fixture, "test/faulty", "huge-reply 3000\nposition"));
    count.extend(submit(&fixture, "test/count", "add 2"));
    let noise = "merge other x\n".repeat(50);
    let burst =
        submit(&fixture, "test/pairs", &format!("{noise}put price 0\n{noise}create migrated-from me"));
    assert_eq!(archiver.terminate().await.code, 0);
    fixture.cluster.node_mut(1).kill();

    lists_the_original_answers(&fixture, "test/faulty", &faulty);
    lists_the_original_answers(&fixture, "test/count", &count);
    shows_effects_and_steps(&fixture, &pairs);
    explains_traps_and_profiles(&fixture, &pairs);
    queries_past_states(&fixture, &pairs);
    bisects(&fixture, &pairs, &burst);
    compares_plugins(&fixture, index(&count[1]));
    assert!(fixture.json("backup verify ARCHIVE --replay")["replayed_entries"].as_u64() > Some(10));
    refuses_bad_input(&fixture, &pairs);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_of_snapshots_and_slices_are_explained_by_the_node_and_the_replay() {
    let fixture = Fixture::start(1).await;
    fixture.cluster.upload("ledger-memory").await;
    for (group, options) in
        [("saves", "--limit fuel_per_snapshot=100000"), ("trap", "--ordered"), ("stuck", "--ordered")]
    {
        fixture.ok(&format!("group create test/{group} --plugin test/ledger-memory@1 {options}"));
        fixture.ok(&format!("submit test/{group} --key !{group} 'add !{group} 1'"));
    }
    let archiver = fixture.spawn("backup run ARCHIVE --tenant test --continuous");
    wait::until("every group has a base", || async {
        if fixture.objects("/base/").len() >= 3 { Ok(()) } else { Err(archiver.log()) }
    })
    .await;
    let shows = async |line: &str, texts: &[&str]| {
        wait::until(line, async || {
            let output = fixture.run(line);
            if texts.iter().all(|text| output.stdout.contains(text)) {
                Ok(())
            } else {
                Err(format!("{output:?}"))
            }
        })
        .await;
    };

    fixture.ok("submit test/saves 'pad big 10000000'");
    fixture.fails("group snapshot test/saves", "SNAPSHOT_FAILED");
    shows("group logs test/saves --traps", &["save: ", "--limit fuel_per_snapshot="]).await;
    shows("replay ARCHIVE test/saves", &["\n  failed: ", "\n    at ", "\n    in save"]).await;
    let last = index(&fixture.json("submit test/saves 'add a 1'"));
    let switch = format!("replay ARCHIVE test/saves --from {last} --plugin ledger.wasm");
    fs::copy(component("ledger-memory"), fixture.path("ledger.wasm")).expect("the plugin is built");
    wait::until("the switch traps", async || {
        let error = fixture.run(&switch).stderr;
        if error.contains("in save: ") { Ok(()) } else { Err(error) }
    })
    .await;

    let ranges = fixture.json("group ranges test/trap");
    let range = ranges["ranges"][0]["name"].as_str().expect("a range");
    fixture.fails("group split test/trap --at !", "RESHARDING_FAILED");
    shows("group logs test/trap --traps", &["release: ", "release crashed"]).await;
    let failed = ["\n  failed: `release` trapped", "\n    at ", "\n    in release"];
    shows(&format!("replay ARCHIVE {range}"), &failed).await;

    fixture.ok("group split test/stuck --at ! --no-wait");
    shows("group ranges test/stuck", &["no range adopts this account"]).await;
    fixture.ok("token create ops --role operator --out ops.token");
    let as_operator = "group ranges test/stuck --token-file ops.token";
    shows(as_operator, &["a plugin that can adopt it"]).await;
    assert!(!fixture.ok(as_operator).contains("no range adopts"));
}

fn lists_the_original_answers(fixture: &Fixture, group: &str, answers: &[Value]) {
    let calls = replay(fixture, &format!("{group} --from {}", index(&answers[0])), "call");
    let fields = |call: &Value| {
        ["index", "ordinal", "time_ms", "outcome", "reply", "rejection", "trap", "fuel"]
            .map(|name| call[name].clone())
    };
    for answer in answers {
        assert!(calls.iter().any(|call| fields(call) == fields(answer)), "{answer} is not in {calls:#?}");
    }
}

fn shows_effects_and_steps(fixture: &Fixture, pairs: &[Value]) {
    let text = fixture.ok("replay ARCHIVE test/faulty");
    for expected in ["event news: \\u{1b}[2J", "\n  log error: ", "checkpoint", "reconfiguration"] {
        assert!(text.contains(expected), "{expected} is not in {text}");
    }
    let line = format!("replay ARCHIVE test/pairs --from {} --step --output json", index(&pairs[1]));
    let stepped = fixture.run_with_input(&line, "query get flag\r\n\r\nq\r\n").stdout;
    assert_eq!(records(&stepped, "answer")[0]["reply"], "up");
    assert_eq!(records(&stepped, "call").len(), 2);
}

fn explains_traps_and_profiles(fixture: &Fixture, pairs: &[Value]) {
    let text = fixture.ok("replay ARCHIVE test/faulty");
    assert!(text.contains("oops\n    at ") && text.contains("\n    in apply\n"), "{text}");
    // A replay also compares the digests that the cluster recorded.
    assert_eq!(fixture.ok("replay ARCHIVE test/faulty --profile fuel.json"), text);

    let span = format!("test/pairs --from {0} --to {0} --profile fuel.json", index(&pairs[1]));
    let calls = replay(fixture, &span, "call");
    let profile: Value =
        fs::read_to_string(fixture.path("fuel.json")).expect("a file").parse().expect("JSON");
    assert_eq!(profile["profiles"][0]["endValue"], calls[0]["fuel"], "only the selected entry is profiled");
}

fn queries_past_states(fixture: &Fixture, pairs: &[Value]) {
    let flag_at = |answer| format!("replay ARCHIVE test/pairs --index {} --query 'get flag'", index(answer));
    assert_eq!(fixture.ok(&flag_at(&pairs[1])), "up");
    assert_eq!(fixture.run(&flag_at(&pairs[2])).code, 3);
    assert_eq!(fixture.ok("replay ARCHIVE test/faulty --query get"), "a");
}

fn bisects(fixture: &Fixture, pairs: &[Value], burst: &[Value]) {
    let changes =
        replay(fixture, &format!("test/pairs --from {} --bisect 'get price'", index(&pairs[0])), "change");
    let bad = &burst[50];
    let expected = json!({
        "index": bad["index"],
        "ordinal": bad["ordinal"],
        "time_ms": bad["time_ms"],
        "command": "put price 0",
        "before": { "outcome": "reply", "reply": "10" },
        "after": { "outcome": "reply", "reply": "0" },
        "restore_index": index(bad) - 1,
        "other_commands": burst.iter().filter(|answer| index(answer) == index(bad)).count() - 1,
    });
    assert_eq!(changes, [expected]);

    // The flag is absent in both bases, so only `--every` checks the entries between them.
    assert!(replay(fixture, "test/pairs --bisect 'get flag'", "change").is_empty());
    let changes = replay(fixture, "test/pairs --bisect 'get flag' --every", "change");
    assert_eq!(changes.iter().map(index).collect::<Vec<_>>(), [index(&pairs[1]), index(&pairs[2])]);
}

fn compares_plugins(fixture: &Fixture, after_thirteen: u64) {
    // This history has random numbers and positions, which a shifted index would change.
    assert_eq!(replay(fixture, "test/faulty --plugin faulty.wasm", "summary")[0]["differences"], 0);

    let output = fixture.run("replay ARCHIVE test/pairs --plugin second-kv.wasm --output json");
    let differences = records(&output.stdout, "difference");
    assert_eq!((output.code, differences.len()), (1, 1), "{output:?}");
    assert_eq!(differences[0]["command"], "create migrated-from me");
    assert_eq!(differences[0]["candidate"]["outcome"], "rejection");

    // The replies are equal, but this version emits no events.
    let output = fixture.run("replay ARCHIVE test/count --plugin second-counter.wasm");
    assert!(output.stdout.contains("recorded   event changed: 13\n"), "{output:?}");

    // This version's migration traps on the value 13.
    let line = format!("replay ARCHIVE test/count --from {after_thirteen} --plugin second-counter.wasm");
    assert!(fixture.fails(&line, "REPLAY_FAILED").contains("cannot be migrated"));
}

fn refuses_bad_input(fixture: &Fixture, pairs: &[Value]) {
    let fails =
        |options: &str, reason| fixture.fails(&format!("replay ARCHIVE test/pairs {options}"), reason);
    fs::write(fixture.path("notes.txt"), "not a component").expect("the directory is writable");
    fails("--plugin notes.txt", "PLUGIN_NOT_WASM");
    fails("--to 99999", "BACKUP_POINT_NOT_COVERED");
    fails(&format!("--from {} --to {}", index(&pairs[2]), index(&pairs[0])), "INVALID_ARGUMENT");
    fails("--query x --every", "cannot be used with");
    fails("--scratch scratch", "REPLAY_FAILED");

    fs::create_dir(fixture.path("scratch")).expect("the directory is writable");
    for chunk in fixture.objects("/chunks/") {
        fs::remove_file(chunk).expect("the archive is writable");
    }
    fails("--query 'get price' --scratch scratch", "ARCHIVE_OBJECT_MISSING");
    assert_eq!(fs::read_dir(fixture.path("scratch")).expect("it exists").count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_in_the_manual_work() {
    let fixture = Fixture::start(1).await;
    fixture.ok(&format!("plugin upload acme/counter@1 '{}' --timeout 60s", component("counter").display()));
    fs::copy(component("counter"), fixture.path("next.wasm")).expect("the plugin is built");
    let outputs = Walkthrough::for_pages(&["docs/operate/replay.md"], &[], &fixture.cluster).execute();
    let expected = "command: subtract 99\n  before  reply: 100\n  after   reply: 1\n";
    assert!(outputs.iter().any(|output| output.stdout.contains(expected)), "{outputs:#?}");
}
