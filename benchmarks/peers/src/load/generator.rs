//! Runs closed-loop and open-loop workloads against any system that implements `Store`.

use super::{
    Arrival, Dataset, KEYS, Operation, TimedLoad,
    tally::{Period, Tally},
};
use crate::figures::print_line;
use anyhow::{Error, Result, ensure};
use fastrand::Rng;
use futures::{StreamExt, stream};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use std::{
    iter, thread,
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncBufReadExt, BufReader, stdin},
    task::{JoinSet, block_in_place},
    time::sleep,
};

/// The number of puts in flight while the keys are first written. With HTTP/1.1, each needs a connection.
const FILL_IN_FLIGHT: usize = 256;
/// The offset between the first keys of consecutive callers.
const KEY_STRIDE: usize = 31;
/// How long a caller waits after a failure.
const FAILURE_BACKOFF: Duration = Duration::from_millis(100);
/// The interval at which an open loop checks for due operations.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A client of the system under test.
pub(super) trait Store: Clone + Send + Sync + 'static {
    /// Executes one operation, and returns whether it succeeded.
    fn execute(&self, caller: usize, operation: Operation, key: usize) -> impl Future<Output = bool> + Send;

    /// Runs a closed loop, unless the system brings its own load generator.
    async fn callers(
        &self,
        operation: Operation,
        callers: usize,
        period: Period,
        random: Rng,
    ) -> Result<Tally> {
        Ok(run_closed_loop(self, operation, callers, period, random).await)
    }

    /// Keeps this many puts in flight: with concurrent callers, unless the protocol has a pipeline.
    fn pipeline(&self, puts: usize, period: Period) -> impl Future<Output = Tally> + Send {
        run_closed_loop(self, Operation::Put, puts, period, Rng::with_seed(0))
    }

    fn dataset(&self) -> Dataset;
}

/// Runs the workloads named on standard input. Connects before each one, because the leader may have changed.
pub(super) async fn run<S: Store>(seed: u64, connect: impl AsyncFn() -> Result<S>) -> Result<()> {
    fill(&connect().await?).await?;
    let mut random = Rng::with_seed(seed);
    let mut loads = BufReader::new(stdin()).lines();
    while let Some(spec) = loads.next_line().await? {
        let TimedLoad { load, seconds } = spec.parse().map_err(Error::msg)?;
        let (store, random) = (&connect().await?, random.fork());
        let period = Period::after_lead_in(seconds);
        let tally = match load.arrival {
            Arrival::Callers(callers) => store.callers(load.operation, callers, period, random).await?,
            Arrival::Pipeline(puts) => store.pipeline(puts, period).await,
            Arrival::Rate(rate) => run_open_loop(store, load.operation, rate, period, random).await,
            Arrival::Poisson(rate) => run_poisson(store, load.operation, rate, period, random).await,
        };
        print_line(&tally.figures().to_string());
    }
    Ok(())
}

/// Waits for a leader, then writes the first [`KEYS`] keys, which is enough to write to every group. If the
/// dataset is sharded, writes all its keys instead.
async fn fill<S: Store>(store: &S) -> Result<()> {
    wait::until("a put succeeds", WAIT_TIMEOUT, async || {
        if store.execute(0, Operation::Put, 0).await { Ok(()) } else { Err("the put failed".to_owned()) }
    })
    .await?;
    let keys = store.dataset().ranges.map_or(KEYS, |_| store.dataset().key_count());
    let puts = stream::iter(1..keys).map(|key| store.execute(key, Operation::Put, key));
    let succeeded = puts.buffer_unordered(FILL_IN_FLIGHT).all(async |is_ok| is_ok).await;
    ensure!(succeeded, "failed to write all keys");
    Ok(())
}

/// Runs a closed loop, in which each caller waits for a response before it sends its next operation.
pub(super) async fn run_closed_loop<S: Store>(
    store: &S,
    operation: Operation,
    callers: usize,
    period: Period,
    mut random: Rng,
) -> Tally {
    let mut tasks = JoinSet::new();
    for caller in 0..callers {
        let (store, mut random) = (store.clone(), random.fork());
        tasks.spawn(async move {
            let mut tally = Tally::new(period);
            for number in caller * KEY_STRIDE.. {
                let start = Instant::now();
                if start >= period.end {
                    break;
                }
                let key = store.dataset().key(number, &mut random);
                let succeeded = store.execute(caller, operation.draw(&mut random), key).await;
                tally.record(start, Instant::now(), succeeded);
                if !succeeded {
                    sleep(FAILURE_BACKOFF).await;
                }
            }
            tally
        });
    }
    merge_tallies(tasks, period).await
}

pub(super) async fn merge_tallies(mut tasks: JoinSet<Tally>, period: Period) -> Tally {
    let mut total = Tally::new(period);
    while let Some(tally) = tasks.join_next().await {
        total.merge(&tally.expect("no caller panics"));
    }
    total
}

/// Runs an open loop at `rate` operations per second. Latency counts from each operation's intended start, to
/// avoid coordinated omission.
async fn run_open_loop<S: Store>(
    store: &S,
    operation: Operation,
    rate: u32,
    period: Period,
    mut random: Rng,
) -> Tally {
    let (mut tally, mut tasks) = (Tally::new(period), JoinSet::new());
    let interval = Duration::from_secs(1) / rate;
    for number in 0_u32.. {
        let due = period.load_start() + interval * number;
        if due >= period.end {
            break;
        }
        while Instant::now() < due {
            sleep(POLL_INTERVAL).await;
        }
        while let Some(completion) = tasks.try_join_next() {
            record(&mut tally, completion);
        }
        tasks.spawn(scheduled_operation(store, operation, number as usize, due, &mut random));
    }
    while let Some(completion) = tasks.join_next().await {
        record(&mut tally, completion);
    }
    tally
}

/// Runs an open loop with Poisson arrivals. Latency counts from each operation's intended start.
async fn run_poisson<S: Store>(
    store: &S,
    operation: Operation,
    rate: u32,
    period: Period,
    mut random: Rng,
) -> Tally {
    let (mut tally, mut tasks) = (Tally::precise(period), JoinSet::new());
    let times = arrivals(rate, random.fork()).map(|offset| period.load_start() + offset);
    // Tokio's timers round up to a millisecond, which would add latency and group arrivals.
    block_in_place(|| {
        for (number, due) in times.take_while(|due| *due < period.end).enumerate() {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            tasks.spawn(scheduled_operation(store, operation, number, due, &mut random));
            while let Some(completion) = tasks.try_join_next() {
                record(&mut tally, completion);
            }
        }
    });
    while let Some(completion) = tasks.join_next().await {
        record(&mut tally, completion);
    }
    tally
}

/// Returns the arrival times of a Poisson process with `rate` events per second.
fn arrivals(rate: u32, mut random: Rng) -> impl Iterator<Item = Duration> {
    let mut seconds = 0.0;
    iter::repeat_with(move || {
        seconds -= (1.0 - random.f64()).ln() / f64::from(rate);
        Duration::from_secs_f64(seconds)
    })
}

/// Returns a future that runs one open-loop operation, and yields its intended start, its end and whether it
/// succeeded.
fn scheduled_operation<S: Store>(
    store: &S,
    operation: Operation,
    number: usize,
    due: Instant,
    random: &mut Rng,
) -> impl Future<Output = (Instant, Instant, bool)> + use<S> {
    let (store, operation, key) =
        (store.clone(), operation.draw(random), store.dataset().key(number, random));
    async move {
        let succeeded = store.execute(number, operation, key).await;
        (due, Instant::now(), succeeded)
    }
}

type Completion = Result<(Instant, Instant, bool), tokio::task::JoinError>;

fn record(tally: &mut Tally, finished: Completion) {
    let (due, finished, succeeded) = finished.expect("no caller panics");
    tally.record(due, finished, succeeded);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrivals_are_reproducible_and_have_exponential_gaps() {
        let draw = || arrivals(50, Rng::with_seed(7)).take(10_000).collect::<Vec<_>>();
        let times = draw();
        assert_eq!(times, draw());
        assert!((194..206).contains(&times[9_999].as_secs()));
        // In an exponential distribution, a fraction of 1/e of the gaps exceeds the mean.
        let long = times.windows(2).filter(|pair| pair[1] - pair[0] > Duration::from_millis(20)).count();
        assert!((3_530..3_830).contains(&long), "{long}");
    }
}
