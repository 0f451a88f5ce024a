//! Transfers money between two banks with messages, and checks that each transfer takes effect exactly once.

use super::{MixedRun, workload::KEYS};
use crate::wait;
use fastrand::Rng;
use futures::future::join_all;
use quorate_client::Outcome;
use std::{collections::BTreeMap, ops::Range, time::Duration};
use tokio::time::sleep;

/// The bank that the operator splits, merges and upgrades.
pub(super) const SHARDED_BANK: &str = "test/east";
/// The bank that the operator pauses.
pub(super) const PLAIN_BANK: &str = "test/west";
const BANKS: [&str; 2] = [SHARDED_BANK, PLAIN_BANK];
/// An account that does not exist, so that transfers to it are refunded.
const MISSING_ACCOUNT: &str = "nobody";
/// More than an account can spend in a run.
const OPENING_BALANCE: u64 = 1 << 40;
/// Amounts vary, so that a lost transfer and a repeated one do not cancel out.
const AMOUNTS: Range<u64> = 1..10_000;
const BURST_TRANSFERS_MAX: usize = 4;
const BURST_INTERVAL_MS: Range<u64> = 200..1_200;

/// A bank and a routing key.
type Account = (&'static str, &'static str);
/// Each account's balance once all acknowledged transfers are complete. The total is constant.
pub(super) type Balances = BTreeMap<Account, u64>;

fn random_account(random: &mut Rng) -> Account {
    (BANKS[random.usize(..BANKS.len())], KEYS[random.usize(..KEYS.len())])
}

impl MixedRun {
    pub(super) async fn create_banks(&self) {
        for (bank, options) in [(SHARDED_BANK, "--ordered --split-at m"), (PLAIN_BANK, "")] {
            self.admin.ok(&format!("group create {bank} --plugin test/bank@1 {options}")).await;
            for key in KEYS {
                self.submit_to_account((bank, key), format!("open {key} {OPENING_BALANCE}")).await;
                self.balances.lock().await.insert((bank, key), OPENING_BALANCE);
            }
        }
    }

    /// Submits bursts of concurrent transfers until the run ends.
    pub(super) async fn transfer(&self, mut random: Rng) {
        while !self.is_ending.get() {
            sleep(Duration::from_millis(random.u64(BURST_INTERVAL_MS))).await;
            let (mut balances, mut burst) = (self.balances.lock().await, Vec::new());
            for _ in 0..random.usize(1..=BURST_TRANSFERS_MAX) {
                let (payer, mut payee) = (random_account(&mut random), random_account(&mut random));
                let amount = random.u64(AMOUNTS);
                if random.u8(..10) == 0 {
                    payee.1 = MISSING_ACCOUNT;
                } else {
                    *balances.entry(payer).or_default() -= amount;
                    *balances.entry(payee).or_default() += amount;
                }
                let (from, bank, to) = (payer.1, payee.0.trim_start_matches("test/"), payee.1);
                burst.push(self.submit_to_account(payer, format!("transfer {from} {bank} {to} {amount}")));
            }
            let count = join_all(burst).await.len();
            self.totals.borrow_mut().transfers += count as u64;
        }
    }

    async fn submit_to_account(&self, (bank, key): Account, command: String) {
        let outcome = self.submit(bank, key, &self.unique_name("bank"), &command).await.outcome;
        assert!(matches!(outcome, Outcome::Reply(_)), "{bank}, {command}: {outcome:?}");
    }

    /// Returns `BALANCE PENDING UNRESOLVED`.
    async fn read_account(&self, (bank, key): Account) -> String {
        match self.query(bank, key, key).await {
            Outcome::Reply(reply) => String::from_utf8_lossy(&reply).into_owned(),
            outcome => panic!("{bank}, account {key}: {outcome:?}"),
        }
    }

    /// Waits for the outcomes of all transfers, and checks that every balance is exact and no outcome is unknown.
    pub(super) async fn audit_banks(&self) {
        let balances = self.balances.lock().await;
        for &account in balances.keys() {
            wait::until(&format!("{account:?} has no pending transfer"), async || {
                let state = self.read_account(account).await;
                if state.split(' ').nth(1) == Some("0") { Ok(()) } else { Err(state) }
            })
            .await;
        }
        for (&account, balance) in &*balances {
            assert_eq!(self.read_account(account).await, format!("{balance} 0 0"), "{account:?}");
        }
    }
}
