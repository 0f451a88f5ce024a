//! Tests of the thread pools: ordering, fairness, panics, overrunning time slices and throttling.

use super::{
    mailbox::{JobRunner, TIME_SLICE},
    *,
};
use crate::thread_priority::uses_short_slices;
use std::{sync::mpsc, time::Duration};

impl Pool {
    /// Creates a mailbox for a tenant that is never throttled.
    fn mailbox<W: Worker>(&self, tenant: &str, worker: W) -> Arc<Mailbox<W>> {
        Mailbox::new(Arc::default(), self.queue(tenant), self.queue(tenant), worker)
    }

    fn spawn(&self, tenant: &str, job: impl FnOnce() + Send + 'static) {
        self.mailbox(tenant, JobRunner).push(Box::new(job));
    }
}

struct Collector {
    seen: mpsc::Sender<Result<u32, String>>,
}

impl Worker for Collector {
    type Work = u32;

    fn process(&mut self, work: u32) {
        assert!(work != 13, "thirteen");
        self.seen.send(Ok(work)).expect("the receiver is alive");
    }

    fn on_panic(&mut self, message: String) {
        self.seen.send(Err(message)).expect("the receiver is alive");
    }
}

#[test]
fn mailbox_items_are_processed_in_order_despite_multiple_threads() {
    let pool = Pool::start("test", 4, Priority::Normal).expect("threads");
    let (seen, order) = mpsc::channel();
    let mailbox = pool.mailbox("acme", Collector { seen });
    for number in 100..1100 {
        mailbox.push(number);
    }
    pool.stop();
    drop(mailbox);
    let seen: Vec<_> = order.iter().map(|number| number.expect("no panic")).collect();
    assert_eq!(seen, (100..1100).collect::<Vec<_>>());
}

#[test]
fn most_recently_active_thread_is_woken_first() {
    let pool = Pool::start("test", 4, Priority::Normal).expect("threads");
    let (sender, receiver) = mpsc::channel();
    let worker = |()| {
        while lock(&pool.shared.state).sleeping.len() < pool.shared.base_thread_count() {
            thread::yield_now();
        }
        let sender = sender.clone();
        pool.spawn("acme", move || sender.send(thread::current().id()).expect("the receiver is alive"));
        receiver.recv().expect("the job ran")
    };
    // The pool's monitor thread occasionally wakes a second thread.
    let is_one_thread = (0..100).map(|_| [(); 5].map(worker)).any(|threads| threads == [threads[0]; 5]);
    pool.stop();
    assert!(is_one_thread);
}

#[test]
fn queued_items_count_toward_mailbox_capacity_by_their_weight() {
    struct WeightedWorker;
    impl Worker for WeightedWorker {
        type Work = usize;
        fn weight(work: &usize) -> usize {
            *work
        }
        fn process(&mut self, _: usize) {}
        fn on_panic(&mut self, _: String) {}
    }
    let pool = Pool::start("test", 1, Priority::Normal).expect("threads");
    pool.stop();
    let mailbox = pool.mailbox("acme", WeightedWorker);
    assert_eq!([9, 2, 1].map(|work| mailbox.try_push(work, 10)), [Ok(()), Ok(()), Err(1)]);
    while mailbox.run_time_slice(Instant::now()) {}
    assert_eq!(mailbox.try_push(1, 1), Ok(()));
}

#[test]
fn tenants_without_mailboxes_are_removed() {
    let pool = Pool::start("test", 1, Priority::Normal).expect("threads");
    let (seen, _order) = mpsc::channel();
    let kept = pool.mailbox("kept", Collector { seen: seen.clone() });
    drop(pool.mailbox("gone", Collector { seen }));
    pool.set_weights(&BTreeMap::new());
    assert_eq!(lock(&pool.shared.state).tenants.keys().collect::<Vec<_>>(), ["kept"]);
    drop(kept);
    pool.stop();
}

#[test]
fn tenant_weight_applies_from_its_first_mailbox() {
    struct Idle;
    impl Runnable for Idle {
        fn load(&self) -> Arc<Load> {
            Arc::default()
        }
        fn run_turn(self: Arc<Self>, _: Instant, _: Priority) -> Option<Arc<dyn Runnable>> {
            None
        }
    }
    let mut state =
        PoolState { weights: [("heavy".to_owned(), 2 * WEIGHT_DEFAULT)].into(), ..PoolState::default() };
    let (light, heavy) = (state.tenant_index("light"), state.tenant_index("heavy"));
    for tenant in [&light, &heavy] {
        state.mailboxes.charge(**tenant, 1_000_000);
        state.mailboxes.push(**tenant, Arc::new(Idle));
    }
    assert_eq!(state.mailboxes.pop(|_| true).map(|(tenant, _)| tenant), Some(*heavy));
}

#[test]
fn thread_about_to_sleep_misses_no_wakeup() {
    /// A lost wakeup would leave the work queued forever.
    const TIMEOUT: Duration = Duration::from_secs(60);
    let pool = Pool::start("test", 2, Priority::Normal).expect("threads");
    let (seen, done) = mpsc::channel();
    let mailboxes = [(); 3].map(|()| pool.mailbox("acme", Collector { seen: seen.clone() }));
    for number in 100..3_100 {
        mailboxes.iter().for_each(|mailbox| mailbox.push(number));
        for _ in &mailboxes {
            assert_eq!(done.recv_timeout(TIMEOUT), Ok(Ok(number)));
        }
    }
    pool.stop();
}

#[test]
fn pool_threads_never_run_raft_steps_inline() {
    let pool = Pool::start("test", 1, Priority::Normal).expect("threads");
    let (sender, may_step_inline) = mpsc::channel();
    pool.spawn("acme", move || sender.send(uses_short_slices()).expect("the receiver is alive"));
    assert_eq!(may_step_inline.recv(), Ok(false));
    pool.stop();
}

#[test]
fn mailbox_is_dropped_outside_the_pool_lock() {
    struct LocksOnDrop(Arc<Pool>);
    impl Worker for LocksOnDrop {
        type Work = ();
        fn process(&mut self, (): ()) {}
        fn on_panic(&mut self, _: String) {}
    }
    impl Drop for LocksOnDrop {
        fn drop(&mut self) {
            // Takes the pool's lock, so this deadlocks if the dropping thread holds it.
            self.0.queued_mailboxes();
        }
    }
    let pool = Arc::new(Pool::start("test", 1, Priority::Normal).expect("threads"));
    for _ in 0..100 {
        pool.mailbox("acme", LocksOnDrop(pool.clone())).push(());
    }
    pool.stop();
}

#[test]
fn worker_is_notified_of_panic_and_mailbox_continues() {
    let pool = Pool::start("test", 1, Priority::Normal).expect("threads");
    let (seen, order) = mpsc::channel();
    let mailbox = pool.mailbox("acme", Collector { seen });
    for number in [12, 13, 14] {
        mailbox.push(number);
    }
    pool.stop();
    drop(mailbox);
    let seen: Vec<_> = order.iter().collect();
    assert_eq!(seen, [Ok(12), Err("thirteen".to_owned()), Ok(14)]);
}

#[test]
fn worker_end_turn_is_called_after_time_slice_and_when_mailbox_is_empty() {
    struct TurnRecorder(mpsc::Sender<Option<u32>>);
    impl Worker for TurnRecorder {
        type Work = u32;
        fn process(&mut self, work: u32) {
            thread::sleep(TIME_SLICE);
            self.0.send(Some(work)).expect("the receiver is alive");
        }
        fn end_turn(&mut self) {
            self.0.send(None).expect("the receiver is alive");
        }
        fn on_panic(&mut self, _: String) {}
    }
    let pool = Pool::start("test", 1, Priority::Normal).expect("threads");
    let (sender, seen) = mpsc::channel();
    let mailbox = pool.mailbox("acme", TurnRecorder(sender));
    mailbox.push(1);
    mailbox.push(2);
    pool.stop();
    drop(mailbox);
    let mut seen: Vec<_> = seen.iter().collect();
    // A mailbox that used up its time slice is scheduled again, and may then call `end_turn` a second time
    // without having done any work.
    seen.dedup();
    assert_eq!(seen, [Some(1), None, Some(2), None]);
}

#[test]
fn push_to_full_mailbox_returns_the_rejected_item() {
    struct Blocked(mpsc::Receiver<()>);
    impl Worker for Blocked {
        type Work = u32;
        fn process(&mut self, _: u32) {
            // Blocks until the test drops the sender.
            let _ = self.0.recv();
        }
        fn on_panic(&mut self, _: String) {}
    }
    let pool = Pool::start("test", 1, Priority::Normal).expect("threads");
    let (release, blocked) = mpsc::channel();
    let mailbox = pool.mailbox("acme", Blocked(blocked));
    mailbox.push(1);
    mailbox.push(2);
    let refused = mailbox.try_push(3, 1);
    drop(release);
    pool.stop();
    assert_eq!(refused, Err(3), "at least one item is queued, and the limit is one");
}

/// A worker that blocks until the test drops the sender, and finishes all work immediately after that.
struct BlockingWorker {
    started: mpsc::Sender<()>,
    released: Arc<Mutex<mpsc::Receiver<()>>>,
}

impl Worker for BlockingWorker {
    type Work = ();

    fn process(&mut self, (): ()) {
        self.started.send(()).expect("the receiver is alive");
        // Blocks until the test drops the sender.
        let _ = lock(&self.released).recv();
    }

    fn on_panic(&mut self, _: String) {}
}

#[test]
fn long_running_jobs_of_one_tenant_leave_a_thread_for_other_tenants() {
    const TIMEOUT: Duration = Duration::from_secs(60);
    let pool = Pool::start("test", 2, Priority::Normal).expect("threads");
    let ((started, starts), (release, released)) = (mpsc::channel(), mpsc::channel());
    let released = Arc::new(Mutex::new(released));
    let blocking_worker = || BlockingWorker { started: started.clone(), released: released.clone() };
    let greedy = [(); 5].map(|()| pool.mailbox("greedy", blocking_worker()));
    greedy.iter().for_each(|mailbox| mailbox.push(()));
    (0..2).for_each(|_| starts.recv_timeout(TIMEOUT).expect("two turns start"));
    let (seen, done) = mpsc::channel();
    let quiet = pool.mailbox("modest", Collector { seen });
    for number in 0..10 {
        quiet.push(number);
        assert_eq!(done.recv_timeout(TIMEOUT), Ok(Ok(number)));
    }
    assert!(starts.try_recv().is_err(), "the greedy tenant must stay at its limit of two turns");
    drop(release);
    pool.stop();
    assert_eq!(starts.try_iter().count(), 3);
}

#[test]
fn long_running_job_blocks_no_other_tenant_during_shutdown() {
    const TIMEOUT: Duration = Duration::from_secs(60);
    const JOB_DURATION: Duration = Duration::from_millis(20);
    const JOBS: usize = 9;
    let pool = Pool::start("test", 1, Priority::Normal).expect("threads");
    let ((started, starts), (release, released)) = (mpsc::channel(), mpsc::channel());
    let released = Arc::new(Mutex::new(released));
    let blocking_worker = || BlockingWorker { started: started.clone(), released: released.clone() };
    let greedy = [(); 2].map(|()| pool.mailbox("greedy", blocking_worker()));
    greedy.iter().for_each(|mailbox| mailbox.push(()));
    starts.recv_timeout(TIMEOUT).expect("a turn starts");
    let (seen, done) = mpsc::channel();
    for _ in 0..JOBS {
        let seen = seen.clone();
        let job = move || {
            thread::sleep(JOB_DURATION);
            seen.send(()).expect("the receiver is alive");
        };
        pool.spawn("modest", job);
    }
    thread::scope(|scope| {
        scope.spawn(|| pool.stop());
        let ended = (0..JOBS).take_while(|_| done.recv_timeout(TIMEOUT).is_ok()).count();
        drop(release);
        assert_eq!(ended, JOBS);
    });
}

#[test]
fn throttled_tenant_runs_on_low_priority_threads() {
    use quorate_node::quotas::update_throttling;
    /// Reports the name of its thread, and blocks until the test releases it.
    struct ThreadNameReporter(mpsc::Sender<Option<String>>, mpsc::Receiver<()>);
    impl Worker for ThreadNameReporter {
        type Work = ();
        fn process(&mut self, (): ()) {
            self.0.send(thread::current().name().map(str::to_owned)).expect("the receiver is alive");
            thread::sleep(TIME_SLICE);
            self.1.recv().expect("the test releases the worker");
        }
        fn on_panic(&mut self, _: String) {}
    }
    let (pools, busy, quiet) = (
        Pools::start("test", 1, Priority::Normal).expect("threads"),
        Arc::<Load>::default(),
        Load::default(),
    );
    let ((sender, names), (release, released)) = (mpsc::channel(), mpsc::channel());
    let mailbox = pools.mailbox("busy", &busy, ThreadNameReporter(sender, released));
    (0..3).for_each(|_| mailbox.push(()));
    for (name, is_other_active) in [("test", true), ("test-low", false), ("test", false)] {
        assert_eq!(names.recv(), Ok(Some(name.to_owned())));
        busy.record_work(Duration::from_secs(10));
        if is_other_active {
            quiet.record_request();
        }
        update_throttling(&[(&busy, 1), (&quiet, 1)], Duration::from_secs(10));
        release.send(()).expect("the worker is waiting");
    }
    pools.stop();
}

#[test]
fn queued_work_moves_to_low_priority_pool_when_throttled() {
    use quorate_node::quotas::update_throttling;
    let (pools, busy, quiet) = (
        Pools::start("test", 1, Priority::Normal).expect("threads"),
        Arc::<Load>::default(),
        Load::default(),
    );
    let ((sender, names), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    let report_thread =
        move || sender.send(thread::current().name().map(str::to_owned)).expect("the receiver is alive");
    let first = report_thread.clone();
    pools.spawn("busy", &busy, move || {
        first();
        released.recv().expect("the test releases the job");
    });
    assert_eq!(names.recv(), Ok(Some("test".to_owned())));
    (0..3).for_each(|_| pools.spawn("busy", &busy, report_thread.clone()));
    busy.record_work(Duration::from_secs(10));
    quiet.record_request();
    update_throttling(&[(&busy, 1), (&quiet, 1)], Duration::from_secs(10));
    release.send(()).expect("the job is waiting");
    assert_eq!(names.iter().take(3).flatten().collect::<Vec<_>>(), ["test-low"; 3]);
    pools.stop();
}

#[cfg(target_os = "linux")]
#[test]
fn long_running_job_counts_as_load_and_is_throttled_before_it_finishes() {
    use quorate_node::quotas::update_throttling;
    use std::sync::atomic::{AtomicBool, Ordering};
    const TIMEOUT: Duration = Duration::from_secs(60);
    let pools = Pools::start("test", 1, Priority::Normal).expect("threads");
    let (busy, quiet, is_lowest) = (Arc::<Load>::default(), Load::default(), Arc::<AtomicBool>::default());
    let (seen, started) = (is_lowest.clone(), Instant::now());
    pools.spawn("busy", &busy, move || {
        while !seen.load(Ordering::Relaxed) && started.elapsed() < TIMEOUT {
            seen.store(rustix::process::getpriority_process(None) == Ok(19), Ordering::Relaxed);
        }
    });
    while !is_lowest.load(Ordering::Relaxed) && started.elapsed() < TIMEOUT {
        thread::sleep(TIME_SLICE);
        quiet.record_request();
        // Passing zero elapsed time keeps the tenant's recorded CPU usage from decaying, however slowly the
        // test runs.
        update_throttling(&[(&busy, 1), (&quiet, 1)], Duration::ZERO);
    }
    pools.stop();
    assert!(is_lowest.load(Ordering::Relaxed));
}
