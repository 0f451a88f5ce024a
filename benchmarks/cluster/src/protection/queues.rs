//! Measures the additional cost per item of a fair queue over a plain queue.

use crate::table::microseconds;
use quorate_types::shares::FairQueue;
use std::{
    collections::VecDeque,
    hint::black_box,
    mem,
    time::{Duration, Instant},
};

/// The number of tenants, each of which always has one item queued.
pub(super) const TENANTS: usize = 100;
/// The maximum number of a tenant's items that may run concurrently.
const CONCURRENCY_PER_TENANT: usize = 2;
/// The items per timed sample. A sample is usually short enough to run without preemption.
const ITEMS_PER_SAMPLE: u32 = 5_000;
const SAMPLES: usize = 100;

/// Returns the additional time per item in a fair queue, in microseconds. Uses each queue's best sample,
/// because the others include noise from the machine.
pub(super) fn overhead_us() -> f64 {
    let (mut fair, mut plain) = (FairQueue::default(), VecDeque::new());
    for work in 0..TENANTS {
        let tenant = fair.add_tenant();
        fair.push(tenant, work);
        plain.push_back(work);
    }
    let mut best = [Duration::MAX; 2];
    for _ in 0..SAMPLES {
        let times = [time_fair_queue(&mut fair), time_plain_queue(&mut plain)];
        best = [best[0].min(times[0]), best[1].min(times[1])];
    }
    let [fair, plain] = best.map(microseconds);
    (fair - plain) / f64::from(ITEMS_PER_SAMPLE)
}

/// Times the queue operations of a thread that applies commands: before and after taking an item, it checks
/// whether there is work for another thread, and then it charges the elapsed time to the item's tenant.
fn time_fair_queue(queue: &mut FairQueue<usize>) -> Duration {
    // The tenants that are running on other threads. Each tenant is checked against this list before its next
    // item is taken.
    let running: [usize; 2] = black_box([0, 1]);
    let is_eligible = |tenant: usize| {
        running.iter().filter(|running_tenant| **running_tenant == tenant).count() < CONCURRENCY_PER_TENANT
    };
    let start = Instant::now();
    let mut last_charge = start;
    for _ in 0..ITEMS_PER_SAMPLE {
        assert!(queue.peek(is_eligible).is_some(), "the queue is not empty");
        let (tenant, work) = queue.pop(is_eligible).expect("the queue is not empty");
        assert!(queue.peek(is_eligible).is_some(), "other items remain");
        let before = mem::replace(&mut last_charge, Instant::now());
        queue.charge(tenant, u64::try_from((last_charge - before).as_nanos()).unwrap_or(u64::MAX));
        queue.push(tenant, black_box(work));
    }
    start.elapsed()
}

/// Times the equivalent operations on a plain FIFO queue.
fn time_plain_queue(queue: &mut VecDeque<usize>) -> Duration {
    let start = Instant::now();
    for _ in 0..ITEMS_PER_SAMPLE {
        assert!(!queue.is_empty(), "the queue is not empty");
        let work = queue.pop_front().expect("the queue is not empty");
        assert!(!queue.is_empty(), "other items remain");
        queue.push_back(black_box(work));
    }
    start.elapsed()
}
