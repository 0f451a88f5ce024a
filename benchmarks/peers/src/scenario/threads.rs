//! The scenario `threads`: where a node's CPU time goes, and how many cores the node could use.
//!
//! A serial thread with a share `s` of its node's CPU time fills one core when the node uses `1 / s` cores.

use super::Plan;
use crate::{
    cpu_time::{self, Threads},
    figures::{print_line, print_progress, table},
    load::{LEAD_IN, TimedLoad},
    systems::{BenchConfig, Nodes, System},
};
use anyhow::{Result, bail, ensure};
use futures::future::try_join_all;
use std::{cmp::Reverse, collections::BTreeMap, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::sleep,
};

/// The names of the threads whose work cannot move to another thread. `shard` is the thread of a Raft worker.
const SERIAL_THREADS: [&str; 2] = ["shard", "log-writer"];
/// The time spent in a Raft worker's steps, on whichever thread they ran. Older versions lack this metric.
const BUSY_METRIC: &str = "quorate_shard_busy_seconds_total{";
const WARM_UP_SECONDS: u32 = 2;
const LEGEND: &str = "The last column is a projection: a node's CPU time divided by that of its busiest \
    thread of that kind, on the node where this is lowest. Raft steps that run inline on other threads \
    are not counted as `shard`.";

/// The CPU usage of one kind of thread, on all nodes.
#[derive(Debug, Default, PartialEq)]
struct Usage {
    threads: usize,
    nanoseconds: u64,
    /// The largest share that a single thread has of its node's CPU time.
    share_max: f64,
}

pub(crate) async fn run(title: &str, config: &BenchConfig, seconds: u32) -> Result<()> {
    print_progress(&format!("measuring the threads of {title}"));
    let plan = Plan::named("groups-100", config)?;
    let started = System::Quorate.start(&plan.config).await?;
    let mut generator = started.generator(&plan.config)?;
    generator.run(TimedLoad { load: plan.load, seconds: WARM_UP_SECONDS }).await?;
    let nodes = started.nodes.processes();
    let Nodes::Quorate(quorate) = &started.nodes else { bail!("the nodes are not Quorate nodes") };
    let read_after = async |delay| {
        sleep(delay).await;
        let threads = nodes.iter().copied().map(cpu_time::read).collect::<Result<Vec<_>>>()?;
        let metrics = try_join_all(quorate.cluster.nodes().iter().map(|node| scrape(node.address()))).await?;
        Ok((threads, metrics.concat()))
    };
    let (figures, (before, metrics_before), (after, metrics_after)) = tokio::try_join!(
        generator.run(TimedLoad { load: plan.load, seconds }),
        read_after(LEAD_IN),
        read_after(LEAD_IN + Duration::from_secs(seconds.into()))
    )?;
    let mut kinds = Vec::from_iter(usage(&before, &after));
    kinds.sort_by_key(|(_, usage)| Reverse(usage.nanoseconds));
    let total: u64 = kinds.iter().map(|(_, usage)| usage.nanoseconds).sum();
    ensure!(total > 0, "this kernel reports no CPU time in /proc/PID/task/TID/schedstat");
    ensure!(figures.per_second > 0, "no command succeeded");
    let applied = figures.per_second as f64 * f64::from(seconds) * nodes.len() as f64;
    let per_command = |nanoseconds: u64| format!("{:.2}", nanoseconds as f64 / 1e3 / applied);
    let mut report = table(vec!["thread", "per node", "µs per command", "share", "saturates at, cores"], 1);
    for (kind, usage) in kinds {
        report.add_row([
            kind.to_owned(),
            usage.threads.div_ceil(nodes.len()).to_string(),
            per_command(usage.nanoseconds),
            format!("{:.1}%", 100.0 * usage.nanoseconds as f64 / total as f64),
            if SERIAL_THREADS.contains(&kind) {
                format!("{:.1}", usage.share_max.recip())
            } else {
                "-".to_owned()
            },
        ]);
    }
    print_line(&format!(
        "\nthreads, {title}: {} ops/s, {} failed, {} µs of CPU time per command and node.",
        figures.per_second,
        figures.failed,
        per_command(total)
    ));
    print_line(&format!("{LEGEND}\n\n{report}"));
    if let Some(busy) = busiest_raft_worker_seconds(&metrics_before, &metrics_after) {
        let cores = total as f64 / 1e9 / nodes.len() as f64 / busy;
        print_line(&format!(
            "\nBy the elapsed time of its steps, which includes steps on other threads and preemption, the \
             busiest Raft worker saturates at {cores:.1} cores."
        ));
    }
    Ok(())
}

async fn scrape(address: &str) -> Result<String> {
    let (mut stream, mut response) = (TcpStream::connect(address).await?, String::new());
    // HTTP/1.0 has no chunked encoding, and ends the response by closing the connection.
    stream.write_all(format!("GET /metrics HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes()).await?;
    stream.read_to_string(&mut response).await?;
    ensure!(response.split(' ').nth(1) == Some("200"), "cannot read the metrics of {address}: {response}");
    Ok(response)
}

fn busiest_raft_worker_seconds(before: &str, after: &str) -> Option<f64> {
    let value = |line: &str| line.strip_prefix(BUSY_METRIC)?.rsplit(' ').next()?.parse::<f64>().ok();
    let raft_workers = before.lines().filter_map(value).zip(after.lines().filter_map(value));
    raft_workers.map(|(before, after)| after - before).reduce(f64::max)
}

/// Returns the CPU usage of the threads that ran between two readings of all nodes, by kind.
fn usage<'a>(before: &[Threads], after: &'a [Threads]) -> BTreeMap<&'a str, Usage> {
    let mut kinds = BTreeMap::<_, Usage>::new();
    for (before, after) in before.iter().zip(after) {
        let spent = cpu_time::used_between(before, after);
        let total: u64 = spent.clone().map(|(_, nanoseconds)| nanoseconds).sum();
        for (kind, nanoseconds) in spent.filter(|(_, nanoseconds)| *nanoseconds > 0) {
            let usage = kinds.entry(kind).or_default();
            usage.threads += 1;
            usage.nanoseconds += nanoseconds;
            usage.share_max = usage.share_max.max(nanoseconds as f64 / total as f64);
        }
    }
    kinds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busiest_raft_worker_is_the_one_whose_busy_time_metric_grew_most() {
        let metrics =
            |a, b| format!("up 9\n{BUSY_METRIC}shard=\"0\"}} {a}\n{BUSY_METRIC}shard=\"1\"}} {b}\n");
        assert_eq!(busiest_raft_worker_seconds(&metrics(5.0, 1.0), &metrics(5.5, 3.0)), Some(2.0));
        assert_eq!(busiest_raft_worker_seconds("up 1", "up 2"), None);
    }

    #[test]
    fn cpu_usage_per_thread_kind_reports_share_of_its_busiest_thread() {
        let node = |threads: &[(&str, u64)]| -> Threads {
            threads.iter().map(|&(name, time)| (name.into(), (name.to_owned(), time))).collect()
        };
        let before = [node(&[("shard-0", 100), ("idle", 7)]), node(&[])];
        let after = [
            node(&[("shard-0", 125), ("shard-1", 5), ("apply", 70), ("idle", 7)]),
            node(&[("shard-0", 30), ("apply", 270)]),
        ];
        let kinds = usage(&before, &after);
        assert_eq!(kinds["shard"], Usage { threads: 3, nanoseconds: 60, share_max: 0.25 });
        assert!(!kinds.contains_key("idle"));
    }
}
