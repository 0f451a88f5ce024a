//! A registry of services and their instances, for service discovery.
//!
//! A command consists of JSON operations, one per line; the README lists them.

mod budget;
mod heartbeats;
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

/// The service registry's state machine. All its state is in the store, laid out as `keys` describes.
#[derive(Debug, Default)]
pub struct Naming;

/// Parses a command into its operations, one per nonblank line.
fn operations(command: &[u8]) -> Result<Vec<Operation>, String> {
    let lines = command.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    let operations: Vec<Operation> = (1..)
        .zip(lines)
        .map(|(number, line)| {
            serde_json::from_slice(line).map_err(|error| format!("operation {number}: {error}"))
        })
        .collect::<Result<_, _>>()?;
    if operations.is_empty() {
        return Err("a command needs one operation per line, such as {\"register\":{...}}".to_owned());
    }
    Ok(operations)
}

impl StoreMachine for Naming {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let operations = operations(command)?;
        let mut registry = Registry::new(context, store);
        let mut answers = Vec::with_capacity(operations.len());
        for operation in operations {
            answers.push(record::to_json(&registry.apply(operation)));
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
    /// Processes due expirations, and resumes cleanup that an earlier call left unfinished when its work
    /// budget ran out.
    fn fired(&self, context: &Context, store: &mut Store, _id: u64) -> Result<(), Rejection> {
        let mut registry = Registry::new(context, store);
        registry.on_timer_fired();
        registry.expire_due();
        registry.finish();
        Ok(())
    }
}

quorate_guest::export_store_machine!(Naming, timers);
