//! Calls the three implementations of the counters: the Rust plugin, the TypeScript plugin and Restate's service.

use super::{RECEIVER, SENDER, Workload, completions::Completions};
use crate::load::{Pool, Protocol, direct::path, group};
use anyhow::{Context, Result, bail};
use bytes::Bytes;
use hyper::{Request, Uri};
use quorate_client::{Client, ClientConfig, Consistency, Outcome};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};

/// The prefixes of Restate's object keys, by group.
const OBJECT_PREFIXES: [&str; 2] = ["from", "to"];

pub(super) enum Target {
    Raw {
        client: Client,
        sender: String,
    },
    /// A group's number is also the index of its leader in `nodes`.
    Typed {
        nodes: Vec<Pool>,
        commands: Uri,
    },
    Restate {
        nodes: Vec<Pool>,
    },
}

impl Target {
    /// Also returns the source of notifications, unless a reply already means that the operation is complete.
    /// For Restate, the last address is that source.
    pub(super) async fn connect(
        protocol: Protocol,
        addresses: &[&str],
        workload: Workload,
    ) -> Result<(Self, Option<Completions>)> {
        let pools = |addresses: &[&str]| addresses.iter().copied().map(Pool::new).collect();
        let mut completions = None::<Completions>;
        if protocol == Protocol::Restate {
            let (service, nodes) = addresses.split_last().context("the service's address is missing")?;
            if workload == Workload::Transfer {
                completions.insert(Completions::default()).subscribe(service).await?;
            }
            return Ok((Self::Restate { nodes: pools(nodes) }, completions));
        }
        let client = Client::lazy(addresses, ClientConfig::default())?;
        separate_leaders(&client).await?;
        if workload != Workload::Command {
            let watched = if workload == Workload::Transfer { RECEIVER } else { SENDER };
            completions.insert(Completions::default()).watch(addresses[watched], &group(watched)).await?;
        }
        let target = match protocol {
            Protocol::Quorate => Self::Raw { client, sender: group(SENDER) },
            Protocol::Typed => Self::Typed { nodes: pools(addresses), commands: path(SENDER, "commands")? },
            _ => bail!("the protocol {protocol:?} has no transfers"),
        };
        Ok((target, completions))
    }

    /// Calls a method of the sender's counter `name`, and returns its reply. Only a transfer has an ID.
    pub(super) async fn submit(
        &self,
        caller: usize,
        method: &str,
        name: usize,
        id: Option<u64>,
    ) -> Result<Bytes> {
        let args = || match id {
            Some(id) => format!(r#"{{"name":"{name}","id":{id}}}"#),
            None => format!(r#"{{"name":"{name}"}}"#),
        };
        match self {
            Self::Raw { client, sender } => {
                let command =
                    id.map_or_else(|| format!("{method} {name}"), |id| format!("{method} {name} {id}"));
                reply(client.submit(sender, command).await?.outcome)
            }
            Self::Typed { nodes, commands } => {
                let body = format!(r#"{{"method":"{method}","args":{}}}"#, args());
                nodes[SENDER].send_json(Request::post(commands), body).await
            }
            Self::Restate { nodes } => {
                let request = Request::post(format!("/account/{}-{name}/{method}", OBJECT_PREFIXES[SENDER]));
                nodes[caller % nodes.len()].send_json(request, args()).await
            }
        }
    }

    /// Reads a counter of the group with this number.
    pub(super) async fn total(&self, number: usize, name: usize) -> Result<i64> {
        let total = match self {
            Self::Raw { client, .. } => reply(
                client.query(&group(number), name.to_string(), Consistency::Linearizable).await?.outcome,
            )?,
            Self::Typed { nodes, .. } => {
                let body = format!(r#"{{"method":"get","args":{{"name":"{name}"}}}}"#);
                nodes[number].send_json(Request::post(path(number, "queries")?), body).await?
            }
            Self::Restate { nodes } => {
                let request = Request::post(format!("/account/{}-{name}/get", OBJECT_PREFIXES[number]));
                nodes[name % nodes.len()].send_json(request, "{}".to_owned()).await?
            }
        };
        serde_json::from_slice(&total).with_context(|| format!("{total:?} is not a total"))
    }
}

/// Makes node 1 lead the sender and node 2 the receiver, so that every message crosses the network.
async fn separate_leaders(client: &Client) -> Result<()> {
    for (node, name) in (1..).zip([SENDER, RECEIVER].map(group)) {
        let transfer = async || client.transfer_group(&name, Some(node)).await.map_err(|error| error.message);
        wait::until(&format!("node {node} leads {name}"), WAIT_TIMEOUT, transfer).await?;
    }
    Ok(())
}

fn reply(outcome: Outcome) -> Result<Bytes> {
    match outcome {
        Outcome::Reply(reply) => Ok(reply),
        other => bail!("expected a reply, found {other:?}"),
    }
}
