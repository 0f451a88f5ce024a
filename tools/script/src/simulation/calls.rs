//! Chooses the calls of clients, and favors those that get past the plugin's checks.
//!
//! A rejected command changes nothing, so several candidates are tried on a temporary instance until one is accepted.

use super::facts::{Fact, Facts};
use super::values::{Target, Values};
use super::{Choose, Simulation, SimulationError, workload::allows};
use crate::scenario::{Scenario, description_of};
use crate::script::UserTable;
use quorate_replica::Random;
use quorate_schema::{Description, Method, MethodKind, Shape};
use quorate_types::Caller;
use serde_json::Value;
use std::{collections::BTreeMap, ptr, rc::Rc};

const BATCH_CALLS_MAX: u64 = 6;
/// The number of candidates that are tried for one call.
const CANDIDATES_MAX: usize = 6;
/// One in this many calls is made without trying it, so that rejections still occur.
const UNTRIED_RARITY: u64 = 8;
/// The resolution at which a weight is divided by a method's successes.
const WEIGHT_SCALE: u64 = 1 << 16;

/// The clients of one seed.
pub(super) struct Clients<'a> {
    simulation: &'a Simulation,
    random: Random,
    values: Values<'a>,
    pub(super) facts: Facts,
    /// The groups and names of the methods, with their weights in this seed.
    methods: Vec<((usize, &'a str), u64)>,
    /// The number of accepted candidates, by group and method.
    successes: BTreeMap<(usize, String), u64>,
    /// The routing keys that calls and messages have used, each with its group.
    pub(super) keys: Vec<(usize, String)>,
    /// The number of calls so far.
    pub(super) calls: u64,
}

#[derive(Clone, Copy)]
struct Callee<'a> {
    group: usize,
    description: &'a Description,
    method: &'a Method,
}

/// The calls of one step, which have one group and one caller.
struct Batch {
    /// The fact that all calls are about.
    focus: Option<Rc<Fact>>,
    /// The end user as a step has it. The first call chooses it.
    user: Option<Value>,
    calls: Vec<Value>,
}

impl<'a> Clients<'a> {
    pub(super) fn new(simulation: &'a Simulation, methods: Vec<((usize, &'a str), u64)>, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let values = Values::new(simulation, random.below(u64::MAX));
        Self {
            simulation,
            random,
            values,
            facts: Facts::default(),
            methods,
            successes: BTreeMap::new(),
            keys: Vec::new(),
            calls: 0,
        }
    }

    /// Returns a step with calls, which go to the group of `focus` and are about it. Returns `None` if there is
    /// nothing to call, or the seed has made all its calls.
    pub(super) fn step(
        &mut self,
        scenario: &mut Scenario<'_>,
        focus: Option<Rc<Fact>>,
    ) -> Result<Option<Value>, SimulationError> {
        self.facts.update(self.simulation, scenario)?;
        let layouts = (0..self.simulation.script.groups.len()).map(|group| scenario.layout(group));
        let layouts = layouts.collect::<Result<Vec<_>, _>>()?;
        let available = self.methods.iter().filter_map(|&((group, name), weight)| {
            let description = description_of(&layouts[group])?;
            let callee = Callee { group, description, method: description.method(name)? };
            let Some(focus) = &focus else { return Some((callee, weight)) };
            // A method that seldom succeeds needs a special state, and leads further.
            let successes = match callee.method.kind {
                MethodKind::Query => self.calls,
                _ => self.successes.get(&(group, name.to_owned())).copied().unwrap_or_default(),
            };
            (focus.group == group).then_some((callee, (weight * WEIGHT_SCALE).div_ceil(1 + successes)))
        });
        let mut available: Vec<_> = available.collect();
        let size = if self.random.one_in(2) { 1 } else { 1 + self.random.below(BATCH_CALLS_MAX) };
        let last_call = (self.calls + size).min(self.simulation.config.calls());
        let (mut batch, mut group) = (Batch { focus, user: None, calls: Vec::new() }, 0);
        while self.calls < last_call
            && let Some(callee) = self.random.pick_weighted(&available)
        {
            let (args, is_rejected) = self.arguments(scenario, callee, &mut batch)?;
            if is_rejected {
                // Queries would otherwise replace most commands.
                available.retain(|(Callee { method, .. }, _)| {
                    method.kind == MethodKind::Command && !ptr::eq(*method, callee.method)
                });
                // A step without a focus always makes a call, so that every seed ends soon.
                if !(available.is_empty() && batch.calls.is_empty() && batch.focus.is_none()) {
                    continue;
                }
            }
            if batch.calls.is_empty() {
                group = callee.group;
                let role = scenario.caller.as_ref().map(Caller::role);
                let role = if batch.user.is_some() { Some(Caller::USER_ROLE) } else { role };
                // The first method always stays, because `weights` can request a forbidden one.
                available.retain(|(Callee { group: other, method, .. }, _)| {
                    *other == group && (method.name == callee.method.name || allows(method, role))
                });
            }
            self.add(scenario, callee, args, &mut batch);
        }
        let calls = match batch.calls.len() {
            0 => return Ok(None),
            1 => batch.calls.remove(0),
            _ => batch.calls.into(),
        };
        let fields = [("group", scenario.name(group).into()), ("call", calls)];
        Ok(Some(fields.into_iter().chain(batch.user.map(|user| ("user", user))).collect()))
    }

    /// Returns the arguments of a call, and whether the plugin has rejected them and all other candidates.
    fn arguments(
        &mut self,
        scenario: &mut Scenario<'_>,
        Callee { group, description, method }: Callee<'_>,
        batch: &mut Batch,
    ) -> Result<(Value, bool), SimulationError> {
        let is_tried = method.kind == MethodKind::Command && !self.random.one_in(UNTRIED_RARITY);
        let time_ms = scenario.groups.time_ms().saturating_add(1);
        let mut rejected = Vec::new();
        for rejections in 0..CANDIDATES_MAX {
            let focus = match &batch.focus {
                Some(focus) => Some(focus.clone()),
                None if self.random.one_in(4) => None,
                None => self.facts.pick(group, &mut self.random),
            };
            let facts = focus.as_ref().map_or_default(|focus| self.facts.about(focus));
            if batch.calls.is_empty() {
                let role = scenario.caller.as_ref().map(Caller::role);
                let is_for_user = allows(method, Some(Caller::USER_ROLE))
                    && (!allows(method, role) || self.random.one_in(2));
                let users = if is_for_user { self.simulation.config.users() } else { Vec::new() };
                batch.user = pick_user(&users, &facts, &mut self.random).cloned();
            }
            let target = Target { group, description, method, time_ms, facts: &facts, rejections };
            let candidate = (self.values.arguments(&target), batch.user.clone());
            let (args, user) = &candidate;
            if is_tried
                && (rejected.contains(&candidate)
                    || scenario.would_reject(group, &method.name, args, user.as_ref())?)
            {
                rejected.push(candidate);
                continue;
            }
            *self.successes.entry((group, method.name.clone())).or_default() += u64::from(is_tried);
            return Ok((candidate.0, false));
        }
        Ok((rejected.pop().unwrap_or_default().0, true))
    }

    fn add(&mut self, scenario: &Scenario<'_>, callee: Callee<'_>, args: Value, batch: &mut Batch) {
        let method = callee.method;
        let key = match &method.routing_key {
            Some(field) => scenario.resolve(&args[field]),
            None => {
                let user = batch.user.as_ref().filter(|_| method.route_by_caller);
                user.and_then(|user| UserTable::caller_of(user, "")).map(|user| user.name().into())
            }
        };
        self.keys.push((callee.group, key.as_ref().and_then(Value::as_str).unwrap_or_default().to_owned()));
        self.calls += 1;
        let mut call = Value::from_iter([("method", method.name.as_str().into()), ("args", args)]);
        if method.result.shape != Shape::Null {
            call["as"] = format!("{}-{}", method.name, self.calls).into();
        }
        batch.calls.push(call);
    }
}

/// Prefers a user who has made a call about the same thing, and so may own it.
fn pick_user<'u>(users: &'u [Value], facts: &[&Fact], random: &mut Random) -> Option<&'u Value> {
    let subjects = Vec::from_iter(facts.iter().filter_map(|fact| fact.user.as_deref()));
    let subject = if random.one_in(2) { subjects.last() } else { random.pick(&subjects) };
    let earlier = subject
        .filter(|_| !random.one_in(3))
        .and_then(|subject| users.iter().find(|user| *user == subject || user["subject"] == *subject));
    earlier.or_else(|| random.pick(users))
}
