//! Runs the commands with which an operator imports rows, or retries or cancels a failing call.

use crate::{
    Plugin,
    decode::ValidationError,
    definition::Answer,
    import,
    layout::CallId,
    raw, scheduler,
    wire::{self, Request},
};
use serde_json::Map;

const RETRY: &str = "$retry";
const CANCEL: &str = "$cancel";
const IMPORT: &str = "$import";

/// Handles a command that the plugin does not declare. `$retry` and `$cancel` reply whether the call was failing.
pub(crate) fn run<P: Plugin>(context: &raw::Context, store: &mut raw::Store, request: &Request) -> Answer {
    let (method, args) = (request.method.as_str(), &request.args);
    if ![RETRY, CANCEL, IMPORT].contains(&method) {
        return Err(request.unknown_method("command"));
    }
    authorize::<P>(context, method).map_err(|message| wire::rejection("FORBIDDEN", &message, None))?;
    if method == IMPORT {
        return import::run::<P>(context, store, args);
    }
    let (Some(key), Some(id), Some(2)) =
        (args["key"].as_str(), args["id"].as_str(), args.as_object().map(Map::len))
    else {
        return Err(ValidationError::new("expected the strings `key` and `id`").into());
    };
    let id = CallId { position: store.position_of(key.as_bytes()).into_owned(), id: id.to_owned() };
    wire::reply(match method {
        RETRY => scheduler::retry_failing(context, store, &id),
        _ => scheduler::cancel_failing(store, &id),
    })
}

/// Does not make a plugin import `caller`, which changes who may repeat a command.
fn authorize<P: Plugin>(host: &raw::Host, method: &str) -> Result<(), String> {
    if !P::CHECKS_ROLES {
        return Err(
            "the plugin cannot check roles; upgrade to a version with `#[plugin(operators)]`".to_owned()
        );
    }
    if host.caller().is_some_and(|caller| !["publish", "admin"].contains(&caller.role.as_str())) {
        return Err(format!("{method} needs the publish role"));
    }
    Ok(())
}
