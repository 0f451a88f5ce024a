//! Passes the state of all groups to the queries that check invariants.

use super::{Scenario, StepError, ViolationKind, describe_failure, description_of, parse};
use crate::script::{Input, Invariant, When};
use bytes::Bytes;
use quorate_replica::ports::Outcome;
use quorate_schema::{Description, MethodKind, Shape, Type, request::find_method};
use serde_json::{Value, json};

impl Scenario<'_> {
    /// Checks the invariants that must hold at this kind of moment.
    pub(super) fn check_invariants(&mut self, moment: When) -> Result<(), StepError> {
        self.collect_events();
        let script = self.script;
        for invariant in
            script.invariants.iter().filter(|invariant| [When::Always, moment].contains(&invariant.when))
        {
            let request = self.invariant_request(invariant)?;
            let call = self.query(invariant.group, &request, None)?;
            let reason = match &call.outcome {
                Outcome::Reply(reply) if reply != "false" => continue,
                Outcome::Reply(_) => "it returned false".to_owned(),
                _ => describe_failure(&call),
            };
            let method = &invariant.method;
            return Err(
                ViolationKind::Invariant.error(method, format!("invariant {method} failed: {reason}"))
            );
        }
        Ok(())
    }

    /// Builds an invariant's query. Fails if it names anything that the plugins lack, because it could then pass
    /// without checking anything.
    pub(crate) fn invariant_request(&mut self, invariant: &Invariant) -> Result<Bytes, StepError> {
        let name = &invariant.method;
        let invalid = |reason: String| ViolationKind::Step.error(name, format!("invariant {name}: {reason}"));
        let layout = self.layout(invariant.group)?;
        let description = description_of(&layout).ok_or_else(|| invalid("its plugin is not typed".into()))?;
        let method = find_method(description, name).map_err(invalid)?;
        if method.kind != MethodKind::Query {
            return Err(invalid("it must be a query".into()));
        }
        let fields = description.record(&method.args).map_or(&[][..], |record| &record.fields);
        if let Some(unknown) =
            invariant.args.keys().find(|name| fields.iter().all(|field| field.name != **name))
        {
            return Err(invalid(format!("the query has no argument {unknown:?}")));
        }
        let mut args = json!({});
        for field in fields {
            if let Some(input) = invariant.args.get(&field.name) {
                args[&field.name] = self.read(input, &invalid)?.into();
            } else if !field.optional && field.default.is_none() {
                return Err(invalid(format!("`args` lacks {:?}", field.name)));
            }
        }
        project(description, &method.args, &mut args);
        Ok(format!(r#"{{"method":"{name}","args":{args}}}"#).into())
    }

    fn read(
        &mut self,
        input: &Input<(usize, String)>,
        invalid: &dyn Fn(String) -> StepError,
    ) -> Result<Vec<Value>, StepError> {
        Ok(match input {
            Input::Table((group, table)) => {
                let mut rows = Vec::new();
                for range in 0..self.groups.group(*group).ranges().len() {
                    rows.extend(self.rows(*group, range, table)?);
                }
                rows
            }
            Input::Calls((group, method)) => {
                find_method(description_of(&self.layout(*group)?).unwrap_or(&Description::default()), method)
                    .map_err(invalid)?;
                let calls =
                    self.calls.iter().filter(|call| call.group == *group && call.record["method"] == *method);
                calls.map(|call| call.record.clone()).collect()
            }
            Input::Events((group, topic)) => {
                let has_event =
                    |description: &Description| description.events.iter().any(|event| event.name == *topic);
                if !description_of(&self.layout(*group)?).is_some_and(has_event) {
                    return Err(invalid(format!("{} declares no event {topic:?}", self.name(*group))));
                }
                let events =
                    self.events.iter().filter(|(source, event)| source == group && *event.topic == **topic);
                events.map(|(_, event)| parse(&event.payload)).collect()
            }
            Input::Endpoint(name) if self.script.endpoints.contains_key(name) => {
                self.requests.get(name).cloned().unwrap_or_default()
            }
            Input::Endpoint(name) => return Err(invalid(format!("there is no table [endpoints.{name}]"))),
        })
    }
}

/// Removes the fields that `ty` does not declare, which a typed plugin would reject.
fn project(description: &Description, ty: &Type, value: &mut Value) {
    match (&ty.shape, value) {
        (Shape::Record(id), Value::Object(fields)) => fields.retain(|name, value| {
            description[*id].field(name).inspect(|field| project(description, &field.ty, value)).is_some()
        }),
        (Shape::Map(inner), Value::Object(fields)) => {
            fields.values_mut().for_each(|value| project(description, inner, value));
        }
        (Shape::List(inner), Value::Array(items)) => {
            items.iter_mut().for_each(|item| project(description, inner, item));
        }
        (Shape::Tuple(types), Value::Array(items)) => {
            types.iter().zip(items).for_each(|(ty, item)| project(description, ty, item));
        }
        (Shape::Nullable(inner), value) => project(description, inner, value),
        _ => {}
    }
}
