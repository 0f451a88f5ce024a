//! Runs one load, and measures its throughput, its CPU time and the delay of live queries.

use super::{
    application::{Application, CALLERS, Credential},
    readers::{Observation, Readers},
};
use crate::cpu_time::{self, Threads};
use anyhow::{Context, Result, ensure};
use hdrhistogram::Histogram;
use std::{
    fmt, process,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

pub(super) const HOT_ROW: usize = 0;
/// The unmeasured start of a load, in which a backlog of reruns can form.
const LEAD_IN: Duration = Duration::from_secs(1);
const HISTOGRAM_DIGITS: u8 = 3;

#[derive(Clone, Copy)]
pub(super) struct Load {
    /// Whether all commands change [`HOT_ROW`], instead of their user's row.
    pub(super) has_hot_row: bool,
    /// `None` saturates the cluster.
    pub(super) per_second: Option<u32>,
}

impl fmt::Display for Load {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = if self.has_hot_row { "one row" } else { "random rows" };
        match self.per_second {
            Some(rate) => write!(formatter, "{rows}, {rate} per second"),
            None => write!(formatter, "{rows}, saturated"),
        }
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct Sample {
    pub(super) commands_per_second: f64,
    pub(super) answers_per_second: f64,
    pub(super) delay_p50_ms: f64,
    pub(super) delay_p99_ms: f64,
    /// The CPU seconds per second of all nodes together.
    pub(super) node_cores: f64,
    generator_cores: f64,
}

impl Sample {
    pub(super) fn cpu_us_per_command(self) -> f64 {
        1e6 * self.node_cores / self.commands_per_second
    }

    pub(super) fn generator_percent(self) -> f64 {
        100.0 * self.generator_cores / (self.generator_cores + self.node_cores)
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{:.0} commands/s, {:.0} CPU µs each",
            self.commands_per_second,
            self.cpu_us_per_command()
        )?;
        if self.answers_per_second > 0.0 {
            write!(formatter, ", {:.0} answers/s, p99 {:.0} ms", self.answers_per_second, self.delay_p99_ms)?;
        }
        Ok(())
    }
}

/// The sequence of commands that the callers share.
struct Schedule {
    credential: Credential,
    load: Load,
    users: usize,
    start: Instant,
    next: AtomicU32,
    is_stopped: AtomicBool,
}

impl Schedule {
    /// Sends one command at a time until stopped. Returns each command's row and reply.
    async fn run_caller(self: Arc<Self>, application: Arc<Application>) -> Result<Vec<(usize, Observation)>> {
        let mut replies = Vec::new();
        while !self.is_stopped.load(Relaxed) {
            let number = self.next.fetch_add(1, Relaxed);
            if let Some(rate) = self.load.per_second {
                sleep_until(self.start + Duration::from_secs(number.into()) / rate).await;
            }
            let user = fastrand::Rng::with_seed(number.into()).fork().usize(..self.users);
            let row = if self.load.has_hot_row { HOT_ROW } else { user };
            let value = application.increment(self.credential, user, row).await?;
            replies.push((row, Observation { value, at: Instant::now() }));
        }
        Ok(replies)
    }
}

/// Measures `load` for `duration`. Fails if a command or a stream fails, or if a final value is wrong.
pub(super) async fn take(
    application: &Arc<Application>,
    credential: Credential,
    load: Load,
    readers: &mut Readers,
    nodes: &[u32],
    duration: Duration,
) -> Result<Sample> {
    let mut highest = application.totals();
    let (users, start) = (highest.len(), Instant::now());
    let schedule =
        Arc::new(Schedule { credential, load, users, start, next: 0.into(), is_stopped: false.into() });
    let callers: JoinSet<_> =
        (0..CALLERS).map(|_| schedule.clone().run_caller(application.clone())).collect();
    sleep(LEAD_IN).await;
    let (before, from) = (read_cpu(nodes)?, Instant::now());
    sleep(duration).await;
    let (after, window) = (read_cpu(nodes)?, from..Instant::now());
    // The load continues, because an idle node would deliver the last answers sooner.
    readers.catch_up(&application.totals()).await?;
    schedule.is_stopped.store(true, Relaxed);

    let mut measured = vec![Vec::new(); users];
    for replies in callers.join_all().await {
        for (row, reply) in replies? {
            highest[row] = highest[row].max(reply.value);
            measured[row].extend(window.contains(&reply.at).then_some(reply));
        }
    }
    ensure!(highest == application.totals(), "a row's value differs from its number of commands");
    readers.check_final(&highest).await?;
    let commands: usize = measured.iter().map(Vec::len).sum();
    ensure!(commands > 0, "no command completed");

    let (mut delays_us, mut answer_count) = (Histogram::<u64>::new(HISTOGRAM_DIGITS)?, 0);
    for reader in &readers.all {
        let answers = reader.answers.borrow();
        answer_count += answers.iter().filter(|answer| window.contains(&answer.at)).count();
        for &reply in &measured[reader.row] {
            let delay = delay(reply, &answers).context("no answer reflects a command")?;
            delays_us.record(delay.as_micros().try_into()?)?;
        }
    }
    let seconds = (window.end - window.start).as_secs_f64();
    let [node_cores, generator_cores] = [0, 1].map(|index| {
        let used = cpu_time::used_between(&before[index], &after[index]);
        used.map(|(_, nanoseconds)| nanoseconds as f64 / 1e9).sum::<f64>() / seconds
    });
    Ok(Sample {
        commands_per_second: commands as f64 / seconds,
        answers_per_second: answer_count as f64 / seconds,
        delay_p50_ms: delays_us.value_at_quantile(0.5) as f64 / 1e3,
        delay_p99_ms: delays_us.value_at_quantile(0.99) as f64 / 1e3,
        node_cores,
        generator_cores,
    })
}

/// Reads the threads of all nodes, and those of this process.
fn read_cpu(nodes: &[u32]) -> Result<[Threads; 2]> {
    let mut threads = Threads::new();
    for &node in nodes {
        threads.extend(cpu_time::read(node)?);
    }
    Ok([threads, cpu_time::read(process::id())?])
}

/// Returns the time from a command's reply to the first answer that reflects it, or zero if that came first.
fn delay(reply: Observation, answers: &[Observation]) -> Option<Duration> {
    let first = answers.get(answers.partition_point(|answer| answer.value < reply.value))?;
    Some(first.at.saturating_duration_since(reply.at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_ends_at_first_answer_that_reflects_the_command() {
        let start = Instant::now();
        let seen = |value, ms| Observation { value, at: start + Duration::from_millis(ms) };
        let answers = [seen(1, 10), seen(4, 110), seen(5, 210)];
        for (value, ms, expected) in [(1, 12, Some(0)), (2, 5, Some(105)), (4, 90, Some(20)), (6, 0, None)] {
            assert_eq!(delay(seen(value, ms), &answers), expected.map(Duration::from_millis));
        }
    }
}
