//! A PostgreSQL primary with two standbys, and one Node.js process that serves `benchmarks/tpcb/backend`.

use super::{
    BenchConfig, Nodes, RunningSystem,
    processes::{NODES, Processes, with_parent_death_signal},
    quorate::rust_generator_command,
    tools,
};
use crate::load::{
    Pool, Protocol,
    tpcb::{ACCOUNTS, BRANCHES, TELLERS_PER_BRANCH},
};
use anyhow::{Context, Result};
use hyper::Request;
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use rustix::process::{Signal, geteuid};
use std::{
    env, fs,
    os::unix::fs::chown,
    path::{Path, PathBuf},
    process::Command,
};

const SOURCE: &str = "../tpcb/backend";
const SOURCES: [&str; 4] = ["package.json", "package-lock.json", "tsconfig.json", "server.ts"];
const DIRECTORY_VARIABLE: &str = "QUORATE_POSTGRES";
/// Debian installs the programs of each major version in `VERSION/bin` below this directory.
const DEBIAN_DIRECTORY: &str = "/usr/lib/postgresql";
const REMEDY: &str =
    "install Debian's package postgresql, or set QUORATE_POSTGRES to the directory of its programs";
const BACKEND_PORT: u64 = NODES + 1;
/// PostgreSQL refuses to run as root, so root runs it as the user `nobody`.
const NOBODY: u32 = 65_534;
/// A directory on disk that `nobody` can reach, unlike root's cache.
const NOBODY_DIRECTORY: &str = "/var/tmp";

/// A commit waits until it is synced on two of three servers, as in the other systems.
const SETTINGS: [&str; 5] = [
    "listen_addresses=127.0.0.1",
    "unix_socket_directories=",
    "synchronous_standby_names=any 1 (*)",
    "shared_buffers=512MB",
    "max_connections=200",
];

/// Returns the path of one of PostgreSQL's programs.
pub(crate) fn program(name: &str) -> Result<PathBuf> {
    if let Some(directory) = env::var_os(DIRECTORY_VARIABLE) {
        return Ok(Path::new(&directory).join(name));
    }
    let installed = fs::read_dir(DEBIAN_DIRECTORY).into_iter().flatten().flatten();
    let newest =
        installed.map(|version| version.path().join("bin")).filter(|bin| bin.join("postgres").exists()).max();
    Ok(newest.with_context(|| format!("PostgreSQL is missing: {REMEDY}"))?.join(name))
}

fn installation() -> Result<PathBuf> {
    Ok(tools::cache()?.join("backend"))
}

/// Compiles the backend, and returns PostgreSQL's version.
pub(super) fn build() -> Result<String> {
    tools::build_npm(SOURCE, &SOURCES, &installation()?, &["build/server.js"])?;
    // For example: postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)
    let version = tools::run(Command::new(program("postgres")?).arg("--version"), REMEDY)?;
    Ok(version.split(' ').nth(2).context("PostgreSQL has no version")?.to_owned())
}

/// Starts the servers and the backend. With `Protocol::Pgbench`, the backend only prepares and checks each workload.
pub(super) async fn start(protocol: Protocol) -> Result<RunningSystem> {
    let parent = if geteuid().is_root() { NOBODY_DIRECTORY.into() } else { env::temp_dir() };
    // Unlike SIGKILL, this signal lets a server stop its children and free its shared memory.
    let mut processes = Processes::new(&parent, Signal::QUIT)?;
    let empty = processes.directory().join("empty");
    fs::create_dir(&empty).with_context(|| format!("cannot create {}", empty.display()))?;
    if geteuid().is_root() {
        chown(&empty, Some(NOBODY), Some(NOBODY)).context("cannot give a directory to the user nobody")?;
    }
    let mut initdb = unprivileged("initdb")?;
    tools::run(initdb.args(["--username=postgres", "--auth=trust", "--no-locale"]).arg(&empty), REMEDY)?;
    for number in 1..=NODES {
        processes.spawn(format!("node-{number}"), |ports, data| {
            tools::run(Command::new("cp").arg("-a").args([&empty, data]), "install coreutils")?;
            let mut server = unprivileged("postgres")?;
            server.arg("-D").arg(data).args(SETTINGS.iter().flat_map(|setting| ["-c", setting]));
            server.args(["-p", &tools::port(ports, number)?.to_string()]);
            if number > 1 {
                fs::write(data.join("standby.signal"), "").context("cannot create a standby")?;
                server.args(["-c", &format!("primary_conninfo={}", url(&ports.address(1)))]);
            }
            Ok(server)
        })?;
    }
    let [primary, backend] = [1, BACKEND_PORT].map(|index| processes.ports().address(index));
    create_tables(&primary).await.with_context(|| processes.logs())?;
    processes.spawn("backend".to_owned(), |ports, _| {
        let mut node = with_parent_death_signal(Path::new("node"));
        node.arg(installation()?.join("build/server.js")).env("NODE_ENV", "production");
        node.args([tools::port(ports, BACKEND_PORT)?, tools::port(ports, 1)?].map(|port| port.to_string()));
        Ok(node)
    })?;
    let pool = Pool::new(&backend);
    let is_serving = wait::until("the backend responds", WAIT_TIMEOUT, async || {
        let request = r#"{"method":"statement","args":{"first":0}}"#.to_owned();
        pool.send_json(Request::post("/"), request).await.map_err(|error| format!("{error:#}"))
    });
    is_serving.await.with_context(|| processes.logs())?;
    let load =
        move |config: &BenchConfig| rust_generator_command(protocol, &format!("{backend},{primary}"), config);
    Ok(RunningSystem::new(Nodes::Peer(processes), load))
}

/// Waits until both standbys count toward the quorum, and then runs `schema.sql`.
async fn create_tables(primary: &str) -> Result<()> {
    let program = program("psql")?;
    let psql = || {
        let mut psql = Command::new(&program);
        psql.args(["--no-psqlrc", "--tuples-only", "--set=ON_ERROR_STOP=1", &url(primary)]);
        psql
    };
    wait::until("both standbys follow the primary", WAIT_TIMEOUT, async || {
        let query = "select count(*) from pg_stat_replication where sync_state = 'quorum'";
        let output = psql().args(["--command", query]).output().map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
        if text == (NODES - 1).to_string() { Ok(()) } else { Err(text) }
    })
    .await?;
    let sizes = [("accounts", ACCOUNTS), ("tellers", BRANCHES * TELLERS_PER_BRANCH), ("branches", BRANCHES)];
    let mut create = psql();
    create.args(sizes.map(|(table, rows)| format!("--set={table}={rows}")));
    tools::run(create.arg("--file").arg(tools::source(SOURCE).join("schema.sql")), REMEDY).map(drop)
}

fn url(address: &str) -> String {
    format!("postgresql://postgres@{address}/postgres")
}

fn unprivileged(name: &str) -> Result<Command> {
    let mut command = Command::new("setpriv");
    if geteuid().is_root() {
        command.args([format!("--reuid={NOBODY}"), format!("--regid={NOBODY}"), "--clear-groups".to_owned()]);
    }
    command.arg("--pdeathsig=QUIT").arg(program(name)?).current_dir("/");
    Ok(command)
}
