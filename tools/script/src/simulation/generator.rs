//! Chooses the steps of a seed. Each choice depends on the state that the earlier steps have produced.

use super::{
    Choose, Simulation, SimulationError, calls::Clients, config::Fault, facts::Fact, moments, run::Run,
};
use crate::{
    Message,
    scenario::{OK, description_of},
    script::Fate,
};
use quorate_replica::Random;
use quorate_types::{MachineKind, ROUTING_KEY_BYTES_MAX};
use serde_json::{Value, json};
use std::rc::Rc;

const RANGES_MAX: usize = 4;
/// Each seed multiplies each weight by up to this much, and disables some faults. Runs that differ in their mix reach
/// more states than runs with one average mix.
const WEIGHT_FACTOR_MAX: u64 = 4;
/// The times that pass regardless of timers, for plugins that compare deadlines in their commands.
const IDLE_MS: [u64; 4] = [100, 1_000, 60_000, 3_600_000];
/// For one in this many steps of messages, calls about the message come just before or just after it.
const RACE_RARITY: u64 = 6;
/// The longest time by which a call precedes the moment that it is aimed at, as a last-minute bid does.
const LEAD_MS_MAX: i128 = 60_000;
/// The most calls that are repeated together, and the most times.
const CYCLE_CALLS_MAX: usize = 3;
const CYCLE_ROUNDS_MAX: usize = 10;

#[derive(Clone, Copy)]
enum Choice {
    Call,
    /// Makes calls about something that has just happened.
    Follow,
    /// Waits for a moment at which the state may change, and makes calls about it.
    Aim,
    /// Repeats the latest calls, which exhausts retries and fills lists.
    Repeat,
    Complete,
    /// Lets the callbacks run.
    Tick,
    Wait,
    Caller,
    Check,
    Settle,
    Fault(Fault),
}

const WEIGHTS: [(Choice, u64); 16] = [
    (Choice::Call, 40),
    (Choice::Follow, 40),
    (Choice::Aim, 24),
    (Choice::Repeat, 4),
    (Choice::Complete, 100),
    (Choice::Tick, 30),
    (Choice::Wait, 10),
    (Choice::Caller, 20),
    (Choice::Check, 8),
    (Choice::Settle, 1),
    (Choice::Fault(Fault::LateAnswer), 30),
    (Choice::Fault(Fault::LateTimer), 10),
    (Choice::Fault(Fault::Unknown), 8),
    (Choice::Fault(Fault::FullOutbox), 6),
    (Choice::Fault(Fault::Restart), 2),
    (Choice::Fault(Fault::Resharding), 5),
];

struct Generator<'a> {
    simulation: &'a Simulation,
    run: Run<'a>,
    random: Random,
    clients: Clients<'a>,
}

impl Simulation {
    /// Generates and runs the steps of a seed. Even seeds start on the previous version, if there is one.
    pub(super) fn run_seed(&self, seed: u64) -> Result<Run<'_>, SimulationError> {
        if seed.is_multiple_of(2) {
            let run = self.generate(seed, self.upgrades())?;
            if !run.is_failure_of_previous_version()? {
                return Ok(run);
            }
        }
        self.generate(seed, Vec::new())
    }

    fn generate(&self, seed: u64, mut upgrades: Vec<Value>) -> Result<Run<'_>, SimulationError> {
        let mut random = Random::new(seed);
        let choices = WEIGHTS.map(|(choice, weight)| {
            let factor = match choice {
                Choice::Aim | Choice::Repeat | Choice::Fault(_) if random.one_in(4) => 0,
                Choice::Fault(fault) => self.config.faults.get(&fault).copied().unwrap_or(1),
                _ => 1,
            };
            (choice, weight * u64::from(factor) * (1 + random.below(WEIGHT_FACTOR_MAX)))
        });
        let methods = self.workload.weights.iter().map(|((group, name), weight)| {
            ((*group, name.as_str()), u64::from(*weight) * (1 + random.below(WEIGHT_FACTOR_MAX)))
        });
        let methods = methods.collect();
        let calls_before_upgrade = random.below(self.config.calls());
        let clients = Clients::new(self, methods, random.below(u64::MAX));
        let mut run = Run::new(self, &upgrades)?;
        self.config.setup_steps().try_for_each(|step| run.step(step.clone()))?;
        let mut generator = Generator { simulation: self, run, random, clients };
        if let Some(step) = generator.step(Choice::Caller)? {
            generator.run.step(step)?;
        }
        let mut must_upgrade = false;
        while generator.clients.calls < self.config.calls() && generator.run.violation.is_none() {
            must_upgrade |= generator.clients.calls >= calls_before_upgrade;
            let step = match generator.random.pick_weighted(&choices).unwrap_or(Choice::Call) {
                _ if must_upgrade && !upgrades.is_empty() && generator.random.one_in(8) => {
                    Some(upgrades.remove(generator.random.below_usize(upgrades.len())))
                }
                // Invariants are written for the tables of the current version.
                Choice::Check | Choice::Settle if !upgrades.is_empty() => None,
                choice => {
                    let step = generator.step(choice)?;
                    // The previous version may have nothing to call.
                    must_upgrade |= step.is_none() && matches!(choice, Choice::Call);
                    step
                }
            };
            if let Some(step) = step {
                generator.run.step(step)?;
            }
        }
        let settle = generator.step(Choice::Settle)?;
        upgrades.into_iter().chain(settle).try_for_each(|step| generator.run.step(step))?;
        Ok(generator.run)
    }
}

impl Generator<'_> {
    /// Returns `None` if the choice is impossible or pointless now. It runs the steps that lead up to the returned one.
    fn step(&mut self, choice: Choice) -> Result<Option<Value>, SimulationError> {
        let Simulation { config, script, .. } = self.simulation;
        let (delay_ms, next_timer_ms) =
            (self.run.scenario.timer_delay_ms(), self.run.scenario.groups.next_timer_ms());
        Ok(match choice {
            Choice::Call => self.calls(None)?,
            Choice::Follow => {
                self.clients.facts.update(self.simulation, &mut self.run.scenario)?;
                let fact = self.clients.facts.pick_latest(&mut self.random);
                self.calls(fact)?
            }
            Choice::Aim => self.aim()?,
            Choice::Repeat => self.repeat().map(|()| None)?,
            Choice::Complete => self.message(Fate::Complete)?,
            Choice::Tick => next_timer_ms.filter(|wait_ms| *wait_ms <= delay_ms).map(|_| {
                // A single delay stops between the dispatch of a call and its execution.
                json!({"run-ms": if self.random.one_in(4) { delay_ms } else { 3 * delay_ms }})
            }),
            Choice::Wait => Some(json!({"run-ms": self.wait_ms()})),
            Choice::Caller => self.random.pick(&config.callers).map(|caller| json!({"caller": caller.0})),
            Choice::Check => (!script.invariants.is_empty()).then(|| json!({"check": true})),
            Choice::Settle => Some(json!({"settle-ms": config.settle_ms()})),
            Choice::Fault(Fault::LateAnswer) => self.message(Fate::Receive)?,
            Choice::Fault(Fault::Unknown) => self.unknown()?,
            Choice::Fault(Fault::FullOutbox) => self.message(Fate::Refuse)?,
            Choice::Fault(Fault::LateTimer) => match next_timer_ms {
                Some(0) => self.key().map(|(group, key)| self.in_group(group, "fire", key.into())),
                Some(_) => Some(json!({"stall-ms": self.wait_ms()})),
                None => None,
            },
            Choice::Fault(Fault::Restart) => self.key().map(|(group, _)| {
                let is_memory =
                    self.run.scenario.groups.setup(group).subject.plugin.kind() == MachineKind::Memory;
                let action = if is_memory && self.random.one_in(2) { "checkpoint" } else { "restart" };
                self.in_group(group, action, true.into())
            }),
            Choice::Fault(Fault::Resharding) => self.reshard()?,
        })
    }

    fn in_group(&self, group: usize, action: &str, value: Value) -> Value {
        Value::from_iter([("group", self.run.scenario.name(group).into()), (action, value)])
    }

    fn key(&mut self) -> Option<(usize, String)> {
        self.random.pick(&self.clients.keys).filter(|(_, key)| key.len() <= ROUTING_KEY_BYTES_MAX).cloned()
    }

    fn wait_ms(&mut self) -> u64 {
        let wait_ms = match self.run.scenario.groups.next_timer_ms() {
            Some(wait_ms) if self.random.one_in(4) => wait_ms,
            // The margin keeps the timer due when shrinking removes earlier steps.
            Some(wait_ms) if self.random.one_in(2) => wait_ms.saturating_add(2_000) / 1_000 * 1_000,
            _ => self.random.pick(&IDLE_MS).copied().unwrap_or_default(),
        };
        wait_ms.min(self.simulation.config.settle_ms())
    }

    fn calls(&mut self, focus: Option<Rc<Fact>>) -> Result<Option<Value>, SimulationError> {
        if self.run.violation.is_some() {
            return Ok(None);
        }
        self.clients.step(&mut self.run.scenario, focus)
    }

    fn aim(&mut self) -> Result<Option<Value>, SimulationError> {
        let scenario = &mut self.run.scenario;
        self.clients.facts.update(self.simulation, scenario)?;
        // An entry of commands advances the clock before they run.
        let next_ms = scenario.groups.time_ms().saturating_add(1);
        let window_ms = next_ms..=next_ms.saturating_add(self.simulation.config.settle_ms());
        let Some((moment_ms, fact)) = moments::pick(&self.clients.facts, &window_ms, &mut self.random) else {
            return Ok(None);
        };
        let offset_ms = match self.random.below(8) {
            0 => -self.random.magnitude(LEAD_MS_MAX),
            1 => -1,
            // A scheduled call is dispatched at its due time, and runs one delay later.
            2 => 1,
            3 => i128::from(scenario.timer_delay_ms()) + 1,
            _ => 0,
        };
        if let Ok(wait_ms @ 1..) = u64::try_from(i128::from(moment_ms - next_ms) + offset_ms) {
            self.run.step(json!({"run-ms": wait_ms}))?;
        }
        self.calls(Some(fact))
    }

    /// Repeats the latest successful calls, for as long as they succeed and change rows. A reference to a result means the
    /// latest of that name, so it follows the repetitions.
    fn repeat(&mut self) -> Result<(), SimulationError> {
        let Simulation { config, .. } = self.simulation;
        let cycle = self.run.latest_successful_calls(1 + self.random.below_usize(CYCLE_CALLS_MAX));
        let waits = !cycle.is_empty() && self.random.one_in(2);
        for _ in 0..CYCLE_ROUNDS_MAX {
            if let Some(wait_ms) = self.run.scenario.groups.next_timer_ms().filter(|_| waits) {
                let wait_ms = wait_ms.saturating_add(3 * self.run.scenario.timer_delay_ms());
                self.run.step(json!({"run-ms": wait_ms.min(config.settle_ms())}))?;
            }
            self.clients.facts.update(self.simulation, &mut self.run.scenario)?;
            for step in &cycle {
                if self.clients.calls == config.calls() || self.run.violation.is_some() {
                    return Ok(());
                }
                self.clients.calls += 1;
                self.run.step(step.clone())?;
                if self
                    .run
                    .observations
                    .last()
                    .and_then(|calls| calls.first())
                    .is_none_or(|call| call.outcome != OK)
                {
                    return Ok(());
                }
            }
            if !self.clients.facts.update(self.simulation, &mut self.run.scenario)? {
                break;
            }
        }
        Ok(())
    }

    fn unknown(&mut self) -> Result<Option<Value>, SimulationError> {
        // A plugin most often mishandles a message that has run, and few stay received for long.
        if self.random.one_in(2)
            && let Some((message, step)) = self.pick_message(Fate::Receive, None)
        {
            self.run.step(step)?;
            return Ok(self.pick_message(Fate::Abandon, Some(&message)).map(|(_, step)| step));
        }
        self.message(Fate::Abandon)
    }

    fn message(&mut self, fate: Fate) -> Result<Option<Value>, SimulationError> {
        let Some((message, step)) = self.pick_message(fate, None) else { return Ok(None) };
        let (groups, sent) = (&self.run.scenario.groups, &message.pending.sent);
        let receiver =
            groups.receiver_name(message.sender, sent).and_then(|_| groups.receiver(&message).ok());
        self.clients
            .keys
            .extend(receiver.map(|group| (group, String::from_utf8_lossy(&sent.key).into_owned())));
        if !self.random.one_in(RACE_RARITY) {
            return Ok(Some(step));
        }
        let group = receiver.filter(|_| self.random.one_in(2)).unwrap_or(message.sender);
        let fact = Some(self.clients.facts.learn_message(&message, group, groups.time_ms()));
        if self.random.one_in(2) {
            self.run.step(step)?;
            return self.calls(fact);
        }
        // The step still selects its message, because those that the calls send are newer.
        self.calls(fact)?.into_iter().try_for_each(|calls| self.run.step(calls))?;
        Ok(Some(step))
    }

    /// Returns `wanted` or any message, if it can have this fate now, and the step that gives it that fate.
    fn pick_message(&mut self, fate: Fate, wanted: Option<&Message>) -> Option<(Message, Value)> {
        let scenario = &self.run.scenario;
        let senders = 0..self.simulation.script.groups.len();
        let eligible: Vec<_> = senders.flat_map(|sender| scenario.eligible(sender, fate)).collect();
        let index = match wanted {
            Some(wanted) => eligible.iter().position(|message| message.id() == wanted.id())?,
            None => self.random.below_usize(eligible.len()),
        };
        let message = eligible.get(index)?;
        let sent = &message.pending.sent;
        let origin = str::from_utf8(&sent.origin).ok();
        let mut pattern = json!({"to": sent.destination});
        if let Some(origin) = origin {
            pattern["origin"] = origin.into();
        }
        let mut step = self.in_group(message.sender, fate.name(), pattern);
        let older = eligible[..index]
            .iter()
            .filter(|other| other.sender == message.sender)
            .map(|other| &other.pending.sent);
        let skip = older
            .filter(|other| {
                other.destination == sent.destination && (origin.is_none() || other.origin == sent.origin)
            })
            .count();
        if skip > 0 {
            step["skip"] = skip.into();
        }
        if (fate == Fate::Receive || (fate == Fate::Complete && !scenario.is_received(message)))
            && let Some(response) = self.random.pick(&scenario.responses(message))
        {
            step["response"] = response.literal.clone();
        }
        Some((message.clone(), step))
    }

    fn reshard(&mut self) -> Result<Option<Value>, SimulationError> {
        let Some((group, key)) = self.key() else { return Ok(None) };
        let scenario = &mut self.run.scenario;
        let (setup, layout) = (scenario.groups.setup(group), scenario.layout(group)?);
        let lacks_keys = description_of(&layout).is_some_and(|description| !description.is_routed());
        if setup.partitioning.is_none() || !setup.subject.plugin.reshards() || lacks_keys {
            return Ok(None);
        }
        let ranges = scenario.groups.group(group).ranges().len();
        let merges = ranges >= RANGES_MAX || (ranges > 1 && self.random.one_in(2));
        Ok(Some(self.in_group(group, if merges { "merge" } else { "split" }, key.into())))
    }
}
