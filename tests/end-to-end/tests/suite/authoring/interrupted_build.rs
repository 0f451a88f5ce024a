//! Tests of signals that interrupt `quorate plugin build`.

use quorate_end_to_end::{binary, wait};
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    process::Stdio,
};
use tokio::process::Command;

/// A compiler that passes the toolchain's probes, then creates a temporary file and runs as long as its parent.
const COMPILER: &str = r#"#!/bin/sh
case "$*" in *plugin.wasm*) mktemp; touch started; while kill -0 $PPID; do sleep 0.1; done;; esac
"#;

#[tokio::test]
async fn an_interrupted_build_leaves_no_temporary_files() {
    // Ctrl-C signals the process group. A supervisor may signal only the process.
    for kill in ["kill -INT -", "kill -TERM "] {
        let root = tempfile::tempdir().expect("a directory");
        let path = |name| root.path().join(name);
        for name in ["bin", "tmp"] {
            fs::create_dir(path(name)).expect("a directory");
        }
        fs::write(path("bin/clang"), COMPILER).expect("a file");
        fs::set_permissions(path("bin/clang"), Permissions::from_mode(0o755)).expect("our file");
        let new =
            Command::new(binary()).args(["plugin", "new", "slow", "--lang", "c"]).current_dir(&root).output();
        assert!(new.await.expect("it runs").status.success());
        let build = Command::new(binary())
            .args(["plugin", "build", "slow"])
            .current_dir(&root)
            .envs([("WASI_SDK_PATH", path("")), ("TMPDIR", path("tmp")), ("XDG_CACHE_HOME", path("cache"))])
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .expect("it runs");
        wait::until("the compiler runs", async || {
            fs::metadata(path("slow/started")).map_err(|error| error.to_string())
        })
        .await;
        let kill = format!("{kill}{}", build.id().expect("it is running"));
        assert!(Command::new("sh").args(["-c", &kill]).status().await.expect("a shell").success());
        let output = build.wait_with_output().await.expect("it exits");
        assert_eq!(fs::read_dir(path("tmp")).expect("a directory").count(), 0, "{kill}");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
    }
}
