//! Tests of the Raft inbox: queue limits, fairness among tenants, and wakeups.

use super::*;
use crate::{
    inbox::{RaftInbox, ReplicaRemoval},
    thread_priority::use_short_slices,
};
use quorate_consensus::{Command, Partition, ReadMode, Request, RequestId};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::{
    sync::{Arc, mpsc},
    thread,
    time::Instant,
};

const TENANT: &str = "acme";

fn inbox(requests_max: usize) -> RaftInbox {
    RaftInbox::new(Partition::new(1), requests_max, true)
}

fn read(id: u64) -> Input {
    Input::request(GroupId(1), RequestId(id), Request::Read(ReadMode::Linearizable))
}

#[test]
fn full_inbox_refuses_client_requests_but_accepts_internal_inputs() {
    let inbox = inbox(2);
    assert_eq!(inbox.push_request(TENANT, read(1)), Ok(()));
    assert_eq!(inbox.push_request(TENANT, read(2)), Ok(()));
    assert_eq!(inbox.push_request(TENANT, read(3)), Err(InboxError::Full));
    assert_eq!(inbox.push_keep_alive(read(3)), Ok(()), "keep-alives have their own capacity");
    inbox.push_feedback([Input::Tick]);
    let mut items = Vec::new();
    assert!(inbox.queue(0).drain_into(&mut items, &mut Vec::new()));
    assert_eq!(items.len(), 4);
    assert_eq!(inbox.push_request(TENANT, read(4)), Ok(()), "the drained queue accepts requests again");
}

#[test]
fn tenant_that_fills_the_inbox_leaves_others_their_share() {
    let inbox = inbox(16);
    let accepted = |tenant| (0..100).take_while(|id| inbox.push_request(tenant, read(*id)).is_ok()).count();
    assert_eq!(accepted("busy"), 16);
    assert_eq!(accepted("other"), 4, "two tenants with equal weights split the 8 tracked slots");
    inbox.set_weights(&[("heavy".to_owned(), 200)].into());
    assert_eq!(accepted("heavy"), 4, "its weight equals that of both other tenants combined");
    assert_eq!(inbox.push_request("busy", read(1)), Err(InboxError::Full));
    assert!(inbox.queue(0).drain_into(&mut Vec::new(), &mut Vec::new()));
    assert_eq!(accepted("other"), 16, "the drained queue accepts requests again");
}

#[test]
fn each_command_of_a_batch_counts_toward_the_limit() {
    let inbox = inbox(2);
    let commands = vec![Command::new("x"); 3];
    let batch = GroupInput::Commands { first: RequestId(1), commands };
    assert_eq!(inbox.push_request(TENANT, Input::group(GroupId(1), batch)), Ok(()));
    assert_eq!(inbox.push_request(TENANT, read(4)), Err(InboxError::Full));
}

#[test]
fn input_without_wakeup_is_drained_with_the_next_wakeup() {
    let inbox = inbox(1);
    inbox.push_without_wakeup(Input::Tick);
    assert!(!inbox.queue(0).state.lock().has_new_work, "the input must not wake the thread");
    inbox.push_feedback([Input::Tick]);
    let mut items = Vec::new();
    inbox.queue(0).wait(Duration::MAX);
    assert!(inbox.queue(0).drain_into(&mut items, &mut Vec::new()));
    assert_eq!(items.len(), 2);
}

#[test]
fn wakeup_is_not_lost_while_thread_goes_to_sleep() {
    /// The thread sleeps this long if it misses a wakeup.
    const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
    const ROUNDS: u64 = 5_000;
    let inbox = inbox(usize::MAX);
    let (drained_tx, drained_rx) = mpsc::channel();
    thread::scope(|scope| {
        let inbox = &inbox;
        scope.spawn(move || {
            let mut items = Vec::new();
            loop {
                let started = Instant::now();
                inbox.queue(0).wait(WAIT_TIMEOUT);
                let is_running = inbox.queue(0).drain_into(&mut items, &mut Vec::new());
                assert!(started.elapsed() < WAIT_TIMEOUT, "a wakeup was lost");
                items.drain(..).for_each(|_| drained_tx.send(()).expect("the receiver is alive"));
                if !is_running {
                    return;
                }
            }
        });
        // Send each request as soon as the previous one is drained, so that it races with the thread going to
        // sleep.
        for id in 0..ROUNDS {
            inbox.push_request(TENANT, read(id)).expect("the queue has capacity");
            drained_rx.recv().expect("the request is drained");
        }
        inbox.stop();
    });
}

#[test]
fn sender_thread_with_short_scheduler_time_slices_runs_sleeping_raft_worker_inline() {
    let inbox = Arc::new(inbox(2));
    let weak_inbox = Arc::downgrade(&inbox);
    inbox.queue(0).set_inline_step(move || {
        weak_inbox.upgrade().is_some_and(|inbox| inbox.queue(0).drain_into(&mut Vec::new(), &mut Vec::new()))
    });
    thread::scope(|scope| {
        let sleeper = scope.spawn(|| inbox.queue(0).wait(Duration::MAX));
        while !inbox.queue(0).state.lock().is_sleeping {
            thread::yield_now();
        }
        let send_request = || {
            use_short_slices();
            inbox.push_request(TENANT, read(1))
        };
        assert_eq!(scope.spawn(send_request).join().expect("no panic"), Ok(()));
        let (queued, is_sleeping) = (inbox.count(), inbox.queue(0).state.lock().is_sleeping);
        assert!(queued == 0 && is_sleeping, "the request is drained inline without waking the thread");
        assert_eq!(inbox.push_request(TENANT, read(2)), Ok(()));
        sleeper.join().expect("a sender with normal time slices wakes the Raft thread");
        assert_eq!(inbox.count(), 1);
    });
}

#[test]
fn messages_beyond_the_limit_are_dropped_and_counted() {
    let inbox = inbox(1);
    assert_eq!(inbox.push_messages(vec![Input::Tick; MESSAGES_MAX + 3]), 3);
}

#[test]
fn stopped_inbox_drains_but_accepts_no_more() {
    let inbox = inbox(1);
    inbox.push_feedback([Input::Tick]);
    inbox.stop();
    assert_eq!(inbox.push_request(TENANT, read(1)), Err(InboxError::Stopped));
    let mut items = Vec::new();
    assert!(inbox.queue(0).drain_into(&mut items, &mut Vec::new()));
    assert_eq!(items.len(), 1);
    items.clear();
    assert!(!inbox.queue(0).drain_into(&mut items, &mut Vec::new()));
}

#[test]
fn each_raft_worker_has_its_own_ordered_queue_and_limit() {
    let inbox = RaftInbox::new(Partition::new(2), 1, true);
    let (group, unreachable) = (GroupId(1), Input::Unreachable { node: NodeId(2) });
    let other = Input::command(GroupId::CATALOG, RequestId(9), Command::new("x"));
    assert_eq!(inbox.push_request(TENANT, read(1)), Ok(()));
    assert_eq!(inbox.push_request(TENANT, read(2)), Err(InboxError::Full));
    assert_eq!(inbox.push_request(TENANT, other.clone()), Ok(()));
    inbox.push_messages([unreachable.clone()]);
    inbox.remove_replica(ReplicaRemoval {
        group,
        replica: ReplicaId(1),
        done: tokio::sync::oneshot::channel().0,
    });
    inbox.stop();

    let (mut inputs, mut calls) = (Vec::new(), Vec::new());
    assert!(inbox.queue(0).drain_into(&mut inputs, &mut calls) && calls.is_empty());
    assert_eq!(inputs, [other, unreachable.clone()]);
    assert!(
        inbox.queue(1).drain_into(&mut inputs, &mut calls)
            && matches!(calls[..], [RaftWorkerCall::RemoveReplica(_)])
    );
    assert_eq!(inputs, [read(1), unreachable, Input::Close { group }]);
    assert!(!inbox.queue(1).drain_into(&mut inputs, &mut calls));
}
