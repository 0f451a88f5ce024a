//! Runs programs that use published Nacos client libraries, concurrently, while nodes are killed and gateways
//! restart.

use super::programs::{ProgramCommand, go, java, print_status, python};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Deployment, http_request};
use quorate_skip::report_skipped;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

/// The node that is down when the programs start, and the node that is killed after they have registered and
/// subscribed.
const KILLED_NODES: [u64; 2] = [1, 2];

struct Program {
    name: &'static str,
    process: Child,
    log: PathBuf,
}

impl Program {
    fn start(
        name: &'static str,
        program_command: ProgramCommand,
        servers: &str,
        directory: &Path,
    ) -> Option<Self> {
        let mut command = match program_command {
            Ok(command) => command,
            Err(reason) => {
                report_skipped(&format!("the {name} client"), &reason);
                return None;
            }
        };
        let log = directory.join("log");
        let file = File::create(&log).expect("a log");
        command.arg(servers).arg(directory).current_dir(directory).stdin(Stdio::null());
        command.stdout(file.try_clone().expect("a log")).stderr(file);
        let process = command.spawn().unwrap_or_else(|error| panic!("cannot start {name}: {error}"));
        Some(Self { name, process, log })
    }

    fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Waits until the program has printed `line` or has exited.
    async fn wait_for_line(&mut self, line: &str) {
        let description = format!("the program prints \"{line}\"");
        let waiting = wait::until(&description, WAIT_TIMEOUT, async || {
            let has_exited = self.process.try_wait().expect("the process status is readable").is_some();
            if has_exited || self.output().lines().any(|printed| printed == line) {
                Ok(())
            } else {
                Err(self.output())
            }
        });
        waiting.await.unwrap_or_else(|error| panic!("{}: {error}", self.name));
    }

    /// Waits for the program to exit. If it failed, the error contains its output.
    fn finish(mut self) -> Result<(), String> {
        let status = self.process.wait().expect("an exit status");
        let output = self.output();
        if status.success() && output.contains("accepted") {
            print_status(&format!("the {} client passed despite node failures", self.name));
            return Ok(());
        }
        Err(format!("{} exited with {status}:\n{output}", self.name))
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
async fn programs_with_nacos_clients_survive_node_and_gateway_failures() {
    // Install the clients before starting the cluster, because installation can be slow.
    let old_python = python("nacos-sdk-python==2.0.11", "old-python/accept.py");
    let commands = [
        ("Python 3", python("nacos-sdk-python==3.2.0", "python/accept.py")),
        ("Go", go(".")),
        ("Java", java("java", "Accept")),
    ];
    let mut deployment = Deployment::start(3).await;
    let directory = |name: &str| {
        let directory = deployment.cluster.directory().join(name);
        fs::create_dir(&directory).expect("the directory is created");
        directory
    };
    let directories = ["old-python", "python", "go", "java"].map(directory);
    deployment.cluster.node_mut(KILLED_NODES[0]).kill();
    // The old Python client does not reconnect, so it gets a gateway that is never restarted.
    let server = |gateway: usize| format!("127.0.0.1:{}", deployment.port(gateway));
    let others = format!("{},{}", server(0), server(1));
    let old = Program::start("Python 2.0", old_python, &server(2), &directories[0]);
    let mut programs: Vec<_> = commands
        .into_iter()
        .zip(&directories[1..])
        .filter_map(|((name, program_command), directory)| {
            Program::start(name, program_command, &others, directory)
        })
        .collect();
    for program in &mut programs {
        program.wait_for_line("stays").await;
    }
    deployment.cluster.node_mut(KILLED_NODES[0]).start();
    deployment.cluster.ready().await.unwrap_or_else(|error| panic!("{error}"));
    deployment.cluster.node_mut(KILLED_NODES[1]).kill();
    // Restart the next gateway only after all clients have reconnected. Version 3 of the Python client stops
    // receiving notifications if it has to switch servers twice in quick succession.
    for (gateway, content) in [(0, "still"), (1, "on")] {
        deployment.restart_gateway(gateway).await;
        for language in ["python", "go", "java"] {
            let path =
                format!("/nacos/v1/cs/configs?dataId={language}-stays&group=clients&content={content}");
            assert_eq!(http_request(deployment.port(0), "POST", &path), Ok((200, "true".to_owned())));
        }
        for program in &mut programs {
            program.wait_for_line(&format!("hears {content}")).await;
        }
    }
    programs.extend(old);
    let failed: Vec<String> = programs.into_iter().filter_map(|program| program.finish().err()).collect();
    assert!(failed.is_empty(), "{}\n{}", failed.join("\n"), deployment.logs());
}
