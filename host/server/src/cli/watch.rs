//! `quorate watch`

use super::{
    arguments::ServerArguments,
    failure::Failure,
    output::{Output, count, note, reader_gone},
    report::EventReport,
    server,
};
use clap::Args;
use quorate_client::{ClientConfig, Watched};
use quorate_proto::reason;
use quorate_types::GroupName;
use std::{future::pending, pin::pin, time::Duration};
use tokio::time::sleep;

/// `quorate watch`
#[derive(Args, Debug)]
pub(crate) struct WatchArguments {
    /// The group: tenant/name.
    #[arg(value_name = "GROUP")]
    pub(crate) group: GroupName,
    /// Show only events with this topic; may be repeated.
    #[arg(long = "topic", value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
    /// Exit after this many events.
    #[arg(long, value_name = "COUNT")]
    pub(crate) count: Option<u64>,
    /// Exit after this time, such as 30s. Fails if fewer than --count events have arrived by then.
    /// --timeout limits only the time to start the watch. [default: watch indefinitely]
    #[arg(long = "for", value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(crate) duration: Option<Duration>,
    #[command(flatten)]
    pub(crate) server: ServerArguments,
}

pub(super) async fn run(arguments: WatchArguments, output: Output) -> Result<(), Failure> {
    let client = server::client(&arguments.server, ClientConfig::default())?;
    let group = arguments.group.to_string();
    let mut watch = client.watch(&group, arguments.topics).await?;
    if !output.is_json() {
        note(&format!("watching {group}; press Ctrl-C to stop"));
    }
    let duration = arguments.duration;
    let mut over = pin!(async move {
        match duration {
            Some(duration) => sleep(duration).await,
            None => pending().await,
        }
    });
    let mut left = arguments.count;
    let mut gone = pin!(reader_gone());
    while left != Some(0) {
        let watched = tokio::select! {
            watched = watch.next() => watched,
            () = &mut gone => break,
            () = &mut over => return left.map_or(Ok(()), |left| Err(missing(left))),
        };
        let Some(watched) = watched else { break };
        let watched = watched.map_err(|error| {
            Failure::from(error)
                .cure("restart the watch, and query the state too, because events in between are missed")
        })?;
        if let (Watched::Event(_), Some(left)) = (&watched, &mut left) {
            *left -= 1;
        }
        output.print(&EventReport::from(watched))?;
    }
    Ok(())
}

/// The time is over, and so many events have not come.
fn missing(events: u64) -> Failure {
    let events = count(events, "event has", "events have");
    Failure::new(reason::DEADLINE_EXCEEDED, format!("{events} not arrived within the --for duration"))
        .cure("increase --for, or check that the group's plugin emits events with these topics")
}
