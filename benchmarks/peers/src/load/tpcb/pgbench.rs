//! Runs the backend's statements with pgbench, which connects directly to PostgreSQL.

use super::{ACCOUNTS, BRANCHES, DELTA_MAX, PAGE_ROWS, PAGE_STARTS, TELLERS_PER_BRANCH};
use crate::{
    load::{
        Operation,
        tally::{Period, Tally},
    },
    systems::postgres_program,
};
use anyhow::{Context, Result, ensure};
use std::{
    fs,
    process::Stdio,
    time::{Duration, Instant, SystemTime},
};
use tokio::process::Command;

/// Returns the tally of `period`, and the number of all completed operations.
pub(super) async fn run(
    primary: &str,
    operation: Operation,
    callers: usize,
    period: Period,
) -> Result<(Tally, u64)> {
    let directory = tempfile::tempdir().context("cannot create a temporary directory")?;
    let file = directory.path().join("script.sql");
    fs::write(&file, script(operation)).context("cannot write pgbench's script")?;
    let seconds = (period.end - period.load_start()).as_secs();
    let mut pgbench = Command::new(postgres_program("pgbench")?);
    pgbench.current_dir(&directory).kill_on_drop(true).arg("--file").arg(&file);
    pgbench.args(["--no-vacuum", "--protocol=prepared", "--log"]);
    pgbench.args([format!("--client={callers}"), format!("--time={seconds}")]);
    pgbench.arg(format!("postgresql://postgres@{primary}/postgres"));
    let (now, since_epoch) = (Instant::now(), SystemTime::UNIX_EPOCH.elapsed()?);
    let child = pgbench.stdout(Stdio::null()).spawn().context("cannot start pgbench")?;
    let log = directory.path().join(format!("pgbench_log.{}", child.id().context("pgbench has exited")?));
    let status = child.wait_with_output().await?.status;
    ensure!(status.success(), "pgbench failed with {status}");

    let (mut tally, mut completed) = (Tally::new(period), 0);
    for line in fs::read_to_string(log).context("cannot read pgbench's log")?.lines() {
        let (latency, end) =
            parse(line).with_context(|| format!("invalid line in pgbench's log: {line:?}"))?;
        let end = now + end.saturating_sub(since_epoch);
        tally.record(end - latency, end, true);
        completed += 1;
    }
    Ok((tally, completed))
}

fn script(operation: Operation) -> String {
    if operation == Operation::Put {
        format!(
            "\\set aid random(0, {ACCOUNTS} - 1)\n\
             \\set bid :client_id % {BRANCHES}\n\
             \\set tid :bid * {TELLERS_PER_BRANCH} + random(0, {TELLERS_PER_BRANCH} - 1)\n\
             \\set delta random(-{DELTA_MAX}, {DELTA_MAX})\n\
             select transact(:aid, :tid, :bid, :delta);\n"
        )
    } else {
        format!(
            "\\set first random(0, {PAGE_STARTS} - 1)\n\
             select id, tid, bid, aid, delta, mtime from history where id >= :first order by id limit {PAGE_ROWS};\n"
        )
    }
}

/// Returns the latency of a logged operation, and its end as a time since the Unix epoch.
fn parse(line: &str) -> Option<(Duration, Duration)> {
    let fields: Vec<u64> = line.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
    let [_client, _number, latency_us, _script, seconds, microseconds] = fields[..] else { return None };
    Some((
        Duration::from_micros(latency_us),
        Duration::from_secs(seconds) + Duration::from_micros(microseconds),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_line_gives_latency_and_end() {
        let expected = (Duration::from_micros(2241), Duration::new(1_175_850_568, 995_598_000));
        assert_eq!(parse("0 199 2241 0 1175850568 995598"), Some(expected));
        assert_eq!(parse("0 199 failed 0 1175850568 995598"), None);
    }
}
