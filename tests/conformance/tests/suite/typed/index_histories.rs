//! Runs seeded histories of writes, rollbacks, upgrades between languages, splits and merges.
//!
//! After every action, the indexes must agree with a model, and the store must equal that of a group with
//! the same history that runs only the Rust probe.

use super::{
    index_layout::{INDEXES, assert_same_store, cursor},
    index_model::{Model, pick, plain_order, random_order},
    orders::{Order, delete, edit_with, editor, finish_build, put, step, upgrade},
    probe::Probe,
};
use quorate_guests::typed_store::{edit, order_key};
use quorate_replica::Random;
use quorate_script::{PluginUnderTest, ScriptRanges, ScriptReplica};
use quorate_types::Partitioning;
use serde_json::Value;
use std::{collections::BTreeSet, ops::Range};

const ROUTES: [&str; 3] = ["a", "a\0", "b"];
/// Enough rows that the rebuild of one route takes more than one step.
const IDS: Range<i64> = -32..32;
const RANDOM_ACTIONS_PER_ROUND: usize = 16;
/// A slice size that moves everything above the floor, so that all languages choose the same border.
const SLICE_BYTES: u32 = 64 << 20;

#[derive(Clone, Copy, Debug)]
enum Action {
    Put,
    Delete,
    Step,
    Upgrade,
    Split,
    Merge,
    /// Changes rows through a plugin without indexes, and upgrades again.
    RollBack,
}

/// Each round starts a build, and then takes these actions before the random ones.
const ROUNDS: [&[Action]; 4] = [&[Action::Split, Action::Merge], &[Action::Upgrade], &[Action::Split], &[]];

struct History<'a> {
    subjects: &'a [PluginUnderTest],
    rust: PluginUnderTest,
    editor: PluginUnderTest,
    /// The group under test, and the one that runs only the Rust probe.
    groups: [ScriptRanges; 2],
    models: [Model; 3],
    random: Random,
    rejection_codes: BTreeSet<String>,
}

/// Returns the range that owns a route, and directs later requests to that route.
fn range_of<'a>(group: &'a mut ScriptRanges, route: &'static str) -> &'a mut ScriptReplica {
    let owner = group.owner(route.as_bytes());
    let range = &mut group.ranges()[owner];
    range.set_routing_key(Some(route.into()));
    range
}

// In these methods, `route` is an index into `ROUTES`.
impl<'a> History<'a> {
    fn start(subjects: &'a [PluginUnderTest], partitioning: Partitioning, seed: u64) -> Self {
        let rust = Probe::start("rust").unwrap().subject;
        let mut history = Self {
            groups: [&subjects[0], &rust].map(|subject| ScriptRanges::new(subject, partitioning).unwrap()),
            models: ROUTES.map(|route| Model::new(route, partitioning.position(route.as_bytes()))),
            subjects,
            rust,
            editor: editor(),
            random: Random::new(seed),
            rejection_codes: BTreeSet::new(),
        };
        for route in 0..ROUTES.len() {
            let row = |id| {
                let code = Some(format!("c{}", id - IDS.start));
                (id, Some(Order { code, ..plain_order(&mut history.random) }))
            };
            let rows = IDS.map(row).collect();
            history.roll_back(route, rows);
        }
        history
    }

    fn ranges(&mut self, route: usize) -> [&mut ScriptReplica; 2] {
        self.groups.each_mut().map(|group| range_of(group, ROUTES[route]))
    }

    fn random_id(&mut self) -> i64 {
        pick(&mut self.random, &Vec::from_iter(IDS))
    }

    fn record(&mut self, outcome: Result<(), Value>) {
        self.rejection_codes.extend(outcome.err().map(|rejection| rejection[0].as_str().unwrap().to_owned()));
    }

    fn put(&mut self, route: usize, id: i64, order: Order) {
        let [outcome, _] = self.ranges(route).map(|range| put(range, ROUTES[route], id, &order));
        if outcome.is_ok() {
            self.models[route].set(id, Some(order));
        } else {
            self.models[route].check_rejection(id, &order, &outcome);
        }
        self.record(outcome);
    }

    fn delete(&mut self, route: usize, id: i64) {
        self.ranges(route).into_iter().for_each(|range| delete(range, ROUTES[route], id));
        self.models[route].set(id, None);
    }

    fn upgrade(&mut self, route: usize) {
        let subject = &self.subjects[self.random.below_usize(self.subjects.len())];
        for (group, subject) in self.groups.iter_mut().zip([subject, &self.rust]) {
            upgrade(range_of(group, ROUTES[route]), subject);
        }
    }

    fn roll_back(&mut self, route: usize, rows: Vec<(i64, Option<Order>)>) {
        let (model, mut edits) = (&mut self.models[route], Vec::new());
        for (id, order) in rows {
            edits.extend(match &order {
                Some(order) => order.edit(&model.position, id),
                None => edit(&order_key(&model.position, id), &[]),
            });
            model.set(id, order);
        }
        for group in &mut self.groups {
            edit_with(range_of(group, ROUTES[route]), &self.editor, edits.clone());
        }
        self.upgrade(route);
    }

    #[expect(clippy::print_stderr, reason = "the output of a failed test shows its history")]
    fn act(&mut self, action: Action, route: usize) {
        let id = self.random_id();
        eprintln!("{action:?}: route {:?}, row {id}", ROUTES[route]);
        match action {
            Action::Put => {
                let order = random_order(&mut self.random);
                self.put(route, id, order);
            }
            Action::Delete => self.delete(route, id),
            Action::Step => self.ranges(route).into_iter().for_each(step),
            Action::Upgrade => self.upgrade(route),
            Action::Split => {
                for group in &mut self.groups {
                    let source = group.owner(ROUTES[route].as_bytes());
                    group.split(source, &self.models[route].position, SLICE_BYTES).unwrap();
                }
            }
            Action::Merge => self.groups.iter_mut().for_each(|group| group.merge_all().unwrap()),
            Action::RollBack => {
                let puts = (0..4).map(|_| (self.random_id(), Some(random_order(&mut self.random))));
                let rows = puts.chain([(id, None)]).collect();
                self.roll_back(route, rows);
            }
        }
        let index = INDEXES.get(self.random.below_usize(INDEXES.len() + 1)).copied();
        self.check(route, &[index]);
    }

    /// Compares the two groups, and checks the route's entries and a lookup in each of `indexes`.
    fn check(&mut self, route: usize, indexes: &[Option<&str>]) {
        let [tested, reference] = self.groups.each_mut().map(ScriptRanges::ranges);
        assert_eq!(tested.len(), reference.len());
        for (tested, reference) in tested.iter().zip(&*reference) {
            assert_same_store(&tested.pairs(), &reference.pairs());
        }
        self.models[route].check_entries(&range_of(&mut self.groups[0], ROUTES[route]).pairs());
        for &index in indexes {
            let range = range_of(&mut self.groups[0], ROUTES[route]);
            let outcome = self.models[route].check_lookup(range, index, &mut self.random);
            self.record(outcome);
        }
    }

    /// Finishes the route's build, and changes or deletes the rows that violate its indexes.
    fn repair(&mut self, route: usize) {
        self.ranges(route).into_iter().for_each(finish_build);
        for index in INDEXES {
            let pairs = self.ranges(route)[0].pairs();
            for id in self.models[route].violations(&pairs, index) {
                self.check(route, &[Some(index)]);
                if self.random.below(2) == 0 {
                    self.delete(route, id);
                } else {
                    let order = plain_order(&mut self.random);
                    self.put(route, id, order);
                }
            }
            let pairs = self.ranges(route)[0].pairs();
            assert!(self.models[route].violations(&pairs, index).is_empty());
        }
        self.check(route, &INDEXES.map(Some));
    }

    fn run_round(&mut self, first_actions: &[Action]) {
        use Action::{Delete, Merge, Put, RollBack, Split, Step, Upgrade};
        let route = self.random.below_usize(ROUTES.len());
        self.act(RollBack, route);
        for &action in first_actions {
            assert!(!cursor(&self.ranges(route)[0].pairs()).is_empty(), "the build has already ended");
            self.act(action, route);
        }
        for _ in 0..RANDOM_ACTIONS_PER_ROUND {
            let actions = [Put, Put, Put, Put, Put, Put, Delete, Step, Step, Upgrade, Split, Merge];
            let (action, route) = (pick(&mut self.random, &actions), self.random.below_usize(ROUTES.len()));
            self.act(action, route);
        }
        (0..ROUTES.len()).for_each(|route| self.repair(route));
    }
}

/// Runs the histories, in which new ranges start with the first subject, and upgrades choose any.
fn run(subjects: &[PluginUnderTest]) {
    let mut rejection_codes = BTreeSet::new();
    for (partitioning, seed) in [(Partitioning::Ordered, 1), (Partitioning::Hashed, 2)] {
        let mut history = History::start(subjects, partitioning, seed);
        ROUNDS.into_iter().for_each(|first_actions| history.run_round(first_actions));
        rejection_codes.append(&mut history.rejection_codes);
    }
    let expected = ["DUPLICATE", "INDEX_BUILDING", "INDEX_KEY_TOO_LONG", "INDEX_VIOLATED"];
    assert_eq!(Vec::from_iter(rejection_codes), expected, "the histories must cover every rejection");
}

pub(super) fn indexes_match_filtered_scans_in_random_histories(probe: &mut Probe) {
    let rust = Probe::start("rust").unwrap().subject;
    run(&[probe.subject.clone(), probe.subject.clone(), probe.subject.clone(), rust]);
}

#[test]
fn indexes_match_filtered_scans_across_upgrades_between_all_languages() {
    let probes = ["go", "python", "typescript", "rust"].into_iter().filter_map(Probe::start);
    run(&probes.map(|probe| probe.subject).collect::<Vec<_>>());
}
