//! The load of `cargo xtask bench messages`: transfers between the counters of two groups, or plain commands.
//!
//! A caller waits until its transfer is complete, not only until the sender replies, so no backlog can grow. When its
//! input ends, the generator checks every counter against the operations that it has completed.

mod completions;
mod target;

use super::{
    Dataset, KEYS, Operation, Protocol,
    generator::{self, Store},
};
use crate::figures::print_progress;
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use completions::Completions;
use futures::{StreamExt, TryStreamExt, stream};
use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use target::Target;
use tokio::time::timeout;

/// The numbers of the two [groups](super::group). The plugins contain the receiver's name.
const SENDER: usize = 0;
const RECEIVER: usize = 1;
/// How long a caller waits for the notification of its transfer.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of counters that are checked concurrently.
const CHECKS_IN_FLIGHT: usize = 64;

/// The operation that replaces a put.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Workload {
    /// Adds to a counter, and sends nothing
    Command,
    /// A transfer that is complete when the receiver has applied it
    Transfer,
    /// A transfer that is complete when the sender's code has handled its outcome
    ConfirmedTransfer,
}

impl Workload {
    fn method(self) -> &'static str {
        match self {
            Self::Command => "add",
            Self::Transfer => "transfer",
            Self::ConfirmedTransfer => "transferConfirmed",
        }
    }

    /// Returns the totals of the sender's and the receiver's counter after `count` operations.
    fn totals(self, count: i64) -> [i64; 2] {
        if self == Self::Command { [count, 0] } else { [-count, count] }
    }
}

/// The state that outlives a connection.
struct Ledger {
    workload: Workload,
    /// The name of the counter for key 0.
    first_name: usize,
    next_id: AtomicU64,
    /// The number of completed operations, by key.
    completed: [AtomicI64; KEYS],
}

struct Transfers {
    target: Target,
    completions: Option<Completions>,
    ledger: Arc<Ledger>,
}

/// Runs the generator. Each seed has its own counters, which must be unused.
pub(super) async fn run(protocol: Protocol, addresses: &[&str], workload: Workload, seed: u64) -> Result<()> {
    let ledger = Arc::new(Ledger {
        workload,
        first_name: usize::try_from(seed)? * KEYS,
        next_id: AtomicU64::new(0),
        completed: [const { AtomicI64::new(0) }; KEYS],
    });
    let connect = async || -> Result<_> {
        let (target, completions) = Target::connect(protocol, addresses, workload).await?;
        Ok(Arc::new(Transfers { target, completions, ledger: ledger.clone() }))
    };
    generator::run(seed, &connect).await?;
    let transfers = connect().await?;
    stream::iter(0..KEYS)
        .map(|key| transfers.check(key))
        .buffer_unordered(CHECKS_IN_FLIGHT)
        .try_collect()
        .await
}

impl Transfers {
    async fn complete(&self, caller: usize, key: usize) -> Result<()> {
        let Ledger { workload, first_name, next_id, completed } = &*self.ledger;
        let id = (*workload != Workload::Command).then(|| next_id.fetch_add(1, Relaxed));
        let completion = self.completions.as_ref().zip(id).map(|(completions, id)| completions.register(id));
        self.target.submit(caller, workload.method(), first_name + key, id).await?;
        if let Some(completion) = completion {
            timeout(COMPLETION_TIMEOUT, completion).await.context("a transfer did not complete")??;
        }
        completed[key].fetch_add(1, Relaxed);
        Ok(())
    }

    async fn check(&self, key: usize) -> Result<()> {
        let name = self.ledger.first_name + key;
        let expected = self.ledger.workload.totals(self.ledger.completed[key].load(Relaxed));
        let found = [self.target.total(SENDER, name).await?, self.target.total(RECEIVER, name).await?];
        ensure!(found == expected, "the two counters named {name} are {found:?} instead of {expected:?}");
        Ok(())
    }
}

impl Store for Arc<Transfers> {
    async fn execute(&self, caller: usize, operation: Operation, key: usize) -> bool {
        operation == Operation::Put
            && self
                .complete(caller, key)
                .await
                .inspect_err(|error| print_progress(&format!("{error:#}")))
                .is_ok()
    }

    fn dataset(&self) -> Dataset {
        Dataset { random_keys: None, ranges: None, value_bytes: 0 }
    }
}
