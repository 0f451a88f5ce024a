//! Tests of `quorate dev PLUGIN_DIR`. The plugins are written in C, because those build fastest.

use quorate_client::{Consistency, CreateGroupRequest, Outcome};
use quorate_end_to_end::{DevLoop, quorate_in, skip_if_unbuildable, wait};
use serde_json::{Value, json};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
};
use tempfile::TempDir;

const GROUP: &str = "dev/tally";

/// A counter that describes itself like a typed plugin.
const COUNTER: &str = r#"
#include "quorate/quorate.h"
#define JSON(...) #__VA_ARGS__

static quorate_answer apply(quorate_position position, quorate_bytes command) {
    if (command.data[0] == '!') __builtin_trap();
    if (command.data[0] == '@') quorate_set_timer(1, 0);
    quorate_bytes stored;
    uint64_t total = (quorate_get(command, &stored) ? quorate_from_ordered(stored.data) : 0) + 1;
    quorate_put(command, quorate_ordered(total));
    quorate_log(QUORATE_INFO, "counted to %llu", total);
    return quorate_replyf("first %llu", total);
}

static quorate_answer query(quorate_bytes request) {
    if (request.data[0] == '!') __builtin_trap();
    return quorate_replyf("%s", JSON({
        "format": 1, "stateVersion": 0,
        "commands": {"increment": {"args": {"type": "object", "properties": {}}, "result": {"type": "string"}}},
        "tables": {"totals": {"key": {"type": "string"}, "row": {"type": "integer"}}}
    }));
}

static quorate_answer fired(quorate_position position, uint64_t id) { __builtin_trap(); }
static quorate_answer migrate(uint32_t from) { return quorate_rejectf("cannot convert"); }

QUORATE_STORE_MACHINE(apply, query)
QUORATE_TIMERS(fired)
QUORATE_UPGRADE(1, migrate)
"#;

struct Project(TempDir);

impl Project {
    /// Creates a project from the untyped template, which counts words.
    fn template() -> Self {
        let root = tempfile::tempdir().expect("a directory");
        let created = quorate_in(root.path(), "127.0.0.1:1", &["plugin", "new", "tally", "--lang", "c"], "");
        assert_eq!(created.code, 0, "{created:?}");
        Self(root)
    }

    fn counter() -> Self {
        let project = Self::template();
        fs::write(project.path("machine.c"), COUNTER).expect("a file");
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("tally").join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect("a file")
    }

    /// Edits the source file and saves it by renaming, as many editors do.
    fn edit(&self, from: &str, to: &str) {
        fs::write(self.path("machine.c~"), self.read("machine.c").replace(from, to)).expect("a file");
        fs::rename(self.path("machine.c~"), self.path("machine.c")).expect("a file");
    }

    async fn dev(&self, arguments: &[&str]) -> DevLoop {
        DevLoop::start(&self.path(""), arguments, &[]).await
    }
}

async fn count(dev: &DevLoop, group: &str) -> String {
    match dev.client.submit(group, "tea").await.expect("the group runs").outcome {
        Outcome::Reply(reply) => String::from_utf8_lossy(&reply).into_owned(),
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn assert_mentions(value: &Value, parts: &[&str]) {
    assert!(parts.iter().all(|part| value.to_string().contains(part)), "{parts:?}: {value}");
}

#[tokio::test]
async fn source_edits_keep_group_state_and_failed_deploys_keep_old_version_running() {
    if skip_if_unbuildable("c") {
        return;
    }
    let project = Project::counter();
    project.edit("+ 1", "+ typo");
    let mut dev = project.dev(&[]).await;
    assert_mentions(&dev.expect_outcome("failed").await, &["PLUGIN_DOES_NOT_BUILD", "machine.c", "typo"]);
    project.edit("+ typo", "+ 1");
    assert_eq!(dev.expect_outcome("deployed").await["action"], "created");
    assert_eq!(count(&dev, GROUP).await, "first 1");
    project.edit("first", "second");
    assert_eq!(dev.expect_outcome("deployed").await["action"], "upgraded");
    assert_eq!(count(&dev, GROUP).await, "second 2");

    let crash = r#"quorate_log(QUORATE_ERROR, "bad setup"); if (1)"#;
    for (total, (good, bad, expected)) in (3..).zip([
        ("+ 1", "+ typo", ["PLUGIN_DOES_NOT_BUILD", "typo"]),
        ("UPGRADE(1", "UPGRADE(2", ["cannot convert", "--reset"]),
        ("if (command.data[0] == '!')", crash, ["PLUGIN_DOES_NOT_RUN", "bad setup"]),
    ]) {
        project.edit(good, bad);
        let failed = dev.expect_outcome("failed").await;
        assert_mentions(&failed["error"], &expected);
        assert_eq!(failed["running"], "dev/tally@dev-2");
        assert_eq!(count(&dev, GROUP).await, format!("second {total}"));
        project.edit(bad, good);
        assert_eq!(dev.expect_outcome("deployed").await["action"], "unchanged");
    }

    project.edit("second", "third");
    dev.expect_outcome("deployed").await;
    wait::until("only the running version and its rollback target remain", async || {
        let plugins = dev.client.list_plugins(Some("dev")).await.expect("a list");
        let names: Vec<_> = plugins.into_iter().map(|plugin| plugin.reference).collect();
        if names == ["dev/tally@dev-2", "dev/tally@dev-4"] { Ok(()) } else { Err(names.join(" ")) }
    })
    .await;
    dev.interrupt().await;
}

#[tokio::test]
async fn plugin_edit_regenerates_clients_and_warns_of_breaking_changes_and_traps_are_logged() {
    if skip_if_unbuildable("c") {
        return;
    }
    let project = Project::counter();
    let mut dev = project.dev(&["--client", "api.ts", "--client", "api.py"]).await;
    let created = dev.expect_outcome("deployed").await;
    assert_eq!(created["clients"], json!(["api.ts", "api.py"]), "{created}");
    assert!(project.read("api.ts").contains("class Tally "));

    project.edit("increment", "bump");
    let warnings = dev.expect_outcome("deployed").await["warnings"].to_string();
    assert!(warnings.contains("increment") && !warnings.contains("--reset"), "{warnings}");
    assert!(project.read("api.ts").contains("bump(") && project.read("api.py").contains("def bump("));

    project.edit("integer", "boolean");
    let upgraded = dev.expect_outcome("deployed").await;
    assert_mentions(&upgraded["warnings"], &["totals", "migrate", "--reset"]);
    assert_eq!(upgraded["clients"], json!([]));
    project.edit("boolean", "integer");
    assert_eq!(dev.expect_outcome("deployed").await["warnings"], json!([]));

    for command in ["!", "@"] {
        dev.client.submit(GROUP, command).await.expect("the group runs");
    }
    dev.client.query(GROUP, "!", Consistency::Linearizable).await.expect("the group runs");
    for line in [
        " INFO dev/tally: counted to 1\n",
        "ERROR dev/tally: command trapped: ",
        "ERROR dev/tally: query trapped: ",
        "ERROR dev/tally: plugin trapped in a timer: ",
    ] {
        wait::until(line, async || if dev.log().contains(line) { Ok(()) } else { Err(dev.log()) }).await;
    }
    dev.interrupt().await;
}

#[tokio::test]
async fn restart_keeps_state_and_reset_flag_recreates_only_its_own_group_once() {
    if skip_if_unbuildable("c") {
        return;
    }
    let project = Project::template();
    let mut dev = project.dev(&["--group=shop/words", "--client=api.ts"]).await;
    assert_mentions(&dev.expect_outcome("deployed").await["warnings"], &["api.ts", "not typed"]);
    let (name, plugin) = ("shop/other".to_owned(), "shop/tally@dev-1".to_owned());
    dev.client
        .create_group(CreateGroupRequest { name, plugin, ..Default::default() })
        .await
        .expect("a group");
    assert_eq!([count(&dev, "shop/words").await, count(&dev, "shop/other").await], ["1", "1"]);
    dev.interrupt().await;

    let mut dev = project.dev(&["--group=shop/words"]).await;
    assert_eq!(dev.expect_outcome("deployed").await["action"], "unchanged");
    assert_eq!(count(&dev, "shop/words").await, "2");
    dev.interrupt().await;

    project.edit("+ 1", "+ typo");
    let mut dev = project.dev(&["--group=shop/words", "--reset"]).await;
    dev.expect_outcome("failed").await;
    assert_eq!(count(&dev, "shop/words").await, "3");
    project.edit("+ typo", "+ 1");
    assert_eq!(dev.expect_outcome("deployed").await["action"], "reset");
    assert_eq!(count(&dev, "shop/words").await, "1");
    project.edit("+ 1", "+ 10");
    assert_eq!(dev.expect_outcome("deployed").await["plugin"], "shop/tally@dev-3");
    assert_eq!([count(&dev, "shop/words").await, count(&dev, "shop/other").await], ["11", "2"]);
    dev.interrupt().await;
}

/// A fake compiler that passes the toolchain's probes. In a build, it runs until the file with its process ID
/// is removed.
const SLOW_COMPILER: &str = r#"#!/bin/sh
case "$*" in *plugin.wasm*) mktemp; echo $$ > ../pid; while [ -e ../pid ]; do sleep 0.05; done; exit 1;; esac
"#;

#[tokio::test]
async fn source_edit_during_build_restarts_build_and_interrupt_cleans_up() {
    let project = Project::template();
    let [root, temporary, compiler] = ["..", "../tmp", "../bin/clang"].map(|name| project.path(name));
    for directory in [&temporary, &root.join("bin")] {
        fs::create_dir(directory).expect("a directory");
    }
    fs::write(&compiler, SLOW_COMPILER).expect("a file");
    fs::set_permissions(&compiler, Permissions::from_mode(0o755)).expect("a file");
    let environment = [("WASI_SDK_PATH", root.as_path()), ("TMPDIR", &temporary)];
    let dev = DevLoop::start(&project.path(""), &[], &environment).await;
    let compiler_id = async || {
        let id = fs::read_to_string(root.join("pid")).unwrap_or_default();
        id.trim().parse::<u32>().map_err(|_| dev.log())
    };
    wait::until("the compiler runs", compiler_id).await;
    project.edit("+ 1", "+ 2");
    fs::remove_file(root.join("pid")).expect("a file");
    let id = wait::until("the compiler runs again", compiler_id).await;

    dev.interrupt().await;
    assert_eq!(fs::read_dir(temporary).expect("a directory").count(), 0);
    wait::until("the compiler has exited", async || match fs::read_to_string(format!("/proc/{id}/stat")) {
        Ok(status) if !status.contains(") Z ") => Err(status),
        _ => Ok(()),
    })
    .await;
}

#[test]
fn invalid_arguments_fail_before_the_node_starts() {
    let project = Project::template();
    for (line, expected) in [
        ("--reset", "PLUGIN_DIR"),
        ("missing", "missing"),
        ("..", "quorate.toml"),
        (". --client api.txt", "api.txt"),
    ] {
        let line = format!("dev --listen=127.0.0.1:0 --stop-with-input {line}");
        let output = quorate_in(&project.path(""), "127.0.0.1:1", &line.split(' ').collect::<Vec<_>>(), "");
        assert!(output.code != 0 && output.stderr.contains(expected), "{line}: {output:?}");
        assert!(!project.path("quorate-dev").exists());
    }
}
