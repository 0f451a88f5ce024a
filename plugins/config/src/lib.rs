//! Stores configurations, with compare-and-set and history.
//!
//! A command is one line of JSON, followed by the raw content. The README lists the commands.

mod clients;
mod commands;
mod configs;
mod grays;
mod history;
mod history_budget;
mod keys;
mod limits;
mod listeners;
mod namespaces;
mod pushes;
mod query;
mod record;
mod search;
#[cfg(test)]
mod tests;

use configs::Configs;
use nacos_rules::access::{Access, Forbidden};
use nacos_rules::config::{Command, Query};
use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreTimers, StoreView};

/// The state machine of the `config` plugin. All its state is in the key-value store, laid out as the `keys`
/// module describes.
#[derive(Debug, Default)]
pub struct Config;

/// Splits `bytes` into its first line and the remainder.
fn split_first_line(bytes: &[u8]) -> (&[u8], &[u8]) {
    match bytes.iter().position(|byte| *byte == b'\n') {
        Some(end) => (&bytes[..end], &bytes[end + 1..]),
        None => (bytes, &[]),
    }
}

/// Returns the caller's permissions, if they pass `check`.
fn authorize(host: &Host, check: impl FnOnce(&Access) -> Result<(), Forbidden>) -> Result<Access, Rejection> {
    let Some(caller) = host.caller() else { return Ok(Access::Unlimited) };
    let grants = host.claims().and_then(|claims| record::parse(claims.as_bytes()));
    Access::of(&caller.role, &caller.name, grants)
        .and_then(|access| check(&access).map(|()| access))
        .map_err(|forbidden| record::json_line(&forbidden).into())
}

impl StoreMachine for Config {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let (line, content) = split_first_line(command);
        let command: Command = serde_json::from_slice(line)
            .map_err(|error| format!("the first line is not a JSON command: {error}"))?;
        authorize(context, |access| access.check_config_command(&command))?;
        let mut configs = Configs::new(context, store);
        let answer = configs.apply(command, content);
        configs.finish();
        Ok(record::json_line(&answer).into())
    }

    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        let query: Query = serde_json::from_slice(request).map_err(|error| error.to_string())?;
        let access = authorize(host, |access| access.check_config_query(&query))?;
        Ok(query::answer(store, &access, query).into())
    }
}

impl StoreTimers for Config {
    /// Expires gateway leases or history entries, depending on the timer.
    fn fired(&self, context: &Context, store: &mut Store, id: u64) -> Result<(), Rejection> {
        let mut configs = Configs::new(context, store);
        if id == listeners::LEASE_TIMER {
            configs.expire_listeners();
        } else {
            configs.expire_history();
        }
        configs.finish();
        Ok(())
    }
}

quorate_guest::export_store_machine!(Config, timers, user);

// Declarations for the host. The linker would drop an empty section.
#[cfg(target_arch = "wasm32")]
#[expect(unsafe_code, reason = "a custom section of WebAssembly is never executed or mapped")]
#[unsafe(link_section = "quorate:namespaces")]
#[used]
static NAMESPACES: [u8; 1] = [1];
