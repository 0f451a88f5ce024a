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
const TURNS_AT_A_TIME: usize = 2;
/// The items per timed sample. A sample is usually short enough to run without preemption.
const TURNS: u32 = 5_000;
const TIMES: usize = 100;

/// Returns the additional time per item in a fair queue, in microseconds. Uses each queue's best sample,
/// because the others include noise from the machine.
pub(super) fn added_us() -> f64 {
    let (mut fair, mut plain) = (FairQueue::default(), VecDeque::new());
    for work in 0..TENANTS {
        let tenant = fair.add_tenant();
        fair.push(tenant, work);
        plain.push_back(work);
    }
    let mut best = [Duration::MAX; 2];
    for _ in 0..TIMES {
        let took = [fair_turns(&mut fair), plain_turns(&mut plain)];
        best = [best[0].min(took[0]), best[1].min(took[1])];
    }
    let [fair, plain] = best.map(microseconds);
    (fair - plain) / f64::from(TURNS)
}

/// Times the queue operations of an apply thread: before and after taking an item, it checks whether another
/// thread has work, and afterwards it charges the tenant.
fn fair_turns(queue: &mut FairQueue<usize>) -> Duration {
    // The tenants that are running on other threads. Each tenant is checked against them before it gets
    // another turn.
    let others: [usize; 2] = black_box([0, 1]);
    let may = |tenant: usize| others.iter().filter(|other| **other == tenant).count() < TURNS_AT_A_TIME;
    let begun = Instant::now();
    let mut charged = begun;
    for _ in 0..TURNS {
        assert!(queue.peek(may).is_some(), "the queue is not empty");
        let (tenant, work) = queue.pop(may).expect("the queue is not empty");
        assert!(queue.peek(may).is_some(), "other items remain");
        let before = mem::replace(&mut charged, Instant::now());
        queue.charge(tenant, u64::try_from((charged - before).as_nanos()).unwrap_or(u64::MAX));
        queue.push(tenant, black_box(work));
    }
    begun.elapsed()
}

/// Times the equivalent operations on a plain FIFO queue.
fn plain_turns(queue: &mut VecDeque<usize>) -> Duration {
    let begun = Instant::now();
    for _ in 0..TURNS {
        assert!(!queue.is_empty(), "the queue is not empty");
        let work = queue.pop_front().expect("the queue is not empty");
        assert!(!queue.is_empty(), "other items remain");
        queue.push_back(black_box(work));
    }
    begun.elapsed()
}
