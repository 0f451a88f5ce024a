//! Parses one step of a script.

use super::actions::{Action, Calls, Fate};
use super::groups::{self, DeclaredGroup, PluginTable};
use super::messages::{MessageTable, parse_outcome};
use super::users::UserTable;
use super::{Expected, ExpectedOutcome, PreviousState, Response, Step, lifecycle::parse_event};
use crate::{BytesLiteral, typed::Json};
use bytes::Bytes;
use quorate_types::{Caller, ROUTING_KEY_BYTES_MAX};
use serde::Deserialize;

/// A step with its target and its assertions.
pub(crate) struct ParsedStep {
    pub(crate) step: Step,
    pub(crate) expected: Expected,
    /// `None` if the step acts on all groups.
    pub(crate) group: Option<usize>,
    pub(crate) key: Option<Bytes>,
    pub(crate) user: Option<Caller>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub(crate) struct StepTable {
    apply: Option<BytesLiteral>,
    entry: Option<Vec<BytesLiteral>>,
    query: Option<BytesLiteral>,
    key: Option<BytesLiteral>,
    pass_ms: Option<u64>,
    caller: Option<CallerTable>,
    user: Option<UserTable>,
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

    call: Option<Calls>,
    receive: Option<MessageTable>,
    complete: Option<MessageTable>,
    refuse: Option<MessageTable>,
    abandon: Option<MessageTable>,
    skip: Option<usize>,
    response: Option<Response>,
    run_ms: Option<u64>,
    stall_ms: Option<u64>,
    settle_ms: Option<u64>,
    fire: Option<BytesLiteral>,
    split: Option<BytesLiteral>,
    merge: Option<BytesLiteral>,
    upgrade: Option<PluginTable>,
    check: Option<bool>,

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

fn parse_key(literal: Option<&BytesLiteral>) -> Result<Option<Bytes>, String> {
    match literal.map(BytesLiteral::bytes).transpose()? {
        Some(key) if key.len() > ROUTING_KEY_BYTES_MAX => {
            Err(format!("a routing key has at most {ROUTING_KEY_BYTES_MAX} bytes"))
        }
        key => Ok(key),
    }
}

impl StepTable {
    pub(crate) fn parse(mut self, groups: &[DeclaredGroup]) -> Result<ParsedStep, String> {
        let (key, name, user) = (self.routing_key()?, self.group.take(), self.user.take());
        let (step, expected) = self.into_step()?;
        let group = groups::select(groups, &step, name.as_deref())?;
        if matches!(step, Step::Action(Action::Split(_) | Action::Merge(_)))
            && group.is_some_and(|group| groups[group].partitioning.is_none())
        {
            return Err("the group is not sharded; set its `sharding` in `[groups]`".into());
        }
        let user = match (user, &step, group) {
            (None, ..) => None,
            (Some(user), Step::Apply(_) | Step::Query(_) | Step::Action(Action::Call(_)), Some(group)) => {
                Some(user.into_caller(groups[group].info.name.tenant())?)
            }
            _ => return Err("`user` is only for `apply`, `entry`, `query` and `call`".into()),
        };
        Ok(ParsedStep { step, expected, group, key, user })
    }

    fn take_actions(&mut self) -> Result<Vec<Action>, String> {
        let mut actions = Vec::new();
        for (table, fate) in [
            (self.receive.take(), Fate::Receive),
            (self.complete.take(), Fate::Complete),
            (self.refuse.take(), Fate::Refuse),
            (self.abandon.take(), Fate::Abandon),
        ] {
            let Some(pattern) = table.map(MessageTable::into_pattern).transpose()? else { continue };
            let is_endpoint = pattern.to.as_ref().is_some_and(|to| to.starts_with(b"endpoint:"));
            let response =
                self.response.take_if(|_| is_endpoint && matches!(fate, Fate::Receive | Fate::Complete));
            let skip = self.skip.take().unwrap_or_default();
            actions.push(Action::Message { fate, pattern, skip, response: response.map(Box::new) });
        }
        if self.skip.is_some() {
            return Err("`skip` is only for `receive`, `complete`, `refuse` and `abandon`".into());
        }
        if self.response.is_some() {
            return Err(
                "`response` is only for `receive` and `complete` with `to = \"endpoint:NAME\"`".into()
            );
        }
        let others = [
            self.call.take().map(|calls| Action::Call(calls.into())),
            self.run_ms.map(Action::Run),
            self.stall_ms.map(Action::Stall),
            self.settle_ms.map(Action::Settle),
            parse_key(self.fire.as_ref())?.map(Action::Fire),
            parse_key(self.split.as_ref())?.map(Action::Split),
            parse_key(self.merge.as_ref())?.map(Action::Merge),
            self.upgrade.take().map(PluginTable::into_path).transpose()?.map(Action::Upgrade),
            (self.check == Some(true)).then_some(Action::Check),
        ];
        actions.extend(others.into_iter().flatten());
        Ok(actions)
    }

    fn routing_key(&self) -> Result<Option<Bytes>, String> {
        let Some(key) = parse_key(self.key.as_ref())? else { return Ok(None) };
        let is_query = self.query.is_some() && self.load.is_none() && self.from.is_none();
        if self.apply.is_none() && self.entry.is_none() && !is_query {
            return Err("`key` is only for `apply`, `entry` and `query`".into());
        }
        Ok(Some(key))
    }

    fn into_step(mut self) -> Result<(Step, Expected), String> {
        let expand_all =
            |values: Vec<BytesLiteral>| values.iter().map(BytesLiteral::bytes).collect::<Result<Vec<_>, _>>();
        let mut steps: Vec<_> = self.take_actions()?.into_iter().map(Step::Action).collect();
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
            let claims = (role == Caller::USER_ROLE).then_some("{}");
            steps.push(Step::Caller(Caller::with_claims(tenant.as_deref(), &name, &role, claims)));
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
                 `caller`, `restart`, `load`, `migrate`, `migrate-store`, `answer`, `deliver` or another action"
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
        let may_send = matches!(
            step,
            Step::Apply(_) | Step::AdvanceTime(_) | Step::Deliver | Step::Action(Action::Call(_))
        );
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
