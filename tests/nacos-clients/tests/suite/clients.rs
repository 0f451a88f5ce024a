//! Runs programs that use published Nacos client libraries, concurrently, while nodes are killed and gateways
//! restart.

use super::programs::{Runtime, go, java, python, say};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Running, ask};
use quorate_skip::say_skipped;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

/// The node that is down when the programs start, and the node that is killed after they have registered and
/// subscribed.
const DEAD: [u64; 2] = [1, 2];

struct Program {
    name: &'static str,
    process: Child,
    log: PathBuf,
}

impl Program {
    fn start(name: &'static str, runtime: Runtime, servers: &str, folder: &Path) -> Option<Self> {
        let mut command = match runtime {
            Ok(command) => command,
            Err(why) => {
                say_skipped(&format!("the client in {name}"), &why);
                return None;
            }
        };
        let log = folder.join("log");
        let file = File::create(&log).expect("a log");
        command.arg(servers).arg(folder).current_dir(folder).stdin(Stdio::null());
        command.stdout(file.try_clone().expect("a log")).stderr(file);
        let process = command.spawn().unwrap_or_else(|error| panic!("cannot start {name}: {error}"));
        Some(Self { name, process, log })
    }

    fn said(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Waits until the program has printed `line` or has exited.
    async fn says(&mut self, line: &str) {
        let what = format!("the program says \"{line}\"");
        let says = wait::until(&what, WAIT_TIMEOUT, async || {
            let has_ended = self.process.try_wait().expect("the process status is readable").is_some();
            if has_ended || self.said().lines().any(|said| said == line) { Ok(()) } else { Err(self.said()) }
        });
        says.await.unwrap_or_else(|error| panic!("{}: {error}", self.name));
    }

    /// Waits for the program to exit. If it failed, the error contains its output.
    fn end(mut self) -> Result<(), String> {
        let status = self.process.wait().expect("an exit status");
        let said = self.said();
        if status.success() && said.contains("accepted") {
            say(&format!("the client in {} is served while nodes die", self.name));
            return Ok(());
        }
        Err(format!("{} exited with {status}:\n{said}", self.name))
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // The process may have exited already.
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn programs_with_the_clients_of_nacos_are_served_whatever_dies() {
    // Install the clients before starting the cluster, because installation can be slow.
    let old_python = python("nacos-sdk-python==2.0.11", "old-python/accept.py");
    let runtimes = [
        ("Python 3", python("nacos-sdk-python==3.2.0", "python/accept.py")),
        ("Go", go(".")),
        ("Java", java("java", "Accept")),
    ];
    let mut running = Running::start(3).await;
    let folder = |name: &str| {
        let folder = running.cluster.directory().join(name);
        fs::create_dir(&folder).expect("the directory is created");
        folder
    };
    let folders = ["old-python", "python", "go", "java"].map(folder);
    running.cluster.node_mut(DEAD[0]).kill();
    // The old client does not reconnect, so it gets a gateway that is never restarted.
    let server = |gateway: usize| format!("127.0.0.1:{}", running.port(gateway));
    let others = format!("{},{}", server(0), server(1));
    let old = Program::start("Python 2.0", old_python, &server(2), &folders[0]);
    let mut programs: Vec<_> = runtimes
        .into_iter()
        .zip(&folders[1..])
        .filter_map(|((name, runtime), folder)| Program::start(name, runtime, &others, folder))
        .collect();
    for program in &mut programs {
        program.says("stays").await;
    }
    running.cluster.node_mut(DEAD[0]).start();
    running.cluster.ready().await.unwrap_or_else(|error| panic!("{error}"));
    running.cluster.node_mut(DEAD[1]).kill();
    // Restart the next gateway only after all clients have reconnected. The Python 3 client stops receiving
    // notifications if it has to switch servers twice in quick succession.
    for (gateway, content) in [(0, "still"), (1, "on")] {
        running.restart_gateway(gateway).await;
        for language in ["python", "go", "java"] {
            let path =
                format!("/nacos/v1/cs/configs?dataId={language}-stays&group=clients&content={content}");
            assert_eq!(ask(running.port(0), "POST", &path), Ok((200, "true".to_owned())));
        }
        for program in &mut programs {
            program.says(&format!("hears {content}")).await;
        }
    }
    programs.extend(old);
    let failed: Vec<String> = programs.into_iter().filter_map(|program| program.end().err()).collect();
    assert!(failed.is_empty(), "{}\n{}", failed.join("\n"), running.logs());
}
