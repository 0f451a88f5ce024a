//! Defines test scripts, and parses them from TOML.

mod groups;
mod lifecycle;
mod messages;

pub use groups::{DeclaredGroup, PluginPath};

use crate::{BytesLiteral, MessagePattern, PluginUnderTest, ScriptError, typed::Json};
use bytes::Bytes;
use groups::GroupTable;
use lifecycle::parse_event;
use messages::{MessageTable, parse_outcome};
use quorate_replica::{MessageOutcome, ports::LifecycleEvent};
use quorate_types::{Caller, ROUTING_KEY_BYTES_MAX};
use serde::Deserialize;
use std::collections::BTreeMap;

/// A test script for a plugin.
#[derive(Clone, Debug)]
pub struct Script {
    /// The test cases. Each runs on fresh replicas.
    pub cases: Vec<Case>,
    /// The groups, sorted by name. At least one runs the plugin under test.
    pub groups: Vec<DeclaredGroup>,
    /// The other plugins that the groups run. The caller must add them before it runs the script.
    pub plugins: BTreeMap<PluginPath, PluginUnderTest>,
}

/// A named sequence of steps with their expected results.
#[derive(Clone, Debug)]
pub struct Case {
    pub name: String,
    pub steps: Vec<(Step, Expected)>,
    /// The routing keys that the script specifies, by step index.
    pub routing_keys: BTreeMap<usize, Bytes>,
    /// The index in [`Script::groups`] of each step's group, by step index. Steps that act on all groups have none.
    pub groups: BTreeMap<usize, usize>,
    /// Whether [`run_resharding`](crate::run_resharding) includes the case.
    pub resharding: bool,
}

/// One action that a script performs on a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Applies the commands as one entry.
    Apply(Vec<Bytes>),
    /// Runs a query.
    Query(Bytes),
    /// Advances log time by this many milliseconds, and fires the timers that are then due.
    AdvanceTime(u64),
    /// Sets the caller of later commands and queries.
    Caller(Caller),
    /// Runs a lifecycle callback.
    Lifecycle(LifecycleEvent),
    /// Makes a memory machine save its state, and continue from the saved state.
    Checkpoint,
    /// Restarts the replica.
    Restart,
    /// Loads a saved state in a fresh instance, and then runs the query, if any.
    Load {
        /// The state, in the format that `save` writes.
        state: Bytes,
        query: Option<Bytes>,
    },
    /// Migrates the state of version `from` in a fresh instance, and then runs the query, if any.
    Migrate { state: PreviousState, from: u32, query: Option<Bytes> },
    /// Gives an outcome to the oldest pending message that matches, without delivering it.
    Answer { message: MessagePattern, outcome: MessageOutcome },
    /// Delivers and answers messages until none is pending.
    Deliver,
}

/// The state of another plugin version, as the input of a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PreviousState {
    /// The bytes that a memory machine saved.
    Saved(Bytes),
    /// The contents of a store machine's store.
    Pairs(BTreeMap<Bytes, Bytes>),
}

/// The expected results of a step. A field that is `None` is not checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expected {
    /// The outcome of each command, timer or delivered message, or of the query, load or answer.
    pub outcomes: Option<Vec<ExpectedOutcome>>,
    /// The events of all calls, each as its topic, a space and its payload.
    pub events: Option<Vec<Bytes>>,
    /// The messages that all calls send.
    pub sends: Option<Vec<MessagePattern>>,
    /// The log lines of all calls, each as its level, a space and its message.
    pub logs: Option<Vec<String>>,
    /// The commands that a lifecycle callback proposes.
    pub proposals: Option<Vec<Bytes>>,
    /// The state that a checkpoint saves.
    pub saved: Option<Bytes>,
}

/// The expected outcome of one call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExpectedOutcome {
    /// A reply with exactly these bytes.
    Reply(Bytes),
    /// A rejection with exactly these bytes.
    Rejected(Bytes),
    /// A typed method's reply with this result.
    Result(serde_json::Value),
    /// A typed rejection with this code.
    Code(String),
    /// A trap whose message or log lines contain this text.
    Trapped(String),
}

impl Script {
    /// Parses a script from TOML.
    ///
    /// # Errors
    /// Fails if the script is malformed or empty. The error gives the location of the problem.
    pub fn parse(text: &str) -> Result<Self, ScriptError> {
        let file: ScriptFile = toml::from_str(text)?;
        if file.cases.is_empty() {
            return Err(ScriptError::Empty);
        }
        let groups = groups::parse(file.groups)?;
        let cases = file.cases.into_iter().map(|CaseTable { name, steps, resharding }| {
            let (mut routing_keys, mut step_groups) = (BTreeMap::new(), BTreeMap::new());
            let steps = steps.into_iter().enumerate().map(|(index, mut step)| {
                let invalid = |reason| ScriptError::Step { case: name.clone(), step: index + 1, reason };
                routing_keys.extend(step.routing_key().map_err(invalid)?.map(|key| (index, key)));
                let group = step.group.take();
                let (step, expected) = step.into_step().map_err(invalid)?;
                let group = groups::select(&groups, &step, group.as_deref()).map_err(invalid)?;
                step_groups.extend(group.map(|group| (index, group)));
                Ok((step, expected))
            });
            let steps = steps.collect::<Result<_, ScriptError>>()?;
            Ok(Case {
                name,
                steps,
                routing_keys,
                groups: step_groups,
                resharding: resharding.unwrap_or(true),
            })
        });
        Ok(Self { cases: cases.collect::<Result<_, ScriptError>>()?, groups, plugins: BTreeMap::new() })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScriptFile {
    #[serde(default, rename = "case")]
    cases: Vec<CaseTable>,
    groups: Option<BTreeMap<String, GroupTable>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CaseTable {
    name: String,
    steps: Vec<StepTable>,
    resharding: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
struct StepTable {
    apply: Option<BytesLiteral>,
    entry: Option<Vec<BytesLiteral>>,
    query: Option<BytesLiteral>,
    key: Option<BytesLiteral>,
    pass_ms: Option<u64>,
    caller: Option<CallerTable>,
    tell: Option<String>,
    checkpoint: Option<bool>,
    restart: Option<bool>,
    load: Option<BytesLiteral>,
    migrate: Option<BytesLiteral>,
    migrate_store: Option<Vec<[BytesLiteral; 2]>>,
    from: Option<u32>,
    answer: Option<toml::Value>,
    message: Option<MessageTable>,
    deliver: Option<bool>,
    group: Option<String>,

    reply: Option<BytesLiteral>,
    rejected: Option<BytesLiteral>,
    result: Option<Json>,
    code: Option<String>,
    trapped: Option<String>,
    answers: Option<Vec<AnswerTable>>,
    events: Option<Vec<BytesLiteral>>,
    sends: Option<Vec<MessageTable>>,
    logs: Option<Vec<String>>,
    proposals: Option<Vec<BytesLiteral>>,
    saved: Option<BytesLiteral>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CallerTable {
    tenant: Option<String>,
    name: String,
    role: String,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct AnswerTable {
    reply: Option<BytesLiteral>,
    rejected: Option<BytesLiteral>,
    result: Option<Json>,
    code: Option<String>,
    trapped: Option<String>,
}

impl AnswerTable {
    fn into_outcome(self) -> Result<Option<ExpectedOutcome>, String> {
        let outcomes = [
            self.reply.map(|reply| reply.bytes()).transpose()?.map(ExpectedOutcome::Reply),
            self.rejected.map(|rejected| rejected.bytes()).transpose()?.map(ExpectedOutcome::Rejected),
            self.result.map(|result| ExpectedOutcome::Result(result.0)),
            self.code.map(ExpectedOutcome::Code),
            self.trapped.map(ExpectedOutcome::Trapped),
        ];
        let mut outcomes = outcomes.into_iter().flatten();
        match (outcomes.next(), outcomes.next()) {
            (outcome, None) => Ok(outcome),
            _ => Err("set only one of `reply`, `rejected`, `result`, `code` and `trapped`".into()),
        }
    }
}

impl StepTable {
    fn routing_key(&self) -> Result<Option<Bytes>, String> {
        let Some(key) = self.key.as_ref().map(BytesLiteral::bytes).transpose()? else { return Ok(None) };
        let is_query = self.query.is_some() && self.load.is_none() && self.from.is_none();
        if self.apply.is_none() && self.entry.is_none() && !is_query {
            return Err("`key` is only for `apply`, `entry` and `query`".into());
        }
        if key.len() > ROUTING_KEY_BYTES_MAX {
            return Err(format!("a routing key has at most {ROUTING_KEY_BYTES_MAX} bytes"));
        }
        Ok(Some(key))
    }

    fn into_step(self) -> Result<(Step, Expected), String> {
        let expand_all =
            |values: Vec<BytesLiteral>| values.iter().map(BytesLiteral::bytes).collect::<Result<Vec<_>, _>>();
        let mut steps = Vec::new();
        if let Some(command) = self.apply {
            steps.push(Step::Apply(vec![command.bytes()?]));
        }
        if let Some(commands) = self.entry {
            steps.push(Step::Apply(expand_all(commands)?));
        }
        let query = self.query.map(|request| request.bytes()).transpose()?;
        let previous_state = match (self.migrate, self.migrate_store) {
            (None, None) => None,
            (Some(saved), None) => Some(PreviousState::Saved(saved.bytes()?)),
            (None, Some(pairs)) => {
                let pairs = pairs.iter().map(|[key, value]| Ok((key.bytes()?, value.bytes()?)));
                Some(PreviousState::Pairs(pairs.collect::<Result<_, String>>()?))
            }
            (Some(_), Some(_)) => {
                return Err(
                    "set only one of `migrate` (a saved state) and `migrate-store` (store contents)".into()
                );
            }
        };
        match (self.load, previous_state, self.from, query) {
            (Some(state), None, None, query) => steps.push(Step::Load { state: state.bytes()?, query }),
            (None, Some(state), Some(from), query) => steps.push(Step::Migrate { state, from, query }),
            (None, Some(_), None, _) => {
                return Err("missing `from`, the version of the state to migrate".into());
            }
            (_, None, Some(_), _) => return Err("`from` is only for `migrate` and `migrate-store`".into()),
            (Some(_), Some(_), _, _) => {
                return Err("the step has more than one action; split it into separate steps".into());
            }
            (None, None, None, Some(request)) => steps.push(Step::Query(request)),
            (None, None, None, None) => {}
        }
        steps.extend(self.pass_ms.map(Step::AdvanceTime));
        if let Some(CallerTable { tenant, name, role }) = self.caller {
            steps.push(Step::Caller(Caller::new(tenant.as_deref(), &name, &role)));
        }
        if let Some(line) = self.tell {
            let event = parse_event(&line).ok_or_else(|| format!("invalid lifecycle callback {line:?}"))?;
            steps.push(Step::Lifecycle(event));
        }
        steps.extend(self.checkpoint.filter(|is_set| *is_set).map(|_| Step::Checkpoint));
        steps.extend(self.restart.filter(|is_set| *is_set).map(|_| Step::Restart));
        steps.extend(self.deliver.filter(|is_set| *is_set).map(|_| Step::Deliver));
        if let Some(outcome) = self.answer {
            let message = self.message.unwrap_or_default().into_pattern()?;
            steps.push(Step::Answer { message, outcome: parse_outcome(outcome)? });
        } else if self.message.is_some() {
            return Err("`message` is only for `answer`".into());
        }
        let step = match steps.len() {
            1 => steps.remove(0),
            0 => return Err(
                "the step has no action; set `apply`, `entry`, `query`, `pass-ms`, `tell`, `checkpoint`, \
                 `caller`, `restart`, `load`, `migrate`, `migrate-store`, `answer` or `deliver`"
                    .into(),
            ),
            _ => return Err("the step has more than one action; split it into separate steps".into()),
        };
        let Self { reply, rejected, result, code, trapped, .. } = self;
        let single_outcome = AnswerTable { reply, rejected, result, code, trapped }.into_outcome()?;
        let outcomes = match (single_outcome, self.answers) {
            (Some(_), Some(_)) => {
                return Err("`answers` cannot be combined with another expected outcome".into());
            }
            (Some(outcome), None) => Some(vec![outcome]),
            (None, Some(outcomes)) => {
                let outcomes = outcomes
                    .into_iter()
                    .map(|outcome| outcome.into_outcome()?.ok_or_else(|| "an answer is empty".into()));
                Some(outcomes.collect::<Result<_, String>>()?)
            }
            (None, None) => None,
        };
        let expected = Expected {
            outcomes,
            events: self.events.map(expand_all).transpose()?,
            sends: self
                .sends
                .map(|sends| sends.into_iter().map(MessageTable::into_pattern).collect())
                .transpose()?,
            logs: self.logs,
            proposals: self.proposals.map(expand_all).transpose()?,
            saved: self.saved.map(|saved| saved.bytes()).transpose()?,
        };
        expected.validate_for(&step)?;
        Ok((step, expected))
    }
}

impl Expected {
    /// Refuses expectations that do not apply to this kind of step, because they would always fail or always
    /// pass.
    fn validate_for(&self, step: &Step) -> Result<(), String> {
        let may_send = matches!(step, Step::Apply(_) | Step::AdvanceTime(_) | Step::Deliver);
        let makes_calls = may_send || matches!(step, Step::Query(_) | Step::Answer { .. });
        for (is_set, is_allowed, name) in [
            (
                self.outcomes.is_some(),
                makes_calls || matches!(step, Step::Load { .. } | Step::Migrate { .. }),
                "an expected outcome",
            ),
            (self.events.is_some(), makes_calls, "`events`"),
            (self.sends.is_some(), may_send, "`sends`"),
            (self.logs.is_some(), makes_calls || matches!(step, Step::Lifecycle(_)), "`logs`"),
            (self.proposals.is_some(), matches!(step, Step::Lifecycle(_)), "`proposals`"),
            (self.saved.is_some(), matches!(step, Step::Checkpoint), "`saved`"),
        ] {
            if is_set && !is_allowed {
                return Err(format!("{name} is not allowed in this kind of step"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
