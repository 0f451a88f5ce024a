//! Tests of live queries on a real replica, with a simulated clock.

use super::*;
use crate::{
    ObserverDriver,
    quotas::{Meter, UserRequest, user_budgets::tests::user},
};
use quorate_replica::{
    Command, EntryBody, Order, Random,
    in_memory::InMemoryReplica,
    ports::{Call, GroupLimits, KeyRange, Trap},
};
use quorate_replica_testing::NativePlugin;
use quorate_types::{MachineKind, PluginDigest, RangeRefusal};

struct Host {
    group: InMemoryReplica,
    driver: ObserverDriver,
    live: LiveQueries,
    now: Duration,
    limiter: Arc<Limiter>,
}

fn caller(id: u64) -> Option<Caller> {
    Some(Caller::new(None, &format!("k{id}"), "read"))
}

impl Host {
    /// Opens equal queries, each of which returns its own caller's number.
    fn new(kind: MachineKind, queries: u64) -> Self {
        let plugin = Arc::new(NativePlugin::new(kind));
        let group =
            InMemoryReplica::open(plugin, PluginDigest::of(b"a plugin"), GroupLimits::default()).unwrap();
        let mut live = LiveQueries::default();
        for id in 0..queries {
            live.open(
                LiveId(id),
                LiveRequest { payload: "get $caller".into(), caller: caller(id), ..LiveRequest::default() },
            );
        }
        Self {
            driver: ObserverDriver::new(group.replica.observer()),
            group,
            live,
            now: Duration::from_secs(1),
            limiter: Arc::default(),
        }
    }

    fn submit(&mut self, command: &str) {
        self.group.append(EntryBody::commands(1, [Command::new(command.to_owned())])).unwrap();
    }

    fn poll(&mut self) -> LiveStep {
        self.live.poll(self.now, &mut self.group.replica, &self.limiter).unwrap()
    }

    fn run(&mut self, mut batch: Batch, count: usize) -> BatchReport {
        let mut report = BatchReport::default();
        while report.runs.len() < count
            && batch.run_next(|| self.now, &mut self.driver, &mut report).unwrap().is_some()
        {}
        report
    }

    /// Runs the batch that must be due after exactly `delay_ms`, and lets `edit` change its report.
    fn step(&mut self, delay_ms: u64, edit: impl FnOnce(&mut BatchReport)) -> Vec<LiveAnswer> {
        let due = self.now + Duration::from_millis(delay_ms);
        assert!(delay_ms == 0 || matches!(self.poll(), LiveStep::WakeAt(at) if at == due));
        self.now = due;
        let LiveStep::Run(batch) = self.poll() else { panic!("no batch is due") };
        let mut report = self.run(batch, usize::MAX);
        edit(&mut report);
        self.live.finish(self.now, Lane::Fast, report)
    }
}

#[test]
fn reruns_are_paced_and_equal_answers_are_dropped() {
    let mut host = Host::new(MachineKind::Store, 2);
    assert_eq!(host.step(0, |_| {}).len(), 2);
    host.submit("add k0 1");
    assert_eq!(host.step(100, |_| {}).len(), 1);
    host.now += RERUN_INTERVAL;
    host.submit("add k0 1");
    host.step(0, |report| report.cpu_time = Duration::from_millis(100));
    host.submit("add k0 1");
    host.step(150, |report| (report.runs, report.retry_after) = (Vec::new(), Duration::from_millis(700)));
    assert_eq!(host.step(700, |_| {})[0].outcome, Outcome::Reply("3".into()));
    assert_eq!(host.live.take_rerun_count(), 6);
}

#[test]
fn only_changes_of_read_keys_control_entries_and_snapshots_cause_a_rerun() {
    let mut host = Host::new(MachineKind::Store, 1);
    // The native plugin reads its whole store.
    let narrow = |report: &mut BatchReport| {
        report.runs[0].reads[0].keys = KeyRange { start: "k0".into(), end: Some("k1".into()) };
    };
    host.step(0, narrow);
    for command in ["add k0 1", "remove k0", "clear"] {
        host.submit("add k1 1");
        assert!(matches!(host.poll(), LiveStep::Idle));
        host.submit(command);
        host.step(100, narrow);
    }
    host.group.append(EntryBody::Order { time_ms: 1, order: Order::Room }).unwrap();
    host.step(100, narrow);
    let mut leader = Host::new(MachineKind::Store, 0);
    (0..20).for_each(|_| leader.submit("add k0 1"));
    leader.group.write_snapshot().unwrap();
    host.group.install_newest(&leader.group.disk.snapshots).unwrap();
    assert_eq!(host.step(100, narrow)[0].outcome, Outcome::Reply("20".into()));
}

#[test]
fn timeout_is_retried_and_refusal_is_final() {
    let mut host = Host::new(MachineKind::Store, 1);
    let time_out = |report: &mut BatchReport| {
        report.runs[0].call.outcome =
            Outcome::Trapped(Trap { kind: TrapKind::Watchdog, message: String::new() });
    };
    assert!(!host.step(0, time_out)[0].is_final);
    assert_eq!(host.step(1_000, time_out), []);
    assert_eq!(host.step(2_000, |_| {})[0].outcome, Outcome::Reply("0".into()));
    host.submit("add k0 1");
    assert!(
        host.step(100, |report| report.runs[0].call.outcome = Outcome::Range(RangeRefusal::Moving))[0]
            .is_final
    );
    assert!(matches!(host.poll(), LiveStep::Idle) && host.live.is_unused());
    host.submit("add k0 1");
    assert_eq!(host.group.replica.take_changes(false), ChangedKeys::default(), "tracking has stopped");
}

#[test]
fn every_caller_ends_with_its_own_current_answer() {
    for (seed, kind) in (0..60).zip([MachineKind::Store, MachineKind::Memory].into_iter().cycle()) {
        let (mut random, mut host) = (Random::new(seed), Host::new(kind, 3));
        let (mut callers, mut last, mut running) = (vec![0, 1, 2], BTreeMap::new(), None);
        for step in 0..200 {
            match random.below(8) {
                0 | 1 if step < 40 => host.submit(&format!("add k{} 1", random.below(4))),
                2 if step < 20 => {
                    callers[0] = random.below(4);
                    host.live.set_caller(host.now, LiveId(0), caller(callers[0]));
                }
                3 | 4 => {
                    let Some(batch) = running.take() else { continue };
                    let report = host.run(batch, random.below_usize(5));
                    for answer in host.live.finish(host.now, Lane::Fast, report) {
                        let previous = last.insert(answer.id, answer.clone());
                        assert!(
                            previous.is_none_or(
                                |old| old.applied <= answer.applied && old.outcome != answer.outcome
                            )
                        );
                    }
                }
                _ => host.now += Duration::from_millis(random.below(100)),
            }
            if let LiveStep::Run(batch) = host.poll() {
                assert!(running.replace(batch).is_none());
            }
        }
        for (id, name) in (0..).zip(callers) {
            let fresh = host.group.query(&format!("get k{name}").into()).unwrap();
            assert_eq!(last[&LiveId(id)].outcome, fresh.outcome, "seed {seed}");
        }
    }
}

#[test]
fn stream_of_new_queries_does_not_starve_a_rerun() {
    let mut host = Host::new(MachineKind::Store, 1);
    host.step(0, |_| {});
    host.submit("add k0 1");
    let has_update = (1..10).any(|id| {
        host.now += RERUN_INTERVAL;
        host.live.open(LiveId(id), LiveRequest { payload: "get k1".into(), ..LiveRequest::default() });
        let LiveStep::Run(batch) = host.poll() else { panic!("no batch is due") };
        let report = host.run(batch, 1);
        host.live.finish(host.now, Lane::Fast, report)[0].id == LiveId(0)
    });
    assert!(has_update);
}

#[test]
fn queries_of_a_costly_user_wait_for_the_debt_and_then_block_nobody() {
    let (mut host, meter, user) = (Host::new(MachineKind::Store, 1), Arc::<Meter>::default(), user("ada"));
    host.limiter = Arc::new(Limiter::new(meter.clone(), MachineKind::Store));
    let _open = UserRequest::open(meter, host.now, &user, 0).unwrap();
    let costly = Call { fuel: 1_500_000_000, ..Call::from_outcome(Outcome::Reply("".into())) };
    host.limiter.charge_query((Some(&user.identity), &[]), &costly, host.now, || host.now);
    for id in 1..=100 {
        host.live
            .open(LiveId(id), LiveRequest { caller: Some(user.identity.clone()), ..LiveRequest::default() });
    }
    assert_eq!(host.step(0, |_| {}).len(), 1);
    let repaid = host.now + Duration::from_secs(2);
    assert!(matches!(host.poll(), LiveStep::WakeAt(at) if at == repaid));
    host.now = repaid;
    assert!(
        matches!(host.poll(), LiveStep::Run(batch) if (batch.lane, batch.queries.len()) == (Lane::Slow, 100))
    );
    host.submit("add k0 1");
    assert_eq!(host.step(0, |_| {})[0].outcome, Outcome::Reply("1".into()), "the slow batch still runs");
    (1..=100).for_each(|id| host.live.close(LiveId(id)));
    host.live.finish(host.now, Lane::Slow, BatchReport::default());
    assert!(matches!(host.poll(), LiveStep::Idle), "the other lane has already seen the change");
}

#[test]
fn batches_are_paced_only_after_a_burst() {
    let mut host = Host::new(MachineKind::Store, 8);
    host.step(0, |_| {});
    host.now += RERUN_INTERVAL;
    for (id, delay_ms) in (0..).zip([0, 0, 0, 0, 0, 0, 14, 19]) {
        host.now += Duration::from_millis(1);
        host.live.set_caller(host.now, LiveId(id), None);
        host.step(delay_ms, |report| assert_eq!(report.runs.len(), 1));
    }
}
