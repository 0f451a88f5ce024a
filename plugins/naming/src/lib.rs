//! A registry of services and their instances, for service discovery.
//!
//! A command consists of JSON operations, one per line; the README lists them.

mod budget;
mod conflicts;
mod heartbeats;
mod index;
mod inspection;
mod instances;
mod keys;
mod labels;
mod leases;
mod limits;
mod operations;
mod query;
mod record;
mod registry;
mod services;
#[cfg(test)]
mod tests;

use nacos_rules::access::{Access, Forbidden};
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

/// Returns the caller's permissions, if they pass `check`.
fn authorize(host: &Host, check: impl FnOnce(&Access) -> Result<(), Forbidden>) -> Result<Access, Rejection> {
    let Some(caller) = host.caller() else { return Ok(Access::Unlimited) };
    let grants = host.claims().and_then(|claims| record::parse(claims.as_bytes()));
    Access::of(&caller.role, &caller.name, grants)
        .and_then(|access| check(&access).map(|()| access))
        .map_err(|forbidden| record::to_json(&forbidden).into())
}

impl StoreMachine for Naming {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let operations = operations(command)?;
        authorize(context, |access| {
            operations.iter().try_for_each(|operation| access.check_naming_operation(operation))
        })?;
        let mut registry = Registry::new(context, store);
        let mut answers = Vec::with_capacity(operations.len());
        for operation in operations {
            answers.push(record::to_json(&registry.apply(operation)));
        }
        registry.finish();
        Ok(answers.join("\n").into())
    }

    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        let query: Query = serde_json::from_slice(request).map_err(|error| error.to_string())?;
        let access = authorize(host, |access| access.check_naming_query(&query))?;
        Ok(query::answer(store, &access, query).into())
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

quorate_guest::export_store_machine!(Naming, timers, user);

// Declarations for the host. The linker would drop an empty section.
#[cfg(target_arch = "wasm32")]
#[expect(unsafe_code, reason = "a custom section of WebAssembly is never executed or mapped")]
#[unsafe(link_section = "quorate:namespaces")]
#[used]
static NAMESPACES: [u8; 1] = [1];
#[cfg(target_arch = "wasm32")]
#[expect(unsafe_code, reason = "a custom section of WebAssembly is never executed or mapped")]
#[unsafe(link_section = "quorate:leases")]
#[used]
static LEASES: [u8; 1] = [1];
