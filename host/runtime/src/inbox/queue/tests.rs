//! Tests of the Raft inbox: queue limits, fairness among tenants, and wakeups.

use super::*;
use crate::{
    inbox::{Retirement, ShardInbox},
    thread_priority::take_short_turns,
};
use quorate_consensus::{Command, Partition, ReadMode, Request, RequestId};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::{
    sync::{Arc, mpsc},
    thread,
    time::Instant,
};

const TENANT: &str = "acme";

fn inbox(requests_max: usize) -> ShardInbox {
    ShardInbox::new(Partition::new(1), requests_max, true)
}

fn read(number: u64) -> Input {
    Input::request(GroupId(1), RequestId(number), Request::Read(ReadMode::Linearizable))
}

#[test]
fn a_full_inbox_refuses_requests_at_once_and_still_takes_feedback() {
    let inbox = inbox(2);
    assert_eq!(inbox.request(TENANT, read(1)), Ok(()));
    assert_eq!(inbox.request(TENANT, read(2)), Ok(()));
    assert_eq!(inbox.request(TENANT, read(3)), Err(InboxError::Full));
    assert_eq!(inbox.sign_of_life(read(3)), Ok(()), "keep-alives have their own capacity");
    inbox.feedback([Input::Tick]);
    let mut items = Vec::new();
    assert!(inbox.queue(0).take(&mut items, &mut Vec::new()));
    assert_eq!(items.len(), 4);
    assert_eq!(inbox.request(TENANT, read(4)), Ok(()), "the drained queue accepts requests again");
}

#[test]
fn a_tenant_that_fills_the_inbox_leaves_others_their_part_of_it() {
    let inbox = inbox(16);
    let taken = |tenant| (0..100).take_while(|number| inbox.request(tenant, read(*number)).is_ok()).count();
    assert_eq!(taken("busy"), 16);
    assert_eq!(taken("other"), 4, "two tenants with equal weights split the 8 tracked slots");
    inbox.set_weights(&[("heavy".to_owned(), 200)].into());
    assert_eq!(taken("heavy"), 4, "its weight equals that of both other tenants combined");
    assert_eq!(inbox.request("busy", read(1)), Err(InboxError::Full));
    assert!(inbox.queue(0).take(&mut Vec::new(), &mut Vec::new()));
    assert_eq!(taken("other"), 16, "the drained queue accepts requests again");
}

#[test]
fn commands_that_come_together_take_the_room_of_all() {
    let inbox = inbox(2);
    let commands = vec![Command::new("x"); 3];
    let together = GroupInput::Commands { first: RequestId(1), commands };
    assert_eq!(inbox.request(TENANT, Input::group(GroupId(1), together)), Ok(()));
    assert_eq!(inbox.request(TENANT, read(4)), Err(InboxError::Full));
}

#[test]
fn what_is_handed_in_aside_is_taken_with_the_next_news() {
    let inbox = inbox(1);
    inbox.aside(Input::Tick);
    assert!(!inbox.queue(0).waiting.lock().has_news, "the input must not wake the thread");
    inbox.feedback([Input::Tick]);
    let mut items = Vec::new();
    inbox.queue(0).wait(Duration::MAX);
    assert!(inbox.queue(0).take(&mut items, &mut Vec::new()));
    assert_eq!(items.len(), 2);
}

#[test]
fn a_thread_that_is_about_to_sleep_is_woken() {
    /// The thread sleeps this long if it misses a wakeup.
    const PATIENCE: Duration = Duration::from_secs(60);
    const ROUNDS: u64 = 5_000;
    let inbox = inbox(usize::MAX);
    let (taken, seen) = mpsc::channel();
    thread::scope(|scope| {
        let inbox = &inbox;
        scope.spawn(move || {
            let mut items = Vec::new();
            loop {
                let begun = Instant::now();
                inbox.queue(0).wait(PATIENCE);
                let goes_on = inbox.queue(0).take(&mut items, &mut Vec::new());
                assert!(begun.elapsed() < PATIENCE, "a wakeup was lost");
                items.drain(..).for_each(|_| taken.send(()).expect("the receiver is alive"));
                if !goes_on {
                    return;
                }
            }
        });
        // Send each request as soon as the previous one is drained, so that it races with the thread going to
        // sleep.
        for number in 0..ROUNDS {
            inbox.request(TENANT, read(number)).expect("the queue has capacity");
            seen.recv().expect("the request is drained");
        }
        inbox.stop();
    });
}

#[test]
fn what_is_brought_while_the_thread_sleeps_is_taken_at_once_by_who_takes_short_turns() {
    let inbox = Arc::new(inbox(2));
    let driven = Arc::downgrade(&inbox);
    inbox.queue(0).when_asleep(move || {
        driven.upgrade().is_some_and(|inbox| inbox.queue(0).take(&mut Vec::new(), &mut Vec::new()))
    });
    thread::scope(|scope| {
        let sleeper = scope.spawn(|| inbox.queue(0).wait(Duration::MAX));
        while !inbox.queue(0).waiting.lock().sleeps {
            thread::yield_now();
        }
        let bring = || {
            take_short_turns();
            inbox.request(TENANT, read(1))
        };
        assert_eq!(scope.spawn(bring).join().expect("no panic"), Ok(()));
        let (waits, sleeps) = (inbox.count(), inbox.queue(0).waiting.lock().sleeps);
        assert!(waits == 0 && sleeps, "the request is drained inline without waking the thread");
        assert_eq!(inbox.request(TENANT, read(2)), Ok(()));
        sleeper.join().expect("a sender with normal time slices wakes the Raft thread");
        assert_eq!(inbox.count(), 1);
    });
}

#[test]
fn messages_beyond_the_bound_are_dropped_and_counted() {
    let inbox = inbox(1);
    assert_eq!(inbox.messages(vec![Input::Tick; MESSAGES_MAX + 3]), 3);
}

#[test]
fn a_stopped_inbox_gives_out_what_it_holds_and_takes_no_more() {
    let inbox = inbox(1);
    inbox.feedback([Input::Tick]);
    inbox.stop();
    assert_eq!(inbox.request(TENANT, read(1)), Err(InboxError::Stopped));
    let mut items = Vec::new();
    assert!(inbox.queue(0).take(&mut items, &mut Vec::new()));
    assert_eq!(items.len(), 1);
    items.clear();
    assert!(!inbox.queue(0).take(&mut items, &mut Vec::new()));
}

#[test]
fn each_shard_gets_its_own_inputs_in_order_and_has_its_own_limit() {
    let inbox = ShardInbox::new(Partition::new(2), 1, true);
    let (group, unreachable) = (GroupId(1), Input::Unreachable { node: NodeId(2) });
    let other = Input::command(GroupId::CATALOG, RequestId(9), Command::new("x"));
    assert_eq!(inbox.request(TENANT, read(1)), Ok(()));
    assert_eq!(inbox.request(TENANT, read(2)), Err(InboxError::Full));
    assert_eq!(inbox.request(TENANT, other.clone()), Ok(()));
    inbox.messages([unreachable.clone()]);
    inbox.retire(Retirement { group, replica: ReplicaId(1), done: tokio::sync::oneshot::channel().0 });
    inbox.stop();

    let (mut inputs, mut calls) = (Vec::new(), Vec::new());
    assert!(inbox.queue(0).take(&mut inputs, &mut calls) && calls.is_empty());
    assert_eq!(inputs, [other, unreachable.clone()]);
    assert!(inbox.queue(1).take(&mut inputs, &mut calls) && matches!(calls[..], [ShardCall::Retire(_)]));
    assert_eq!(inputs, [read(1), unreachable, Input::Close { group }]);
    assert!(!inbox.queue(1).take(&mut inputs, &mut calls));
}
