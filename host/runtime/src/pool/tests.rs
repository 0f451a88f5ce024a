//! Tests of the thread pools: ordering, fairness, panics, long turns and throttling.

use super::{
    mailbox::{Jobs, TURN_MAX},
    *,
};
use crate::thread_priority::takes_short_turns;
use std::{sync::mpsc, time::Duration};

impl Pool {
    /// Creates a mailbox for a tenant that is never throttled.
    fn mailbox<W: Worker>(&self, tenant: &str, worker: W) -> Arc<Mailbox<W>> {
        Mailbox::new(Arc::default(), self.queue(tenant), self.queue(tenant), worker)
    }

    fn spawn(&self, tenant: &str, job: impl FnOnce() + Send + 'static) {
        self.mailbox(tenant, Jobs).push(Box::new(job));
    }
}

struct Collector {
    seen: mpsc::Sender<Result<u32, String>>,
}

impl Worker for Collector {
    type Work = u32;

    fn work(&mut self, work: u32) {
        assert!(work != 13, "thirteen");
        self.seen.send(Ok(work)).expect("the receiver is alive");
    }

    fn panicked(&mut self, message: String) {
        self.seen.send(Err(message)).expect("the receiver is alive");
    }
}

#[test]
fn work_of_one_mailbox_is_done_in_order_whatever_the_number_of_threads() {
    let pool = Pool::start("test", 4, Priority::Usual).expect("threads");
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
fn the_thread_that_worked_last_is_woken_first() {
    let pool = Pool::start("test", 4, Priority::Usual).expect("threads");
    let (tell, told) = mpsc::channel();
    let worker = |()| {
        while lock(&pool.shared.ready).sleeping.len() < pool.shared.threads() {
            thread::yield_now();
        }
        let tell = tell.clone();
        pool.spawn("acme", move || tell.send(thread::current().id()).expect("the receiver is alive"));
        told.recv().expect("the job ran")
    };
    // The long-turn monitor occasionally wakes a second thread.
    let is_one_thread = (0..100).map(|_| [(); 5].map(worker)).any(|threads| threads == [threads[0]; 5]);
    pool.stop();
    assert!(is_one_thread);
}

#[test]
fn work_takes_as_much_room_as_it_counts_for_until_it_is_done() {
    struct Counted;
    impl Worker for Counted {
        type Work = usize;
        fn count(work: &usize) -> usize {
            *work
        }
        fn work(&mut self, _: usize) {}
        fn panicked(&mut self, _: String) {}
    }
    let pool = Pool::start("test", 1, Priority::Usual).expect("threads");
    pool.stop();
    let mailbox = pool.mailbox("acme", Counted);
    assert_eq!([9, 2, 1].map(|work| mailbox.try_push(work, 10)), [Ok(()), Ok(()), Err(1)]);
    while mailbox.work_off(Instant::now()) {}
    assert_eq!(mailbox.try_push(1, 1), Ok(()));
}

#[test]
fn tenants_without_mailboxes_are_forgotten() {
    let pool = Pool::start("test", 1, Priority::Usual).expect("threads");
    let (seen, _order) = mpsc::channel();
    let kept = pool.mailbox("kept", Collector { seen: seen.clone() });
    drop(pool.mailbox("gone", Collector { seen }));
    pool.set_weights(&BTreeMap::new());
    assert_eq!(lock(&pool.shared.ready).tenants.keys().collect::<Vec<_>>(), ["kept"]);
    drop(kept);
    pool.stop();
}

#[test]
fn a_tenant_has_its_weight_from_its_first_mailbox_on() {
    struct Idle;
    impl Turn for Idle {
        fn load(&self) -> Arc<Load> {
            Arc::default()
        }
        fn turn(self: Arc<Self>, _: Instant, _: Priority) -> Option<Arc<dyn Turn>> {
            None
        }
    }
    let mut ready = Ready { weights: [("heavy".to_owned(), 2 * WEIGHT_DEFAULT)].into(), ..Ready::default() };
    let (light, heavy) = (ready.tenant("light"), ready.tenant("heavy"));
    for tenant in [&light, &heavy] {
        ready.mailboxes.charge(**tenant, 1_000_000);
        ready.mailboxes.push(**tenant, Arc::new(Idle));
    }
    assert_eq!(ready.mailboxes.pop(|_| true).map(|(tenant, _)| tenant), Some(*heavy));
}

#[test]
fn a_thread_that_is_about_to_sleep_is_woken() {
    /// A lost wakeup would leave the work queued forever.
    const PATIENCE: Duration = Duration::from_secs(60);
    let pool = Pool::start("test", 2, Priority::Usual).expect("threads");
    let (seen, done) = mpsc::channel();
    let mailboxes = [(); 3].map(|()| pool.mailbox("acme", Collector { seen: seen.clone() }));
    for number in 100..3_100 {
        mailboxes.iter().for_each(|mailbox| mailbox.push(number));
        for _ in &mailboxes {
            assert_eq!(done.recv_timeout(PATIENCE), Ok(Ok(number)));
        }
    }
    pool.stop();
}

#[test]
fn no_thread_that_may_have_to_give_way_does_what_others_wait_for() {
    let pool = Pool::start("test", 1, Priority::Usual).expect("threads");
    let (told, is_trusted) = mpsc::channel();
    pool.spawn("acme", move || told.send(takes_short_turns()).expect("the receiver is alive"));
    assert_eq!(is_trusted.recv(), Ok(false));
    pool.stop();
}

#[test]
fn what_goes_with_a_mailbox_holds_up_nobody() {
    struct Last(Arc<Pool>);
    impl Worker for Last {
        type Work = ();
        fn work(&mut self, (): ()) {}
        fn panicked(&mut self, _: String) {}
    }
    impl Drop for Last {
        fn drop(&mut self) {
            // Takes the pool's lock, so this deadlocks if the dropping thread holds it.
            self.0.waiting();
        }
    }
    let pool = Arc::new(Pool::start("test", 1, Priority::Usual).expect("threads"));
    for _ in 0..100 {
        pool.mailbox("acme", Last(pool.clone())).push(());
    }
    pool.stop();
}

#[test]
fn a_panic_is_told_to_the_worker_and_the_mailbox_goes_on() {
    let pool = Pool::start("test", 1, Priority::Usual).expect("threads");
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
fn a_turn_ends_before_others_have_theirs_and_when_nothing_waits() {
    struct Turns(mpsc::Sender<Option<u32>>);
    impl Worker for Turns {
        type Work = u32;
        fn work(&mut self, work: u32) {
            thread::sleep(TURN_MAX);
            self.0.send(Some(work)).expect("the receiver is alive");
        }
        fn end_turn(&mut self) {
            self.0.send(None).expect("the receiver is alive");
        }
        fn panicked(&mut self, _: String) {}
    }
    let pool = Pool::start("test", 1, Priority::Usual).expect("threads");
    let (told, seen) = mpsc::channel();
    let mailbox = pool.mailbox("acme", Turns(told));
    mailbox.push(1);
    mailbox.push(2);
    pool.stop();
    drop(mailbox);
    let mut seen: Vec<_> = seen.iter().collect();
    // A mailbox that used up its time slice is scheduled again, and may end a second turn without any work.
    seen.dedup();
    assert_eq!(seen, [Some(1), None, Some(2), None]);
}

#[test]
fn a_full_mailbox_gives_the_work_back() {
    struct Blocked(mpsc::Receiver<()>);
    impl Worker for Blocked {
        type Work = u32;
        fn work(&mut self, _: u32) {
            // Blocks until the test drops the sender.
            let _ = self.0.recv();
        }
        fn panicked(&mut self, _: String) {}
    }
    let pool = Pool::start("test", 1, Priority::Usual).expect("threads");
    let (release, blocked) = mpsc::channel();
    let mailbox = pool.mailbox("acme", Blocked(blocked));
    mailbox.push(1);
    mailbox.push(2);
    let refused = mailbox.try_push(3, 1);
    drop(release);
    pool.stop();
    assert_eq!(refused, Err(3), "at least one item is queued, and the limit is one");
}

/// A worker whose turns block until the test drops the sender, and finish immediately after that.
struct Lasting {
    begun: mpsc::Sender<()>,
    goes_on: Arc<Mutex<mpsc::Receiver<()>>>,
}

impl Worker for Lasting {
    type Work = ();

    fn work(&mut self, (): ()) {
        self.begun.send(()).expect("the receiver is alive");
        // Blocks until the test drops the sender.
        let _ = lock(&self.goes_on).recv();
    }

    fn panicked(&mut self, _: String) {}
}

#[test]
fn who_comes_beside_turns_that_last_finds_a_thread() {
    const PATIENCE: Duration = Duration::from_secs(60);
    let pool = Pool::start("test", 2, Priority::Usual).expect("threads");
    let ((begun, lasts), (release, goes_on)) = (mpsc::channel(), mpsc::channel());
    let goes_on = Arc::new(Mutex::new(goes_on));
    let lasting = || Lasting { begun: begun.clone(), goes_on: goes_on.clone() };
    let greedy = [(); 5].map(|()| pool.mailbox("greedy", lasting()));
    greedy.iter().for_each(|mailbox| mailbox.push(()));
    (0..2).for_each(|_| lasts.recv_timeout(PATIENCE).expect("two turns start"));
    let (seen, done) = mpsc::channel();
    let modest = pool.mailbox("modest", Collector { seen });
    for number in 0..10 {
        modest.push(number);
        assert_eq!(done.recv_timeout(PATIENCE), Ok(Ok(number)));
    }
    assert!(lasts.try_recv().is_err(), "the greedy tenant must stay at its limit of two turns");
    drop(release);
    pool.stop();
    assert_eq!(lasts.try_iter().count(), 3);
}

#[test]
fn a_turn_that_lasts_keeps_nobody_back_when_the_pool_ends() {
    const PATIENCE: Duration = Duration::from_secs(60);
    const TAKES: Duration = Duration::from_millis(20);
    const JOBS: usize = 9;
    let pool = Pool::start("test", 1, Priority::Usual).expect("threads");
    let ((begun, lasts), (release, goes_on)) = (mpsc::channel(), mpsc::channel());
    let goes_on = Arc::new(Mutex::new(goes_on));
    let lasting = || Lasting { begun: begun.clone(), goes_on: goes_on.clone() };
    let greedy = [(); 2].map(|()| pool.mailbox("greedy", lasting()));
    greedy.iter().for_each(|mailbox| mailbox.push(()));
    lasts.recv_timeout(PATIENCE).expect("a turn starts");
    let (seen, done) = mpsc::channel();
    for _ in 0..JOBS {
        let seen = seen.clone();
        let job = move || {
            thread::sleep(TAKES);
            seen.send(()).expect("the receiver is alive");
        };
        pool.spawn("modest", job);
    }
    thread::scope(|scope| {
        scope.spawn(|| pool.stop());
        let ended = (0..JOBS).take_while(|_| done.recv_timeout(PATIENCE).is_ok()).count();
        drop(release);
        assert_eq!(ended, JOBS);
    });
}

#[test]
fn the_work_of_a_tenant_is_done_by_other_threads_while_it_gives_way() {
    use quorate_node::quotas::decide_who_gives_way;
    /// Reports the name of its thread, and blocks until the test releases it.
    struct Named(mpsc::Sender<Option<String>>, mpsc::Receiver<()>);
    impl Worker for Named {
        type Work = ();
        fn work(&mut self, (): ()) {
            self.0.send(thread::current().name().map(str::to_owned)).expect("the receiver is alive");
            thread::sleep(TURN_MAX);
            self.1.recv().expect("the test releases the worker");
        }
        fn panicked(&mut self, _: String) {}
    }
    let (pools, busy, modest) =
        (Pools::start("test", 1, Priority::Usual).expect("threads"), Arc::<Load>::default(), Load::default());
    let ((told, names), (release, goes_on)) = (mpsc::channel(), mpsc::channel());
    let mailbox = pools.mailbox("busy", &busy, Named(told, goes_on));
    (0..3).for_each(|_| mailbox.push(()));
    for (name, is_other_asked) in [("test", true), ("test-low", false), ("test", false)] {
        assert_eq!(names.recv(), Ok(Some(name.to_owned())));
        busy.note_work(Duration::from_secs(10));
        if is_other_asked {
            modest.note_request();
        }
        decide_who_gives_way(&[(&busy, 1), (&modest, 1)], Duration::from_secs(10));
        release.send(()).expect("the worker is waiting");
    }
    pools.stop();
}

#[test]
fn work_that_waits_when_its_tenant_begins_to_give_way_is_done_by_the_other_threads() {
    use quorate_node::quotas::decide_who_gives_way;
    let (pools, busy, modest) =
        (Pools::start("test", 1, Priority::Usual).expect("threads"), Arc::<Load>::default(), Load::default());
    let ((told, names), (release, goes_on)) = (mpsc::channel(), mpsc::channel::<()>());
    let tell = move || told.send(thread::current().name().map(str::to_owned)).expect("the receiver is alive");
    let first = tell.clone();
    pools.spawn("busy", &busy, move || {
        first();
        goes_on.recv().expect("the test releases the job");
    });
    assert_eq!(names.recv(), Ok(Some("test".to_owned())));
    (0..3).for_each(|_| pools.spawn("busy", &busy, tell.clone()));
    busy.note_work(Duration::from_secs(10));
    modest.note_request();
    decide_who_gives_way(&[(&busy, 1), (&modest, 1)], Duration::from_secs(10));
    release.send(()).expect("the job is waiting");
    assert_eq!(names.iter().take(3).flatten().collect::<Vec<_>>(), ["test-low"; 3]);
    pools.stop();
}

#[cfg(target_os = "linux")]
#[test]
fn a_turn_that_lasts_counts_before_its_end_and_gives_way_with_its_tenant() {
    use quorate_node::quotas::decide_who_gives_way;
    use std::sync::atomic::{AtomicBool, Ordering};
    const PATIENCE: Duration = Duration::from_secs(60);
    let pools = Pools::start("test", 1, Priority::Usual).expect("threads");
    let (busy, modest, is_lowest) = (Arc::<Load>::default(), Load::default(), Arc::<AtomicBool>::default());
    let (seen, begun) = (is_lowest.clone(), Instant::now());
    pools.spawn("busy", &busy, move || {
        while !seen.load(Ordering::Relaxed) && begun.elapsed() < PATIENCE {
            seen.store(rustix::process::getpriority_process(None) == Ok(19), Ordering::Relaxed);
        }
    });
    while !is_lowest.load(Ordering::Relaxed) && begun.elapsed() < PATIENCE {
        thread::sleep(TURN_MAX);
        modest.note_request();
        // With zero elapsed time the load does not decay, however slowly the turn runs.
        decide_who_gives_way(&[(&busy, 1), (&modest, 1)], Duration::ZERO);
    }
    pools.stop();
    assert!(is_lowest.load(Ordering::Relaxed));
}
