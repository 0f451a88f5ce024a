//! Implements `quorate group outbox`.

use super::GroupNameArguments;
use crate::cli::{
    failure::Failure,
    output::Output,
    report::outbox::{MessagesDropped, OutboxHeld, OutboxSummary},
    server,
};
use clap::Args;
use quorate_client::{ClientConfig, DropMessagesRequest};

#[derive(Args, Debug)]
pub(crate) struct OutboxArguments {
    /// Stop delivering the group's messages. Those in flight may still run.
    #[arg(long, conflicts_with_all = ["release", "drop", "accept_loss"])]
    hold: bool,
    /// Resume delivering the group's messages.
    #[arg(long, conflicts_with_all = ["drop", "accept_loss"])]
    release: bool,
    /// Give up on the pending messages to this destination, written as the outbox lists it. Their outcome is `unknown`.
    #[arg(long, value_name = "DESTINATION", requires = "accept_loss")]
    drop: Option<String>,
    /// Confirm that the dropped messages may never run.
    #[arg(long, requires = "drop")]
    accept_loss: bool,
    #[command(flatten)]
    group: GroupNameArguments,
}

pub(super) async fn run(arguments: OutboxArguments, output: Output) -> Result<(), Failure> {
    let OutboxArguments { hold, release, drop, accept_loss, group } = arguments;
    let (client, name) = (server::client(&group.server, ClientConfig::default())?, group.name.to_string());
    if let Some(destination) = drop {
        let request =
            DropMessagesRequest { name: name.clone(), destination: destination.clone(), accept_loss };
        client.drop_messages(request).await?;
        output.print(&MessagesDropped { name, destination })
    } else if hold {
        client.hold_outbox(&name).await?;
        output.print(&OutboxHeld { name, held: true })
    } else if release {
        client.release_outbox(&name).await?;
        output.print(&OutboxHeld { name, held: false })
    } else {
        let outbox = client.outbox(&name).await?;
        output.print(&OutboxSummary::new(name, outbox))
    }
}
