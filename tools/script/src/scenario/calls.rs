//! Routes the commands and queries of clients, and records their results.

use super::{Scenario, StepError, ViolationKind, description_of, parse};
use crate::Expected;
use crate::script::{NULL_KEY, RESULT_KEY, TypedCall, UserTable};
use bytes::Bytes;
use quorate_replica::ports::{Call, Outcome};
use quorate_replica::{Command, ReplicaFault};
use quorate_schema::{CALLER_KEY, Description, MethodKind, request::routing_key};
use quorate_types::{Caller, Route};
use serde_json::{Value, json};

pub(crate) struct SuccessfulCall {
    pub(crate) group: usize,
    /// An object with `method`, `args`, `result`, `time_ms`, and an end user's subject as `user`.
    pub(crate) record: Value,
    /// The name by which later calls refer to the result.
    pub(crate) name: Option<String>,
}

struct Request<'a> {
    bytes: Bytes,
    key: Option<Bytes>,
    range: usize,
    is_query: bool,
    source: Option<&'a TypedCall>,
}

impl Scenario<'_> {
    fn step_caller(&self) -> Option<Caller> {
        self.user.as_ref().or(self.caller.as_ref()).cloned()
    }

    /// Applies commands in one entry, or in several if they belong to different ranges.
    pub(crate) fn apply(
        &mut self,
        group: usize,
        commands: &[Bytes],
        key: Option<&Bytes>,
    ) -> Result<Vec<Call>, ReplicaFault> {
        if commands.is_empty() {
            return self.groups.owner(group, &[]).apply_commands(Vec::new());
        }
        let requests = commands.iter().map(|command| self.route(group, command.clone(), key.cloned()));
        let requests = requests.collect::<Result<Vec<_>, _>>()?;
        self.send(group, &requests)
    }

    pub(crate) fn query(
        &mut self,
        group: usize,
        request: &Bytes,
        key: Option<&Bytes>,
    ) -> Result<Call, ReplicaFault> {
        let Request { key, range, .. } = self.route(group, request.clone(), key.cloned())?;
        let caller = self.step_caller();
        let replica = &mut self.groups.group(group).ranges()[range];
        replica.set_routing_key(key);
        replica.set_caller(caller);
        let call = replica.query(request)?;
        self.output.lines.extend_from_slice(&call.logs);
        Ok(call)
    }

    /// Makes typed calls, except those that refer to a result which does not exist.
    pub(super) fn call(
        &mut self,
        group: usize,
        calls: &[TypedCall],
        expected: &Expected,
    ) -> Result<Vec<Call>, StepError> {
        let (name, layout) = (self.name(group), self.layout(group)?);
        let description = description_of(&layout).ok_or_else(|| {
            ViolationKind::Step.error(name, format!("{name} is not typed; use `apply` or `query`"))
        })?;
        let mut requests = Vec::new();
        for call in calls {
            let args = call.args.as_ref().map_or(Some(json!({})), |args| self.resolve(&args.0));
            if let Some(args) = args {
                let request = self.typed_request(group, description, &call.method, &args)?;
                requests.push(Request { source: Some(call), ..request });
            }
        }
        let results = self.send(group, &requests)?;
        // Otherwise the step's assertions decide which outcomes are failures.
        if expected.outcomes.is_none() {
            for (source, call) in requests.iter().filter_map(|request| request.source).zip(&results) {
                self.observe(&format!("{name}.{}", source.method), call, "")?;
            }
        }
        Ok(results)
    }

    /// Whether a typed command would be rejected if it were the next step. Nothing changes. `args` and `user` are as a
    /// step has them.
    pub(crate) fn would_reject(
        &mut self,
        group: usize,
        method: &str,
        args: &Value,
        user: Option<&Value>,
    ) -> Result<bool, ReplicaFault> {
        let (setup, layout) = (self.groups.setup(group).clone(), self.layout(group)?);
        let Some((description, args)) = description_of(&layout).zip(self.resolve(args)) else {
            return Ok(true);
        };
        self.user = user.and_then(|user| UserTable::caller_of(user, setup.info.name.tenant()));
        let Request { bytes, key, range, .. } = self.typed_request(group, description, method, &args)?;
        let caller = self.user.take().or_else(|| self.caller.clone());
        let replica = &self.groups.group(group).ranges()[range];
        let tried = replica.try_command(&setup, &bytes, &key.unwrap_or_default(), caller.as_ref());
        let call = tried.map_err(|fault| ReplicaFault::Host { operation: "trying a command", fault })?;
        Ok(call.is_some_and(|call| matches!(call.outcome, Outcome::Rejection(_))))
    }

    fn typed_request(
        &mut self,
        group: usize,
        description: &Description,
        method: &str,
        args: &Value,
    ) -> Result<Request<'static>, ReplicaFault> {
        let bytes = Bytes::from(format!(r#"{{"method":{},"args":{args}}}"#, json!(method)));
        let key = routing_key(description, &bytes).filter(|key| !key.is_empty()).map(Bytes::from);
        let is_query = description.method(method).is_some_and(|method| method.kind == MethodKind::Query);
        Ok(Request { is_query, ..self.route(group, bytes, key)? })
    }

    fn route(
        &mut self,
        group: usize,
        bytes: Bytes,
        mut key: Option<Bytes>,
    ) -> Result<Request<'static>, ReplicaFault> {
        if key.is_none() && self.groups.setup(group).partitioning.is_some() {
            let layout = self.layout(group)?;
            let declared = description_of(&layout).and_then(|description| routing_key(description, &bytes));
            key = Some(declared.unwrap_or_default().into());
        }
        // As a node does.
        if let Some(user) =
            self.step_caller().filter(|caller| caller.is_user() && key.as_deref() == Some(CALLER_KEY))
        {
            key = Some(user.name().to_owned().into());
        }
        let range = self.groups.group(group).owner(key.as_deref().unwrap_or_default());
        Ok(Request { bytes, key, range, is_query: false, source: None })
    }

    fn send(&mut self, group: usize, requests: &[Request<'_>]) -> Result<Vec<Call>, ReplicaFault> {
        let mut all = Vec::new();
        for batch in requests.chunk_by(|a, b| a.range == b.range && !a.is_query && !b.is_query) {
            let first = &batch[0];
            let calls = if first.is_query {
                vec![self.query(group, &first.bytes, first.key.as_ref())?]
            } else {
                let caller = self.step_caller();
                let commands = batch.iter().map(|Request { bytes, key, .. }| {
                    Command::new(bytes.clone())
                        .with_caller(caller.clone())
                        .with_route(key.clone().map(Route::to))
                });
                let calls =
                    self.groups.group(group).ranges()[first.range].apply_commands(commands.collect())?;
                self.output.add(&calls);
                calls
            };
            for (request, call) in batch.iter().zip(&calls) {
                self.record(group, request, call);
            }
            all.extend(calls);
        }
        Ok(all)
    }

    fn record(&mut self, group: usize, request: &Request<'_>, call: &Call) {
        if (request.source.is_some() || !self.script.invariants.is_empty())
            && let Outcome::Reply(reply) = &call.outcome
            && let mut record @ Value::Object(_) = parse(&request.bytes)
        {
            record["result"] = parse(reply);
            record["time_ms"] = self.groups.time_ms().into();
            if let Some(user) = self.step_caller().filter(Caller::is_user) {
                record["user"] = user.name().splitn(3, ':').last().into();
            }
            let name = request.source.and_then(|source| source.name.clone());
            self.calls.push(SuccessfulCall { group, record, name });
        }
    }

    /// Replaces the placeholders in a call's arguments.
    pub(crate) fn resolve(&self, value: &Value) -> Option<Value> {
        if let Some(reference) = value[RESULT_KEY].as_str() {
            let (name, pointer) = reference.split_at(reference.find('/').unwrap_or(reference.len()));
            let call = self.calls.iter().rfind(|call| call.name.as_deref() == Some(name))?;
            return call.record["result"].pointer(pointer).cloned();
        }
        match value {
            Value::Object(fields) if fields.contains_key(NULL_KEY) => Some(Value::Null),
            Value::Object(fields) => {
                fields.iter().map(|(name, field)| Some((name.clone(), self.resolve(field)?))).collect()
            }
            Value::Array(items) => items.iter().map(|item| self.resolve(item)).collect(),
            _ => Some(value.clone()),
        }
    }
}
