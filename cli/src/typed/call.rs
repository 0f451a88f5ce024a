//! Implements `quorate call`, which invokes a method of a typed plugin.

use crate::{
    arguments::ServerArguments,
    data::{
        query::{self, ConsistencyArgument},
        submit,
    },
    report::{Answer, AnswerKind},
    shared::connection,
};
use bytes::Bytes;
use clap::Args;
use quorate_client::ClientConfig;
use quorate_command::{
    exit::Exit,
    failure::Failure,
    lines::{self, LINE_BYTES_MAX},
    output::{self, Output, Report},
};
use quorate_deploy::describe;
use quorate_schema::{MethodKind, json, naming::printable, request};
use quorate_types::{GroupName, IdempotencyKey};
use serde_json::Value;
use std::{path::Path, time::Duration};

const HELP: &str = "\
Examples:
  quorate call shop/seats
  quorate call shop/seats hold seat=A1
  quorate call shop/seats list --live
  quorate call shop/orders place customer.name=Ada 'items=[\"tea\"]' --idempotency-key order-17
  quorate call shop/orders place --args @order.json

A command is applied exactly once, even across a leader failure. The exit codes are those of `quorate submit`.";

/// `quorate call`
#[derive(Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct CallArguments {
    /// The group: tenant/name.
    #[arg(value_name = "GROUP")]
    group: GroupName,
    /// The command or query. Omit it to list the methods, events and rejection codes.
    #[arg(value_name = "METHOD")]
    method: Option<String>,
    /// The arguments, each converted to the type of its field. Use a dotted name for a nested field, and JSON for a
    /// list or record.
    #[arg(value_name = "NAME=VALUE")]
    pairs: Vec<String>,
    /// All arguments as one JSON object; @FILE reads a file, and - reads standard input.
    #[arg(long, value_name = "JSON", requires = "method", conflicts_with = "pairs")]
    args: Option<String>,
    /// For a command: apply it once for this key, such as order-17. A repeat prints the first outcome.
    #[arg(long, value_name = "KEY", requires = "method", conflicts_with = "consistency")]
    idempotency_key: Option<IdempotencyKey>,
    /// The routing key, for a sharded group whose plugin declares none. Otherwise it comes from the arguments.
    #[arg(long, value_name = "KEY", requires = "method")]
    key: Option<String>,
    /// For a query: the read consistency level. [default: linearizable]
    #[arg(long, value_enum)]
    consistency: Option<ConsistencyArgument>,
    /// With --consistency bounded: the maximum age of the state, such as 500ms.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    #[arg(required_if_eq("consistency", "bounded"))]
    max_staleness: Option<Duration>,
    /// For a query: keep running, and print the answer again whenever it changes.
    #[arg(long, requires = "method", conflicts_with_all = ["consistency", "max_staleness"])]
    live: bool,
    #[command(flatten)]
    server: ServerArguments,
}

pub(crate) async fn run(arguments: &CallArguments, output: Output) -> Result<Exit, Failure> {
    let consistency = query::consistency(arguments.consistency.unwrap_or_default(), arguments.max_staleness)
        .map_err(|failure| failure.exit(Exit::Usage))?;
    let object = arguments.args.as_deref().map(read_object).transpose()?;
    let client = connection::client(&arguments.server, ClientConfig::default())?;
    let group = arguments.group.to_string();
    // The query's own consistency level applies, so that a local read needs no quorum.
    let description_json = describe::query(&client, &group, consistency).await?;
    let description = describe::parse(&group, &description_json)?;
    let Some(name) = &arguments.method else {
        let text = if output.is_json() {
            json::compact(&description_json).map_err(|error| describe::invalid(&group, error.to_string()))?
        } else {
            description.listing()
        };
        return output::write(&[text.as_bytes(), b"\n"]).map(|()| Exit::Success);
    };
    let method = request::find_method(&description, name).map_err(|problem| {
        Failure::usage(problem).remedy(format!("list the methods with `quorate call {group}`"))
    })?;
    let request = match &object {
        Some(object) => request::from_json(method, object),
        None => request::from_pairs(&description, method, &arguments.pairs),
    };
    let text = request.map_err(|problem| {
        Failure::usage(problem).cause(format!("the signature is {}", description.signature(method))).remedy(
            "pass NAME=VALUE for each argument, or one JSON object with --args; quote JSON for the shell",
        )
    })?;
    let request = Bytes::from(text.clone());
    let inapplicable = |option: &str| {
        Failure::usage(format!("{option} does not apply to the {} {name}", method.kind))
            .remedy("omit the option")
    };
    let key = match (request::routing_key(&description, &request), &arguments.key) {
        (Some(_), Some(_)) => return Err(inapplicable("--key").cause("the plugin declares its routing keys")),
        (derived, explicit) => derived.or_else(|| explicit.clone().map(Into::into)),
    };
    let handle = key.clone().map_or_else(|| client.group(&group), |key| client.group(&group).for_key(key));
    let answer = match (method.kind, &arguments.idempotency_key) {
        (MethodKind::Query, Some(_)) => return Err(inapplicable("--idempotency-key")),
        (MethodKind::Query, None) if arguments.live => {
            return query::print_live(&handle, request, output, |answer| print(answer, output)).await;
        }
        (MethodKind::Query, None) => Answer::from_query(handle.query(request, consistency).await?),
        _ if arguments.live => return Err(inapplicable("--live")),
        _ if arguments.consistency.is_some() => return Err(inapplicable("--consistency")),
        (_, Some(key)) => {
            Answer::from_command(quorate_client::typed::submit_with_key(&handle, key.as_str(), &text).await?)
        }
        (_, None) if key.is_some() => {
            let submitted = handle.submit(request).await?;
            client.close().await;
            Answer::from_command(submitted)
        }
        (_, None) => Answer::from_command(submit::submit_once(&client, &group, request).await?),
    };
    print(&answer, output).map_err(|failure| {
        if method.kind == MethodKind::Query { failure } else { answer.unprinted(failure) }
    })?;
    Ok(answer.exit())
}

fn print(answer: &Answer, output: Output) -> Result<(), Failure> {
    match if output.is_json() { embedded_json(answer) } else { Some(readable_answer(answer)) } {
        Some(text) => output::write(&[text.as_bytes(), b"\n"]),
        None => output.print(answer),
    }
}

fn read_object(argument: &str) -> Result<String, Failure> {
    match argument.strip_prefix('@').or((argument == "-").then_some(argument)) {
        Some(file) => lines::read_text(Path::new(file), LINE_BYTES_MAX),
        None => Ok(argument.to_owned()),
    }
}

/// Returns the same JSON output as `submit`, but with the plugin's reply or rejection embedded as a value
/// instead of a string. Returns `None` if the payload is absent or not JSON.
fn embedded_json(answer: &Answer) -> Option<String> {
    let (key, payload) = match &answer.kind {
        AnswerKind::Reply { reply } => ("reply", reply),
        AnswerKind::Rejection { rejection } => ("rejection", rejection),
        _ => return None,
    };
    let mut envelope = serde_json::to_value(answer).ok()?;
    envelope.as_object_mut()?.remove(key);
    Some(format!(
        "{},\"{key}\":{}}}",
        envelope.to_string().strip_suffix('}')?,
        json::compact(&payload.0).ok()?
    ))
}

fn readable_answer(answer: &Answer) -> String {
    let text = match &answer.kind {
        AnswerKind::Reply { reply } => json::compact(&reply.0).ok().map(|reply| json::indent(&reply)),
        AnswerKind::Rejection { rejection } => readable_rejection(&rejection.0),
        _ => None,
    };
    text.unwrap_or_else(|| answer.human()).lines().map(printable).collect::<Vec<_>>().join("\n")
}

fn readable_rejection(json: &[u8]) -> Option<String> {
    let rejection: Value = serde_json::from_slice(json).ok()?;
    let mut text = format!("rejected ({})", rejection["code"].as_str()?);
    if let Some(message) = rejection["message"].as_str().filter(|message| !message.is_empty()) {
        text.push_str(&format!(": {message}"));
    }
    if !rejection["data"].is_null() {
        text.push_str(&format!("\n  data: {}", rejection["data"]));
    }
    Some(text)
}
