//! Tests of consistent cuts on random histories of splits and merges. One counter serves as both the time and
//! every log's index.

mod messages;

use super::*;
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    ops::Range,
};

const KEYS: u64 = 24;
const SEEDS: u64 = 1_000;

/// Key `n` is `n` bytes long, so key 0 is the start of the key space.
fn key(number: u64) -> Vec<u8> {
    (0..number).map(|_| b'k').collect()
}

fn bounds(keys: Range<u64>) -> Bounds {
    Bounds {
        start: key(keys.start).into(),
        end: (keys.end < KEYS || keys.is_empty()).then(|| key(keys.end).into()),
    }
}

#[derive(Default)]
struct ShardedGroupModel {
    random: DefaultHasher,
    now: u64,
    logs: BTreeMap<GroupId, Vec<TimelineStep>>,
    /// The ranges that own keys, in order.
    map: Vec<(GroupId, Range<u64>)>,
}

impl ShardedGroupModel {
    fn new(seed: u64) -> Self {
        let mut model = Self { map: vec![(GroupId(0), 0..KEYS)], ..Self::default() };
        seed.hash(&mut model.random);
        model.log(0, None, 1);
        (1..12).for_each(|id| model.reshard(GroupId(id)));
        model
    }

    fn pick(&mut self, range: Range<u64>) -> u64 {
        self.random.write_u8(0);
        range.start + self.random.finish() % (range.end - range.start)
    }

    /// Appends the current bounds of the range at `map_index` to its log. Returns its new generation, which
    /// exceeds `seen_generation`.
    fn log(&mut self, map_index: usize, outgoing: Option<(GroupId, Bounds)>, seen_generation: u64) -> u64 {
        let (group, keys) = self.map[map_index].clone();
        let log = self.logs.entry(group).or_default();
        let generation = log.last().map_or(0, |step| step.ownership.generation).max(seen_generation) + 1;
        self.now += 1;
        let released_ms = if outgoing.is_some() { self.now } else { 0 };
        log.push(TimelineStep {
            index: self.now,
            time_ms: self.now,
            ownership: KeyOwnership { bounds: bounds(keys), outgoing, released_ms, generation, slice: None },
        });
        generation
    }

    fn reshard(&mut self, new_range: GroupId) {
        let source = usize::try_from(self.pick(0..self.map.len() as u64)).unwrap();
        let Range { start: mut goal, mut end } = self.map[source].1;
        if source + 1 == self.map.len() || self.pick(0..2) == 0 {
            goal = self.pick(goal..end);
            self.map.insert(source + 1, (new_range, end..end));
            self.log(source + 1, None, 0);
        }
        while end > goal {
            let border = self.pick(goal..end);
            self.map[source].1.end = border;
            let generation = self.log(source, Some((self.map[source + 1].0, bounds(border..end))), 0);
            if self.pick(0..8) == 0 {
                // The target refuses the slice.
                (self.map[source].1.end, goal) = (end, end);
            } else {
                (self.map[source + 1].1.start, end) = (border, border);
                self.log(source + 1, None, generation);
            }
            self.log(source, None, 0);
        }
        self.map.retain(|(_, keys)| !keys.is_empty());
    }

    fn ownership_at(&self, group: GroupId, index: u64) -> KeyOwnership {
        let log = &self.logs[&group];
        log.iter().rfind(|step| step.index <= index).unwrap_or(&log[0]).ownership.clone()
    }

    /// Archives a range from a random base at or before `instant`, up to a random entry at or after it.
    fn archive(&mut self, group: GroupId, instant: u64) -> (GroupId, Timeline) {
        let (base, last) = (self.pick(0..instant + 1), self.pick(instant..self.now + 1));
        let steps = self.logs[&group].iter().filter(|step| base < step.index && step.index <= last);
        (group, Timeline { initial: self.ownership_at(group, base), steps: steps.cloned().collect(), last })
    }

    /// Asserts that the cut holds each key exactly once, using the logs rather than the bounds that the cut
    /// reports.
    fn assert_each_key_once(&self, cut: &Cut, seed: u64) {
        for key in (0..KEYS).map(key) {
            let owners = cut.ranges.iter().filter(|range| {
                let KeyOwnership { bounds, outgoing, .. } = self.ownership_at(range.group, range.index);
                let holds =
                    bounds.contains(&key) || range.returns_outgoing && outgoing.unwrap().1.contains(&key);
                assert_eq!(holds, range.bounds.contains(&key), "seed {seed}");
                holds
            });
            assert_eq!(owners.count(), 1, "seed {seed}, key {}", key.len());
        }
    }
}

#[test]
fn consistent_cut_keeps_all_entries_up_to_time_that_every_log_has_reached() {
    let (mut shortened, mut returned) = (0, 0);
    for seed in 0..SEEDS {
        let mut model = ShardedGroupModel::new(seed);
        let instant = model.pick(1..model.now + 1);
        let mut groups: Vec<_> = model.logs.keys().copied().collect();
        groups.retain(|group| model.logs[group][0].index <= instant || model.pick(0..2) == 0);
        let cut = latest(groups.into_iter().map(|group| model.archive(group, instant)).collect());
        let cut = cut.unwrap_or_else(|| panic!("seed {seed} has no cut"));
        model.assert_each_key_once(&cut, seed);
        assert!(cut.ranges.iter().all(|range| range.index >= instant), "seed {seed}: {cut:?}");
        shortened += u64::from(cut.omitted_from_ms.is_some());
        returned += u64::from(cut.ranges.iter().any(|range| range.returns_outgoing));
    }
    assert!(shortened.min(returned) > SEEDS / 10, "{shortened} shortened, {returned} returned");
}

#[test]
fn consistent_cut_omits_key_transfer_that_passed_through_range_whose_log_lags() {
    let ownership = |bounds, generation| KeyOwnership { bounds, generation, ..KeyOwnership::default() };
    let timeline = |initial, next: Option<KeyOwnership>| Timeline {
        initial,
        steps: Vec::from_iter(next.map(|ownership| TimelineStep { index: 5, time_ms: 5, ownership })),
        last: 9,
    };
    let released =
        KeyOwnership { outgoing: Some((GroupId(2), bounds(4..KEYS))), ..ownership(bounds(0..4), 2) };
    let timelines = [
        timeline(released, Some(ownership(bounds(0..4), 2))),
        timeline(ownership(Bounds::empty(), 0), None),
        timeline(ownership(Bounds::empty(), 0), Some(ownership(bounds(4..KEYS), 5))),
    ];
    let cut = latest((1..).map(GroupId).zip(timelines).collect()).unwrap();
    assert_eq!(
        cut.ranges[0],
        CutRange { group: GroupId(1), index: 4, bounds: Bounds::all(), returns_outgoing: true }
    );
}

#[test]
fn cut_without_target_of_split_is_complete_only_until_release_and_matches_no_later_exact_time() {
    let settled = KeyOwnership { bounds: bounds(0..4), generation: 2, ..KeyOwnership::default() };
    let released =
        KeyOwnership { outgoing: Some((GroupId(2), bounds(4..KEYS))), released_ms: 3, ..settled.clone() };
    let steps = [(3, released), (6, settled)].map(|(index, ownership)| TimelineStep {
        index,
        time_ms: index,
        ownership,
    });
    let complete_until = |last, has_target: bool| {
        let steps = steps.iter().filter(|step| step.index <= last).cloned().collect();
        let mut timelines =
            BTreeMap::from([(GroupId(1), Timeline { initial: KeyOwnership::default(), steps, last })]);
        if has_target {
            let initial = KeyOwnership { bounds: Bounds::empty(), ..KeyOwnership::default() };
            timelines.insert(GroupId(2), Timeline { initial, steps: Vec::new(), last });
        }
        let cut = latest(timelines.clone()).unwrap();
        [Target::Time(last), Target::Before(last)]
            .map(|target| cut.complete_until_ms(&timelines, last, target))
    };
    assert_eq!(complete_until(2, false), [Some(2); 2], "before the release");
    assert_eq!(complete_until(5, false), [None, Some(3)], "before the settlement");
    assert_eq!(complete_until(9, false), [None, Some(3)], "after the settlement");
    assert_eq!(complete_until(5, true), [Some(5); 2], "the target has not adopted the slice");
    assert_eq!(complete_until(9, true), [Some(6); 2], "the target's clock is ahead");
}

#[test]
fn logs_ending_at_different_times_restore_each_key_once_or_have_no_consistent_cut() {
    let mut found = 0;
    for seed in 0..SEEDS {
        let mut model = ShardedGroupModel::new(seed);
        let groups: Vec<_> = model.logs.keys().copied().collect();
        let timelines = groups.into_iter().map(|group| {
            let instant = model.pick(1..model.now + 1);
            model.archive(group, instant)
        });
        if let Some(cut) = latest(timelines.collect()) {
            model.assert_each_key_once(&cut, seed);
            found += 1;
        }
    }
    assert!((1..SEEDS).contains(&found), "{found}");
}
