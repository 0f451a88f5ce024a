//! pgbench's transaction and pages of its history, which `benchmarks/tpcb` implements as plugins and as a backend.
//!
//! A put is a transaction on the account with that key. Any other operation reads a page. When its input ends, the
//! generator checks that the balances agree with the history, and the history with the acknowledged transactions.

mod pgbench;

use super::{
    Dataset, KEYS, Operation, Pool, Protocol,
    direct::{leaders, path},
    generator::{self, Store},
    submit_all,
    tally::{Period, Tally},
};
use anyhow::{Result, ensure};
use bytes::Bytes;
use clap::ValueEnum;
use fastrand::Rng;
use hyper::{Request, Uri};
use quorate_client::Client;
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

pub(crate) const ACCOUNTS: usize = 100_000;
/// In PostgreSQL, each of up to this many callers has its own branch, so that none waits for a row's lock. A plugin
/// runs one command at a time, so it gains nothing from a second branch.
pub(crate) const BRANCHES: usize = 64;
pub(crate) const TELLERS_PER_BRANCH: usize = 10;
const DELTA_MAX: i32 = 5_000;
const PAGE_ROWS: usize = 100;
/// Pages start below this row, so that they lie within the history that the generator writes first.
const PAGE_STARTS: usize = KEYS - PAGE_ROWS;
const ACCOUNTS_PER_COMMAND: usize = 500;

/// The method that reads a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PageMethod {
    /// Returns the rows unchanged
    Statement,
    /// Maps each row
    Lines,
}

/// Creates the accounts in a Quorate group.
pub(crate) async fn preload(client: &Client) -> Result<()> {
    let load = |first| json!({"method": "load", "args": {"first": first, "count": ACCOUNTS_PER_COMMAND}});
    submit_all(
        client,
        (0..ACCOUNTS).step_by(ACCOUNTS_PER_COMMAND).map(|first| load(first).to_string().into()),
    )
    .await
}

/// Runs the workloads on standard input. For PostgreSQL, `addresses` are those of the backend and of the primary.
pub(super) async fn run(protocol: Protocol, addresses: &[&str], page: PageMethod, seed: u64) -> Result<()> {
    let counts = Arc::default();
    let connect = async || Bank::connect(protocol, addresses, page, Arc::clone(&counts)).await;
    let rows_before = connect().await?.sum("history").await?.rows;
    generator::run(seed, &connect).await?;

    let bank = connect().await?;
    bank.check_page().await?;
    let mut balances = Vec::new();
    for table in ["accounts", "tellers", "branches"] {
        balances.push(bank.sum(table).await?.total);
    }
    let history = bank.sum("history").await?;
    let [acknowledged, failed] = [&counts.acknowledged, &counts.failed].map(|count| count.load(Relaxed));
    check_books(&balances, &history, rows_before + acknowledged, failed)
}

/// `failed` transactions may or may not have been applied.
fn check_books(balances: &[i64], history: &Sum, acknowledged: u64, failed: u64) -> Result<()> {
    let Sum { total, rows, .. } = history;
    ensure!(
        balances.iter().all(|balance| balance == total),
        "accounts, tellers and branches have the balances {balances:?}, but the history adds up to {total}"
    );
    ensure!(
        (acknowledged..=acknowledged + failed).contains(rows),
        "the history has {rows} rows, after {acknowledged} acknowledged and {failed} failed transactions"
    );
    Ok(())
}

#[derive(Default, Deserialize)]
struct Sum {
    total: i64,
    rows: u64,
    last: u64,
}

/// The transactions of all workloads, including their lead-ins.
#[derive(Default)]
struct Counts {
    acknowledged: AtomicU64,
    failed: AtomicU64,
}

#[derive(Clone)]
struct Bank {
    server: Arc<Pool>,
    commands: Uri,
    queries: Uri,
    is_plugin: bool,
    /// The primary's address, if pgbench replaces the callers.
    pgbench: Option<String>,
    page: PageMethod,
    counts: Arc<Counts>,
}

impl Bank {
    async fn connect(
        protocol: Protocol,
        addresses: &[&str],
        page: PageMethod,
        counts: Arc<Counts>,
    ) -> Result<Self> {
        let is_plugin = protocol == Protocol::Typed;
        let server = if is_plugin { leaders(addresses, 1).await?[0] } else { 0 };
        Ok(Self {
            server: Arc::new(Pool::new(addresses[server])),
            commands: path(0, "commands")?,
            queries: path(0, "queries")?,
            is_plugin,
            pgbench: (protocol == Protocol::Pgbench).then(|| addresses[1].to_owned()),
            page,
            counts,
        })
    }

    async fn transact(&self, caller: usize, account: usize) -> bool {
        let (teller, delta) = (fastrand::usize(..TELLERS_PER_BRANCH), fastrand::i32(-DELTA_MAX..=DELTA_MAX));
        let place = if self.is_plugin {
            format!(r#""tid":{teller}"#)
        } else {
            let branch = caller % BRANCHES;
            format!(r#""tid":{},"bid":{branch}"#, branch * TELLERS_PER_BRANCH + teller)
        };
        let body = format!(r#"{{"method":"transact","args":{{"aid":{account},{place},"delta":{delta}}}}}"#);
        let is_ok = self.server.send_json(Request::post(&self.commands), body).await.is_ok();
        if is_ok { &self.counts.acknowledged } else { &self.counts.failed }.fetch_add(1, Relaxed);
        is_ok
    }

    async fn read_page(&self, first: usize) -> Result<Bytes> {
        let method = if self.page == PageMethod::Lines { "lines" } else { "statement" };
        self.query(format!(r#"{{"method":"{method}","args":{{"first":{first}}}}}"#)).await
    }

    async fn query(&self, body: String) -> Result<Bytes> {
        self.server.send_json(Request::post(&self.queries), body).await
    }

    /// Checks a page's size, and that its first row has the requested number and a time.
    async fn check_page(&self) -> Result<()> {
        let first = PAGE_STARTS - 1;
        let page: Value = serde_json::from_slice(&self.read_page(first).await?)?;
        let rows = page.get("rows").unwrap_or(&page);
        let row = &rows[0];
        let is_expected = rows.as_array().is_some_and(|rows| rows.len() == PAGE_ROWS)
            && (row["key"] == first || row["id"] == first)
            && [&row["value"]["mtime"], &row["mtime"], &row["time"]].iter().any(|time| time.is_string());
        ensure!(is_expected, "expected {PAGE_ROWS} rows from {first}, found {page}");
        Ok(())
    }

    /// Adds up a whole table.
    async fn sum(&self, table: &str) -> Result<Sum> {
        let (mut sum, mut first) = (Sum::default(), 0);
        loop {
            let request = json!({"method": "sum", "args": {"table": table, "first": first}});
            let part: Sum = serde_json::from_slice(&self.query(request.to_string()).await?)?;
            if part.rows == 0 {
                return Ok(sum);
            }
            (sum, first) =
                (Sum { total: sum.total + part.total, rows: sum.rows + part.rows, ..part }, part.last + 1);
        }
    }
}

impl Store for Bank {
    async fn execute(&self, caller: usize, operation: Operation, key: usize) -> bool {
        if operation == Operation::Put {
            self.transact(caller, key).await
        } else {
            self.read_page(key % PAGE_STARTS).await.is_ok()
        }
    }

    async fn callers(
        &self,
        operation: Operation,
        callers: usize,
        period: Period,
        random: Rng,
    ) -> Result<Tally> {
        let Some(primary) = &self.pgbench else {
            return Ok(generator::run_closed_loop(self, operation, callers, period, random).await);
        };
        let (tally, completed) = pgbench::run(primary, operation, callers, period).await?;
        if operation == Operation::Put {
            self.counts.acknowledged.fetch_add(completed, Relaxed);
        }
        Ok(tally)
    }

    fn dataset(&self) -> Dataset {
        Dataset { random_keys: Some(ACCOUNTS), ranges: None, value_bytes: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn books_must_agree_with_history_and_acknowledged_transactions() {
        let check =
            |balances: [i64; 3], rows| check_books(&balances, &Sum { total: -7, rows, last: 0 }, 10, 2);
        assert!(check([-7; 3], 10).is_ok() && check([-7; 3], 12).is_ok());
        for (balances, rows) in [([-7, -7, 7], 10), ([0; 3], 10), ([-7; 3], 9), ([-7; 3], 13)] {
            assert!(check(balances, rows).is_err(), "{balances:?}, {rows} rows");
        }
    }
}
