//! Carries out loads against any system.

use super::{
    Arrival, KEYS, Operation, Timed,
    tally::{Period, Tally},
};
use crate::figures::line;
use anyhow::{Error, Result, ensure};
use quorate_cluster::wait::{self, PATIENCE};
use std::time::{Duration, Instant};
use tokio::{
    io::{AsyncBufReadExt, BufReader, stdin},
    task::JoinSet,
    time::sleep,
};

/// How far the keys of two callers are apart.
const STRIDE: usize = 31;
/// How long a caller waits after a failure.
const PAUSE: Duration = Duration::from_millis(100);
/// How often it is looked which operations of an open loop are due.
const TICK: Duration = Duration::from_millis(1);

/// A client of the system that is loaded.
pub(super) trait Store: Clone + Send + Sync + 'static {
    /// Carries out one operation. False when it fails.
    fn ask(&self, caller: usize, operation: Operation, key: usize) -> impl Future<Output = bool> + Send;

    /// Keeps so many puts on their way, in whatever way the system has for that.
    fn pipeline(&self, puts: usize, period: Period) -> impl Future<Output = Tally> + Send;
}

pub(super) async fn run<S: Store>(store: &S) -> Result<()> {
    fill(store).await?;
    let mut loads = BufReader::new(stdin()).lines();
    while let Some(named) = loads.next_line().await? {
        let Timed { load, seconds } = named.parse().map_err(Error::msg)?;
        let period = Period::of(seconds);
        let tally = match load.arrival {
            Arrival::Callers(callers) => closed(store, load.operation, callers, period).await,
            Arrival::Pipeline(puts) => store.pipeline(puts, period).await,
            Arrival::Rate(rate) => open(store, load.operation, rate, period).await,
        };
        line(&tally.figures().to_string());
    }
    Ok(())
}

/// Puts every key once. There may be no leader yet.
async fn fill<S: Store>(store: &S) -> Result<()> {
    wait::until("a put succeeds", PATIENCE, async || {
        if store.ask(0, Operation::Put, 0).await { Ok(()) } else { Err("the put failed".to_owned()) }
    })
    .await?;
    let mut puts = JoinSet::new();
    for key in 1..KEYS {
        let store = store.clone();
        puts.spawn(async move { store.ask(key, Operation::Put, key).await });
    }
    ensure!(puts.join_all().await.into_iter().all(|done| done), "failed to write all keys");
    Ok(())
}

/// Callers that wait for each answer.
pub(super) async fn closed<S: Store>(
    store: &S,
    operation: Operation,
    callers: usize,
    period: Period,
) -> Tally {
    let mut running = JoinSet::new();
    for caller in 0..callers {
        let store = store.clone();
        running.spawn(async move {
            let mut tally = Tally::new(period);
            for number in caller * STRIDE.. {
                let begun = Instant::now();
                if begun >= period.end {
                    break;
                }
                let done = store.ask(caller, operation, number % KEYS).await;
                tally.note(begun, Instant::now(), done);
                if !done {
                    sleep(PAUSE).await;
                }
            }
            tally
        });
    }
    sum(running, period).await
}

pub(super) async fn sum(mut running: JoinSet<Tally>, period: Period) -> Tally {
    let mut all = Tally::new(period);
    while let Some(tally) = running.join_next().await {
        all.add(&tally.expect("no caller panics"));
    }
    all
}

/// So many a second. One that is late because others take long counts from when it was due.
async fn open<S: Store>(store: &S, operation: Operation, rate: u32, period: Period) -> Tally {
    let (mut tally, mut running) = (Tally::new(period), JoinSet::new());
    let pause = Duration::from_secs(1) / rate;
    for number in 0_u32.. {
        let due = period.first() + pause * number;
        if due >= period.end {
            break;
        }
        while Instant::now() < due {
            sleep(TICK).await;
        }
        while let Some(ended) = running.try_join_next() {
            note(&mut tally, ended);
        }
        let (store, number) = (store.clone(), number as usize);
        running.spawn(async move {
            let done = store.ask(number, operation, number % KEYS).await;
            (due, Instant::now(), done)
        });
    }
    while let Some(ended) = running.join_next().await {
        note(&mut tally, ended);
    }
    tally
}

type Ended = Result<(Instant, Instant, bool), tokio::task::JoinError>;

fn note(tally: &mut Tally, ended: Ended) {
    let (due, ended, done) = ended.expect("no caller panics");
    tally.note(due, ended, done);
}
