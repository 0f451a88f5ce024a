//! Tests of the log output of plugins.

use quorate_end_to_end::{Cluster, Settings, binary, component, quorate, wait};
use std::{
    fs::{self, File},
    process::{Child, Command, Stdio},
};

#[tokio::test]
async fn lines_above_rate_limit_are_dropped_reported_and_counted() {
    let configuration = "[limits]\nplugin_log_lines_per_second_max = 1\n".to_owned();
    let cluster = Cluster::start_with(Settings { nodes: 1, configuration, ..Settings::default() }).await;
    cluster.upload("faulty").await;
    cluster.create("loud", "faulty").await;
    cluster.submit_reply("loud", "log 60").await;
    let described = cluster.quorate(&["group", "describe", "test/loud", "--output", "json"]).json();
    let dropped = described["replicas"][0]["log_lines_dropped"].as_u64().expect("a number");
    // The limit allows a burst of ten lines, plus one for each elapsed second.
    assert!((1..60).contains(&dropped), "{described}");
    for line in ["log rate limit of 1 lines per second", "line 0 tenant=test group=test/loud index="] {
        cluster.wait_for_log(1, line).await;
    }
    let text = cluster.quorate(&["group", "describe", "test/loud"]).stdout;
    assert!(text.contains("lines of plugin log output"), "{text}");
}

#[tokio::test]
async fn panic_message_during_save_is_logged() {
    const PANIC_MESSAGE: &str = "the-box-is-shut";
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("faulty").await;
    cluster.create("shut", "faulty").await;
    cluster.submit("shut", &format!("on-save panic {PANIC_MESSAGE}")).await;
    let output = cluster.quorate(&["group", "snapshot", "test/shut"]);
    assert!(output.code == 1 && output.stderr.contains(PANIC_MESSAGE), "{output:?}");
    cluster.wait_for_log(1, &format!("{PANIC_MESSAGE} tenant=test group=test/shut index=")).await;
}

/// A `quorate dev` process, which is killed on drop.
struct DevProcess(Child);

impl Drop for DevProcess {
    fn drop(&mut self) {
        // The process may have exited already, and a drop must not panic.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[tokio::test]
async fn dev_mode_shows_plugin_output_in_terminal_and_response() {
    // The cluster is never started. It only reserves an unused address.
    let cluster = Cluster::prepare(&Settings { nodes: 1, ..Settings::default() });
    let (address, terminal) = (cluster.node(1).address(), cluster.directory().join("terminal"));
    let mut dev = Command::new(binary());
    dev.args(["dev", "--listen", address, "--folder"]).arg(cluster.directory().join("dev"));
    dev.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(&terminal).expect("a file"));
    let _dev = DevProcess(dev.spawn().expect("the binary can be started"));
    let faulty = component("faulty").display().to_string();
    wait::until("the node accepts a plugin", || async {
        let uploaded = quorate(address, &["plugin", "upload", "me/faulty@1", &faulty], "");
        if uploaded.code == 0 { Ok(()) } else { Err(uploaded.stderr) }
    })
    .await;
    let run = |arguments: &[&str]| quorate(address, arguments, "");
    let created = run(&["group", "create", "me/words", "--plugin", "me/faulty@1"]);
    assert_eq!(created.code, 0, "{created:?}");
    assert_eq!(run(&["submit", "me/words", "log 1"]).code, 0);
    let trapped = run(&["submit", "me/words", "panic all is lost"]);
    assert!(trapped.stdout.contains("all is lost"), "{trapped:?}");
    wait::until("the terminal shows the log line and the panic message", || async {
        let log = fs::read_to_string(&terminal).map_err(|error| error.to_string())?;
        if log.contains("line 0") && log.contains("all is lost") { Ok(()) } else { Err(log) }
    })
    .await;
}
