//! Defines test scripts, and parses them from TOML.

use crate::{Data, ScriptError, typed::Json};
use bytes::Bytes;
use quorate_replica::ports::LifecycleEvent;
use quorate_types::{Caller, Member, MemberRole, NodeId, ROUTING_KEY_BYTES_MAX, ReplicaId};
use serde::Deserialize;
use std::collections::BTreeMap;

/// A test script for a plugin.
#[derive(Clone, Debug)]
pub struct Script {
    /// The test cases. Each runs on a fresh replica.
    pub cases: Vec<Case>,
}

/// A named sequence of steps with their expected results.
#[derive(Clone, Debug)]
pub struct Case {
    pub name: String,
    pub steps: Vec<(Step, Expected)>,
    /// The routing keys that the script specifies, by step index.
    pub keys: BTreeMap<usize, Bytes>,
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
    Pass(u64),
    /// Sets the caller of later commands and queries.
    Caller(Caller),
    /// Runs a lifecycle callback.
    Tell(LifecycleEvent),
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
    Migrate {
        state: FormerState,
        from: u32,
        query: Option<Bytes>,
    },
}

/// The state of another plugin version, as the input of a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormerState {
    /// The bytes that a memory machine saved.
    Saved(Bytes),
    /// The contents of a store machine's store.
    Pairs(BTreeMap<Bytes, Bytes>),
}

/// The expected results of a step. A field that is `None` is not checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expected {
    /// The outcome of each command or timer, or of the query or load.
    pub answers: Option<Vec<Answer>>,
    /// The events of all calls, each as its topic, a space and its payload.
    pub events: Option<Vec<Bytes>>,
    /// The log lines of all calls, each as its level, a space and its message.
    pub logs: Option<Vec<String>>,
    /// The commands that a lifecycle callback proposes.
    pub proposals: Option<Vec<Bytes>>,
    /// The state that a checkpoint saves.
    pub saved: Option<Bytes>,
}

/// The expected outcome of one call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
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
        let cases = file.cases.into_iter().map(|CaseTable { name, steps, resharding }| {
            let mut keys = BTreeMap::new();
            let steps = steps.into_iter().enumerate().map(|(place, step)| {
                let invalid = |why| ScriptError::Step { case: name.clone(), step: place + 1, why };
                keys.extend(step.routing_key().map_err(invalid)?.map(|key| (place, key)));
                step.read().map_err(invalid)
            });
            let steps = steps.collect::<Result<_, _>>()?;
            Ok(Case { name, steps, keys, resharding: resharding.unwrap_or(true) })
        });
        Ok(Self { cases: cases.collect::<Result<_, ScriptError>>()? })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScriptFile {
    #[serde(default, rename = "case")]
    cases: Vec<CaseTable>,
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
    apply: Option<Data>,
    entry: Option<Vec<Data>>,
    query: Option<Data>,
    key: Option<Data>,
    pass_ms: Option<u64>,
    caller: Option<CallerTable>,
    tell: Option<String>,
    checkpoint: Option<bool>,
    restart: Option<bool>,
    load: Option<Data>,
    migrate: Option<Data>,
    migrate_store: Option<Vec<[Data; 2]>>,
    from: Option<u32>,

    reply: Option<Data>,
    rejected: Option<Data>,
    result: Option<Json>,
    code: Option<String>,
    trapped: Option<String>,
    answers: Option<Vec<AnswerTable>>,
    events: Option<Vec<Data>>,
    logs: Option<Vec<String>>,
    proposals: Option<Vec<Data>>,
    saved: Option<Data>,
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
    reply: Option<Data>,
    rejected: Option<Data>,
    result: Option<Json>,
    code: Option<String>,
    trapped: Option<String>,
}

impl AnswerTable {
    fn read(self) -> Result<Option<Answer>, String> {
        let answers = [
            self.reply.map(|reply| reply.bytes()).transpose()?.map(Answer::Reply),
            self.rejected.map(|rejected| rejected.bytes()).transpose()?.map(Answer::Rejected),
            self.result.map(|result| Answer::Result(result.0)),
            self.code.map(Answer::Code),
            self.trapped.map(Answer::Trapped),
        ];
        let mut answers = answers.into_iter().flatten();
        match (answers.next(), answers.next()) {
            (answer, None) => Ok(answer),
            _ => Err("set only one of `reply`, `rejected`, `result`, `code` and `trapped`".into()),
        }
    }
}

impl StepTable {
    fn routing_key(&self) -> Result<Option<Bytes>, String> {
        let Some(key) = self.key.as_ref().map(Data::bytes).transpose()? else { return Ok(None) };
        let is_query = self.query.is_some() && self.load.is_none() && self.from.is_none();
        if self.apply.is_none() && self.entry.is_none() && !is_query {
            return Err("`key` is only for `apply`, `entry` and `query`".into());
        }
        if key.len() > ROUTING_KEY_BYTES_MAX {
            return Err(format!("a routing key has at most {ROUTING_KEY_BYTES_MAX} bytes"));
        }
        Ok(Some(key))
    }

    fn read(self) -> Result<(Step, Expected), String> {
        let all = |values: Vec<Data>| values.iter().map(Data::bytes).collect::<Result<Vec<_>, _>>();
        let mut steps = Vec::new();
        if let Some(command) = self.apply {
            steps.push(Step::Apply(vec![command.bytes()?]));
        }
        if let Some(commands) = self.entry {
            steps.push(Step::Apply(all(commands)?));
        }
        let query = self.query.map(|request| request.bytes()).transpose()?;
        let former = match (self.migrate, self.migrate_store) {
            (None, None) => None,
            (Some(saved), None) => Some(FormerState::Saved(saved.bytes()?)),
            (None, Some(pairs)) => {
                let pairs = pairs.iter().map(|[key, value]| Ok((key.bytes()?, value.bytes()?)));
                Some(FormerState::Pairs(pairs.collect::<Result<_, String>>()?))
            }
            (Some(_), Some(_)) => {
                return Err(
                    "set only one of `migrate` (a saved state) and `migrate-store` (store contents)".into()
                );
            }
        };
        match (self.load, former, self.from, query) {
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
        steps.extend(self.pass_ms.map(Step::Pass));
        if let Some(CallerTable { tenant, name, role }) = self.caller {
            steps.push(Step::Caller(Caller::new(tenant.as_deref(), &name, &role)));
        }
        if let Some(line) = self.tell {
            let event = event(&line).ok_or_else(|| format!("invalid lifecycle callback {line:?}"))?;
            steps.push(Step::Tell(event));
        }
        steps.extend(self.checkpoint.filter(|told| *told).map(|_| Step::Checkpoint));
        steps.extend(self.restart.filter(|told| *told).map(|_| Step::Restart));
        let step = match steps.len() {
            1 => steps.remove(0),
            0 => return Err(
                "the step has no action; set `apply`, `entry`, `query`, `pass-ms`, `tell`, `checkpoint`, \
                 `caller`, `restart`, `load`, `migrate` or `migrate-store`"
                    .into(),
            ),
            _ => return Err("the step has more than one action; split it into separate steps".into()),
        };
        let Self { reply, rejected, result, code, trapped, .. } = self;
        let one = AnswerTable { reply, rejected, result, code, trapped }.read()?;
        let answers = match (one, self.answers) {
            (Some(_), Some(_)) => {
                return Err("`answers` cannot be combined with another expected outcome".into());
            }
            (Some(answer), None) => Some(vec![answer]),
            (None, Some(answers)) => {
                let answers = answers
                    .into_iter()
                    .map(|answer| answer.read()?.ok_or_else(|| "an answer is empty".into()));
                Some(answers.collect::<Result<_, String>>()?)
            }
            (None, None) => None,
        };
        let expected = Expected {
            answers,
            events: self.events.map(all).transpose()?,
            logs: self.logs,
            proposals: self.proposals.map(all).transpose()?,
            saved: self.saved.map(|saved| saved.bytes()).transpose()?,
        };
        expected.fits(&step)?;
        Ok((step, expected))
    }
}

impl Expected {
    /// Refuses expectations that do not apply to this kind of step, because they would always fail or always
    /// pass.
    fn fits(&self, step: &Step) -> Result<(), String> {
        let calls = matches!(step, Step::Apply(_) | Step::Query(_) | Step::Pass(_));
        for (given, may, name) in [
            (
                self.answers.is_some(),
                calls || matches!(step, Step::Load { .. } | Step::Migrate { .. }),
                "an expected outcome",
            ),
            (self.events.is_some(), calls, "`events`"),
            (self.logs.is_some(), calls || matches!(step, Step::Tell(_)), "`logs`"),
            (self.proposals.is_some(), matches!(step, Step::Tell(_)), "`proposals`"),
            (self.saved.is_some(), matches!(step, Step::Checkpoint), "`saved`"),
        ] {
            if given && !may {
                return Err(format!("{name} is not allowed in this kind of step"));
            }
        }
        Ok(())
    }
}

/// Parses a lifecycle event such as `leader-start 6`.
fn event(line: &str) -> Option<LifecycleEvent> {
    if let Some(message) = line.strip_prefix("error ") {
        return Some(LifecycleEvent::Error { message: message.to_owned() });
    }
    let words: Vec<&str> = line.split_ascii_whitespace().collect();
    let number = |word: &str| word.parse::<u64>().ok();
    Some(match words.as_slice() {
        ["leader-start", term] => LifecycleEvent::LeaderStart { term: number(term)? },
        ["leader-stop", term] => LifecycleEvent::LeaderStop { term: number(term)? },
        ["start-following", leader, term] => {
            LifecycleEvent::StartFollowing { leader: ReplicaId(number(leader)?), term: number(term)? }
        }
        ["stop-following", leader, term] => {
            LifecycleEvent::StopFollowing { leader: ReplicaId(number(leader)?), term: number(term)? }
        }
        ["configuration-committed", index, members @ ..] => {
            LifecycleEvent::ConfigurationCommitted { index: number(index)?, members: self::members(members)? }
        }
        ["shutdown"] => LifecycleEvent::Shutdown,
        _ => return None,
    })
}

/// Parses a member list such as `voters 1 2 learners 3`. Each member's node ID equals its replica ID.
fn members(words: &[&str]) -> Option<Vec<Member>> {
    let mut role = None;
    let mut members = Vec::new();
    for word in words {
        match *word {
            "voters" => role = Some(MemberRole::Voter),
            "learners" => role = Some(MemberRole::Learner),
            word => {
                let number = word.parse().ok()?;
                members.push(Member { replica: ReplicaId(number), node: NodeId(number), role: role? });
            }
        }
    }
    Some(members)
}

#[cfg(test)]
mod tests;
