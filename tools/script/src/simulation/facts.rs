//! Remembers the values that a run has shown together: in a row, a successful call, an event or a message.
//!
//! Arguments that pass a plugin's checks usually come from one of these, or from several about the same thing.

use super::{Choose, Simulation, moments::Timing, numbers::Number};
use crate::Message;
use crate::scenario::{ChangedRow, Scenario, SeenStores, SuccessfulCall, parse};
use crate::script::{RESULT_KEY, parse_request};
use quorate_replica::{Random, ReplicaFault};
use quorate_schema::browse::SCHEDULED;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::{cell::Cell, rc::Rc};

/// Older facts, and further values of one, are forgotten. This bounds the cost of choosing arguments.
const FACTS_MAX: usize = 512;
const VALUES_MAX: usize = 48;
/// The weights of the facts of one source, from the latest backwards.
const LATEST_WEIGHTS: [u64; 3] = [4, 1, 1];
/// How much likelier a row that is still current is chosen than another fact.
const CURRENT_ROW_WEIGHT: u64 = 8;
/// How much likelier a fact of the called group is chosen than one of another.
const OWN_GROUP_WEIGHT: u64 = 4;

/// A value of a [`Fact`].
pub(super) struct Known {
    /// The [`stem`] of its field, or of the table or method that it belongs to.
    pub(super) stem: String,
    pub(super) value: Value,
    pub(super) number: Option<Number>,
    pub(super) timing: Option<Timing>,
    /// Whether it identifies what the fact is about.
    pub(super) is_key: bool,
    /// The result that has this value. Unlike a generated ID, a reference stays valid when steps are removed.
    pub(super) reference: Option<String>,
}

impl Known {
    /// Returns the value as a step passes it.
    pub(super) fn argument(&self) -> Value {
        self.reference.as_ref().map_or_else(|| self.value.clone(), |name| json!({RESULT_KEY: name}))
    }
}

#[derive(Default)]
pub(super) struct Fact {
    pub(super) group: usize,
    /// The name of the method, event or table. It is empty for a message.
    source: String,
    pub(super) time_ms: u64,
    pub(super) values: Vec<Known>,
    /// The subject of the end user who made the call.
    pub(super) user: Option<String>,
    /// The table and keys of a row, for as long as it has these values.
    row: Option<String>,
    is_current: Cell<bool>,
}

impl Fact {
    /// Adds the texts and numbers in `value`. `reference` is the name of a result, and the pointer to `value` in it.
    fn add(&mut self, name: &str, value: &Value, is_key: bool, reference: Option<&str>) {
        let within =
            |part: &str| Some(format!("{}/{}", reference?, part.replace('~', "~0").replace('/', "~1")));
        match value {
            _ if self.values.len() >= VALUES_MAX => {}
            Value::Object(fields) => {
                fields.iter().for_each(|(name, field)| self.add(name, field, false, within(name).as_deref()));
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.add(name, item, is_key, within(&index.to_string()).as_deref());
                }
            }
            Value::String(text) if is_key && text.is_empty() => {}
            Value::String(_) | Value::Number(_) => self.push(name, value, is_key, reference),
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn push(&mut self, name: &str, value: &Value, is_key: bool, reference: Option<&str>) {
        self.values.push(Known {
            stem: stem(name),
            value: value.clone(),
            number: Number::parse(value),
            timing: Timing::of_value(name, value),
            is_key,
            reference: reference.map(str::to_owned),
        });
    }

    /// Whether `other` has all keys of this fact.
    fn is_named_by(&self, other: &Self) -> bool {
        let mut keys = self.values.iter().filter(|known| known.is_key).peekable();
        keys.peek().is_some() && keys.all(|key| other.values.iter().any(|known| known.value == key.value))
    }

    pub(super) fn weight(&self) -> u64 {
        if self.is_current.get() { CURRENT_ROW_WEIGHT } else { 1 }
    }
}

/// Returns the part that names for the same thing share, such as `seat` for `seats`, `seatId` and `seat_ids`.
pub(super) fn stem(name: &str) -> String {
    let mut stem = name.to_lowercase().replace(['_', '-'], "");
    for suffix in ["s", "id"] {
        let length = stem.strip_suffix(suffix).map(str::len).filter(|length| *length > 1);
        stem.truncate(length.unwrap_or(stem.len()));
    }
    stem
}

/// The facts of one seed, oldest first.
#[derive(Default)]
pub(super) struct Facts {
    facts: VecDeque<Rc<Fact>>,
    /// The first result that had each text or key, by its JSON. It is `None` if a client came up with the text.
    references: BTreeMap<String, Option<String>>,
    stores: SeenStores,
    calls_seen: usize,
    events_seen: usize,
}

impl Facts {
    /// Learns what has happened since the last update. Returns whether any row has changed.
    pub(super) fn update(
        &mut self,
        simulation: &Simulation,
        scenario: &mut Scenario<'_>,
    ) -> Result<bool, ReplicaFault> {
        let time_ms = scenario.groups.time_ms();
        scenario.calls[self.calls_seen..].iter().for_each(|call| self.learn_call(simulation, call));
        scenario.collect_events();
        for (group, event) in &scenario.events[self.events_seen..] {
            let mut fact =
                Fact { group: *group, source: event.topic.to_string(), time_ms, ..Fact::default() };
            fact.add(&event.topic, &parse(&event.payload), false, None);
            self.learn(fact);
        }
        (self.calls_seen, self.events_seen) = (scenario.calls.len(), scenario.events.len());
        let changes = scenario.changed_rows(&mut self.stores)?;
        changes.iter().for_each(|change| self.learn_row(change, time_ms));
        Ok(!changes.is_empty())
    }

    fn learn_call(&mut self, simulation: &Simulation, call: &SuccessfulCall) {
        let (record, name) = (&call.record, call.name.as_deref());
        let (method, result) = (record["method"].as_str().unwrap_or_default(), &record["result"]);
        let mut fact = Fact {
            group: call.group,
            source: method.to_owned(),
            time_ms: record["time_ms"].as_u64().unwrap_or_default(),
            user: record["user"].as_str().map(str::to_owned),
            ..Fact::default()
        };
        for (pool, ((group, source), pointer)) in &simulation.workload.results {
            if let Some(part) = result.pointer(pointer).filter(|part| !part.is_null())
                && let Some(name) = name.filter(|_| *group == call.group && source == method)
            {
                fact.push(pool, part, true, Some(&format!("{name}{pointer}")));
            }
        }
        fact.add("", &record["args"], false, None);
        fact.add(method, result, !result.is_array(), name);
        for known in &fact.values {
            if known.value.is_string() || known.is_key || (known.stem == "id" && known.reference.is_some()) {
                self.references.entry(known.value.to_string()).or_insert_with(|| known.reference.clone());
            }
        }
        self.learn(fact);
    }

    fn learn_row(&mut self, ChangedRow { group, table, row, is_deleted }: &ChangedRow, time_ms: u64) {
        let id = Some(format!("{group} {table} {} {}", row["routing_key"], row["key"]));
        self.facts.iter().filter(|fact| fact.row == id).for_each(|fact| fact.is_current.set(false));
        if *is_deleted {
            return;
        }
        let mut fact = Fact {
            group: *group,
            source: table.clone(),
            time_ms,
            row: id,
            is_current: true.into(),
            ..Fact::default()
        };
        fact.add("", &row["routing_key"], true, None);
        if table == SCHEDULED {
            fact.add("due_ms", &row["value"]["due_ms"], false, None);
            fact.add("", &row["value"]["request"]["args"], false, None);
        } else {
            fact.add(table, &row["key"], true, None);
            fact.add(table, &row["value"], false, None);
        }
        self.learn(fact);
    }

    /// Learns the contents of a pending message, as a fact about one of its ends.
    pub(super) fn learn_message(&mut self, message: &Message, group: usize, time_ms: u64) -> Rc<Fact> {
        let (sent, mut fact) = (&message.pending.sent, Fact { group, time_ms, ..Fact::default() });
        let key = if group == message.sender { &sent.origin } else { &sent.key };
        fact.add("", &String::from_utf8_lossy(key).into(), true, None);
        let request = parse_request(&sent.command);
        for part in [&request["args"], &request["json"], &parse(&sent.tag)["args"]] {
            fact.add("", part, false, None);
        }
        self.learn(fact)
    }

    fn learn(&mut self, mut fact: Fact) -> Rc<Fact> {
        for known in fact.values.iter_mut().filter(|known| known.is_key || known.value.is_string()) {
            if let Some(first) = self.references.get(&known.value.to_string()) {
                // Equal integers are often a coincidence, so one keeps the result that it came from.
                if known.value.is_string() || known.reference.is_none() {
                    known.reference.clone_from(first);
                }
            }
        }
        let fact = Rc::new(fact);
        if self.facts.len() == FACTS_MAX {
            self.facts.pop_front();
        }
        self.facts.extend(Some(fact.clone()).filter(|fact| !fact.values.is_empty()));
        fact
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Rc<Fact>> {
        self.facts.iter()
    }

    /// Chooses what a call of this group is about.
    pub(super) fn pick(&self, group: usize, random: &mut Random) -> Option<Rc<Fact>> {
        if random.one_in(3) {
            return self.pick_latest(random);
        }
        let weight = |fact: &Fact| fact.weight() * if fact.group == group { OWN_GROUP_WEIGHT } else { 1 };
        random.pick_weighted(&Vec::from_iter(self.facts.iter().map(|fact| (fact, weight(fact))))).cloned()
    }

    /// Chooses a source, and one of its latest facts. A method that seldom succeeds thus gets as many sequels as others.
    pub(super) fn pick_latest(&self, random: &mut Random) -> Option<Rc<Fact>> {
        let sources = BTreeSet::from_iter(self.facts.iter().map(|fact| (fact.group, &fact.source)));
        let source = sources.iter().nth(random.below_usize(sources.len()))?;
        let facts = self.facts.iter().rev().filter(|fact| (fact.group, &fact.source) == *source);
        random.pick_weighted(&Vec::from_iter(facts.zip(LATEST_WEIGHTS))).cloned()
    }

    /// Returns `focus`, followed by the other facts about the same thing.
    pub(super) fn about<'a>(&'a self, focus: &'a Fact) -> Vec<&'a Fact> {
        let others = self.facts.iter().map(|fact| &**fact).filter(|fact| !std::ptr::eq(*fact, focus));
        let related = others.filter(|fact| fact.is_named_by(focus) || focus.is_named_by(fact));
        [focus].into_iter().chain(related).collect()
    }
}
