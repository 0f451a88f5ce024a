//! Tests of joint cuts of groups that exchange messages while they split and merge.

use super::{KEYS, SEEDS, ShardedGroupModel, bounds, key};
use crate::cut::{
    Cut, KeyOwnership, Timeline,
    joint::{
        ArchivedGroup, ArchivedLog, Conflict, Dependencies, Dependency, RECENT_DEPENDENCIES_MAX, latest,
    },
};
use quorate_types::GroupId;
use std::collections::BTreeMap;

/// The IDs of the unsharded groups. All others are ranges of one sharded group.
const UNSHARDED: [GroupId; 2] = [GroupId(100), GroupId(101)];

fn name(log: GroupId) -> String {
    if UNSHARDED.contains(&log) { log.to_string() } else { "sharded".to_owned() }
}

fn unsharded_timeline(last: u64) -> Timeline {
    Timeline { initial: KeyOwnership::default(), steps: Vec::new(), last }
}

/// A delivery or an answer.
struct Effect {
    log: GroupId,
    index: u64,
    cause: Dependency,
}

impl ShardedGroupModel {
    /// Picks a log that serves keys at `time`.
    fn serving_log(&mut self, time: u64) -> GroupId {
        let key = key(self.pick(0..KEYS));
        let owner = self.logs.keys().copied().find(|log| self.ownership_at(*log, time).bounds.contains(&key));
        owner.filter(|_| self.pick(0..3) > 0).unwrap_or_else(|| GroupId(self.pick(100..102)))
    }

    fn effects(&mut self) -> Vec<Effect> {
        let effects = (2..=self.now).map(|time_ms| {
            let index = self.pick(time_ms.saturating_sub(6).max(1)..time_ms);
            let cause = Dependency { group: self.serving_log(index), index, time_ms };
            Effect { log: self.serving_log(time_ms), index: time_ms, cause }
        });
        effects.collect()
    }

    /// Archives the logs up to at least `instant`. Their bases may be later than it by up to `lead`. Some ranges
    /// that are created later are missing.
    fn archive_all(
        &mut self,
        effects: &[Effect],
        instant: u64,
        lead: u64,
    ) -> BTreeMap<String, ArchivedGroup> {
        let mut ids: Vec<_> = self.logs.keys().copied().collect();
        ids.retain(|id| self.logs[id][0].index <= instant || self.pick(0..2) == 0);
        let mut groups = BTreeMap::new();
        for id in ids.into_iter().chain(UNSHARDED) {
            let timeline = if UNSHARDED.contains(&id) {
                unsharded_timeline(self.pick(instant..self.now + 1))
            } else {
                self.archive(id, instant).1
            };
            let (base, mut dependencies) = (self.pick(0..instant + lead + 1), Dependencies::default());
            for effect in effects.iter().filter(|effect| effect.log == id && effect.index <= timeline.last) {
                dependencies.add(
                    (effect.index > base).then_some(effect.index),
                    &name(effect.cause.group),
                    effect.cause,
                );
            }
            let group =
                groups.entry(name(id)).or_insert(ArchivedGroup { logs: BTreeMap::new(), until_ms: instant });
            group.logs.insert(id, ArchivedLog { timeline, dependencies, recovered_ms: None });
        }
        groups
    }
}

fn ends(cuts: &BTreeMap<String, Cut>) -> BTreeMap<GroupId, u64> {
    cuts.values().flat_map(|cut| &cut.ranges).map(|range| (range.group, range.index)).collect()
}

fn assert_consistent(model: &ShardedGroupModel, effects: &[Effect], cuts: &BTreeMap<String, Cut>, seed: u64) {
    model.assert_each_key_once(&cuts["sharded"], seed);
    let ends = ends(cuts);
    for Effect { cause, .. } in effects.iter().filter(|effect| ends.get(&effect.log) >= Some(&effect.index)) {
        assert!(ends.get(&cause.group) >= Some(&cause.index), "seed {seed} lacks {cause:?}");
    }
}

#[test]
fn joint_cut_has_every_cause_and_keeps_all_entries_up_to_common_instant() {
    let mut shortened = 0;
    for seed in 0..SEEDS {
        let mut model = ShardedGroupModel::new(seed);
        let (effects, instant) = (model.effects(), model.pick(1..model.now + 1));
        let groups = model.archive_all(&effects, instant, 0);
        let cuts = latest(&groups).unwrap_or_else(|conflict| panic!("seed {seed}: {conflict:?}"));
        assert_consistent(&model, &effects, &cuts, seed);
        let ends = ends(&cuts);
        assert!(ends.values().all(|end| *end >= instant), "seed {seed}: {cuts:?}");
        for log in UNSHARDED.into_iter().filter(|log| cuts[&name(*log)].omitted_from_ms.is_some()) {
            let next =
                effects.iter().find(|effect| (effect.log, effect.index) == (log, ends[&log] + 1)).unwrap();
            assert!(ends.get(&next.cause.group) < Some(&next.cause.index), "seed {seed} omits too much");
            shortened += 1;
        }
    }
    assert!(shortened > SEEDS / 10, "{shortened}");
}

#[test]
fn bases_after_common_instant_give_consistent_cut_or_conflict() {
    let mut found = 0;
    for seed in 0..SEEDS {
        let mut model = ShardedGroupModel::new(seed);
        let (effects, instant) = (model.effects(), model.pick(1..model.now + 1));
        match latest(&model.archive_all(&effects, instant, 40)) {
            Ok(cuts) => {
                assert_consistent(&model, &effects, &cuts, seed);
                found += 1;
            }
            Err(conflict) => assert!(conflict.time_ms > instant, "seed {seed}: {conflict:?}"),
        }
    }
    assert!((1..SEEDS).contains(&found), "{found}");
}

/// Returns the end of log 1, whose entries from index 1 have `causes` in the group `partner`. Log 2 is the group
/// `west`, which ends at index 10 and at time 100.
fn end_with(partner: &str, causes: &[Dependency], edit_west: fn(&mut ArchivedLog)) -> Result<u64, Conflict> {
    let [mut east, mut west] = [causes.len() as u64, 10].map(|last| ArchivedLog {
        timeline: unsharded_timeline(last),
        dependencies: Dependencies::default(),
        recovered_ms: None,
    });
    (1..).zip(causes).for_each(|(entry, cause)| east.dependencies.add(Some(entry), partner, *cause));
    edit_west(&mut west);
    let groups = [("east", 1, east), ("west", 2, west)].map(|(name, id, log)| {
        (name.to_owned(), ArchivedGroup { logs: [(GroupId(id), log)].into(), until_ms: 100 })
    });
    Ok(latest(&groups.into())?["east"].ranges[0].index)
}

fn cause(group: u64, index: u64, time_ms: u64) -> Dependency {
    Dependency { group: GroupId(group), index, time_ms }
}

#[test]
fn cause_in_log_that_is_not_restored_is_missing_only_if_that_log_is_later() {
    let causes = [cause(3, 50, 90), cause(4, 50, 110)];
    assert_eq!(end_with("north", &causes, |_| ()), Ok(2));
    assert_eq!(end_with("west", &causes, |_| ()), Ok(1));
    let splitting = |west: &mut ArchivedLog| {
        west.timeline.initial.bounds = bounds(0..4);
        west.timeline.initial.outgoing = Some((GroupId(3), bounds(4..KEYS)));
    };
    assert_eq!(end_with("west", &causes, splitting), Ok(0));
}

#[test]
fn cause_that_recovery_discarded_does_not_truncate() {
    let causes = [cause(2, 15, 40), cause(2, 11, 110)];
    assert_eq!(end_with("west", &causes, |_| ()), Ok(0));
    assert_eq!(end_with("west", &causes, |west| west.recovered_ms = Some(50)), Ok(1));
}

#[test]
fn missing_cause_before_recent_dependencies_is_conflict() {
    let causes: Vec<_> = (11..).take(RECENT_DEPENDENCIES_MAX + 1).map(|at| cause(2, at, at)).collect();
    assert_eq!(end_with("west", &causes[1..], |_| ()), Ok(0));
    assert_eq!(
        end_with("west", &causes, |_| ()),
        Err(Conflict { group: "east".into(), partner: "west".into(), time_ms: 11 })
    );
}
