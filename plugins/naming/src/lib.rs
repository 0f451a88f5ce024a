//! Services and their instances, for service discovery.
//!
//! Commands are lines of JSON, one operation a line; the README lists them.

mod beats;
mod budget;
mod inspection;
mod instances;
mod keys;
mod leases;
mod operations;
mod query;
mod record;
mod registry;
mod services;
#[cfg(test)]
mod tests;

use nacos_rules::naming::{Operation, Query};
use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreTimers, StoreView};
use registry::Registry;

/// The machine. Its state is in the store: see `keys`.
#[derive(Debug, Default)]
pub struct Naming;

/// What lines of a command are.
fn operations(command: &[u8]) -> Result<Vec<Operation>, String> {
    let lines = command.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    let operations: Vec<Operation> = (1..)
        .zip(lines)
        .map(|(number, line)| {
            serde_json::from_slice(line).map_err(|error| format!("operation {number}: {error}"))
        })
        .collect::<Result<_, _>>()?;
    if operations.is_empty() {
        return Err("a command has an operation a line, such as {\"register\":{...}}".to_owned());
    }
    Ok(operations)
}

impl StoreMachine for Naming {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let operations = operations(command)?;
        let mut registry = Registry::new(context, store);
        let mut answers = Vec::with_capacity(operations.len());
        for operation in operations {
            answers.push(record::line(&registry.apply(operation)));
        }
        registry.finish();
        Ok(answers.join("\n").into())
    }

    fn query(&self, _host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        let query: Query = serde_json::from_slice(request).map_err(|error| error.to_string())?;
        Ok(query::answer(store, query).into())
    }
}

impl StoreTimers for Naming {
    /// Something ends, or there was too much of it for one call.
    fn fired(&self, context: &Context, store: &mut Store, _id: u64) -> Result<(), Rejection> {
        let mut registry = Registry::new(context, store);
        registry.woke();
        registry.end_what_is_due();
        registry.finish();
        Ok(())
    }
}

quorate_guest::export_store_machine!(Naming, timers);
