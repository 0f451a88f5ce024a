//! Generates the data of the split benchmark, and runs callers that verify every value that they read.

use super::key;
use crate::figures::log_progress;
use futures::{StreamExt, stream};
use quorate_client::kv::Kv;
use std::{
    collections::HashMap,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

pub(super) const KEYS_PER_MIB: u64 = 1_024;
const VALUE_BYTES: usize = 1_024;
const FILL_BATCH_KEYS: u64 = 256;
const FILL_IN_FLIGHT: usize = 8;
const PROGRESS_KEYS: u64 = 128 * KEYS_PER_MIB;

pub(super) struct Operation {
    pub(super) started_at: Instant,
    pub(super) latency: Duration,
    pub(super) is_correct: bool,
}

fn mix(first: u64, second: u64) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((first, second))
}

/// Returns a pseudorandom value with 7 bits of entropy per byte, which needs no quoting.
fn value(number: u64, version: u64) -> Vec<u8> {
    let (mut state, mut value) = (mix(number, version) | 1, Vec::with_capacity(VALUE_BYTES));
    while value.len() < VALUE_BYTES {
        state ^= state << 7;
        state ^= state >> 9;
        value.extend_from_slice(&(state | u64::from_ne_bytes([0x40; 8])).to_le_bytes());
    }
    value
}

/// Writes version 0 of every key, in ascending order.
pub(super) async fn fill(kv: &Kv, keys: u64) {
    let started_at = Instant::now();
    let write = |batch: u64| async move {
        let numbers = batch * FILL_BATCH_KEYS..(batch + 1) * FILL_BATCH_KEYS;
        let pairs: Vec<_> = numbers.clone().map(|number| (key(number), value(number, 0))).collect();
        kv.put_all(&pairs).await.expect("the data is written");
        if numbers.end.is_multiple_of(PROGRESS_KEYS) || numbers.end == keys {
            log_progress(&format!(
                "split: loaded {} MiB in {:.0?}",
                numbers.end / KEYS_PER_MIB,
                started_at.elapsed()
            ));
        }
    };
    stream::iter(0..keys / FILL_BATCH_KEYS).for_each_concurrent(FILL_IN_FLIGHT, write).await;
}

/// Alternates reads and writes of random keys. Callers have disjoint keys, so each knows the values that it must read.
pub(super) async fn run_caller(
    kv: Kv,
    caller: u64,
    callers: u64,
    keys: u64,
    stop: CancellationToken,
) -> Vec<Operation> {
    let (mut operations, mut versions) = (Vec::new(), HashMap::new());
    for step in (1..).take_while(|_| !stop.is_cancelled()) {
        let number = mix(caller, step) % (keys / callers) * callers + caller;
        let started_at = Instant::now();
        let result = if step.is_multiple_of(2) {
            versions.insert(number, step);
            kv.put(key(number), value(number, step)).await.map(|()| true)
        } else {
            let expected = value(number, versions.get(&number).copied().unwrap_or(0));
            kv.get(key(number)).await.map(|found| found.is_some_and(|found| found == expected))
        };
        operations.push(Operation {
            started_at,
            latency: started_at.elapsed(),
            is_correct: matches!(result, Ok(true)),
        });
        if let Err(error) = result {
            log_progress(&format!("split: caller {caller} stops: {error}"));
            break;
        }
    }
    operations
}
