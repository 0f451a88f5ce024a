//! Implements `quorate node label`.

use crate::{arguments::ServerArguments, report::placement::NodeLabels, shared::connection};
use clap::Args;
use quorate_client::{ClientConfig, SetNodeLabelsRequest};
use quorate_command::{
    failure::Failure,
    output::{Output, Report, table, table_text},
};
use quorate_types::{Label, LabelKey};
use serde::Serialize;
use std::collections::HashMap;

/// The arguments of `quorate node label`.
#[derive(Args, Debug)]
#[command(after_help = "\
These labels survive restarts, and override those with the same keys in the node's configuration.

Examples:
  quorate node label 4 zone=b rack=7
  quorate node label 4 --remove rack")]
pub(crate) struct NodeLabelArguments {
    /// The node ID.
    #[arg(value_name = "NODE")]
    node: u64,
    /// The labels to add or replace.
    #[arg(value_name = "KEY=VALUE", value_delimiter = ',')]
    labels: Vec<Label>,
    /// Remove a label that this command set. A configured label with that key takes effect again.
    #[arg(long, value_name = "KEY", value_delimiter = ',')]
    remove: Vec<LabelKey>,
    #[command(flatten)]
    server: ServerArguments,
}

pub(crate) async fn run(arguments: &NodeLabelArguments, output: Output) -> Result<(), Failure> {
    let mut set = HashMap::new();
    for Label { key, value } in &arguments.labels {
        if set.insert(key.to_string(), value.to_string()).is_some() {
            return Err(Failure::usage(format!("the label {key} is given twice"))
                .remedy("give one value for each key"));
        }
    }
    let client = connection::client(&arguments.server, ClientConfig::default())?;
    let (node, remove) = (arguments.node, arguments.remove.iter().map(ToString::to_string).collect());
    let response = client.set_node_labels(SetNodeLabelsRequest { node, set, remove }).await?;
    output.print(&LabelReport {
        node,
        labels: response.labels.into(),
        configured: response.configured.into(),
    })
}

/// The output of `quorate node label`.
#[derive(Debug, Serialize)]
struct LabelReport {
    node: u64,
    labels: NodeLabels,
    configured: NodeLabels,
}

impl Report for LabelReport {
    fn human(&self) -> String {
        let node = self.node;
        if self.labels.0.is_empty() {
            return format!("node {node} has no labels; set one with `quorate node label {node} zone=ZONE`");
        }
        let mut table = table(&["NODE", "LABEL", "SOURCE"]);
        for (key, value) in &self.labels.0 {
            let source = match self.configured.0.get(key) {
                Some(configured) if configured == value => "configuration".to_owned(),
                Some(configured) => format!("command, overriding the configured {key}={configured}"),
                None => "command".to_owned(),
            };
            table.add_row([node.to_string(), format!("{key}={value}"), source]);
        }
        table_text(&table)
    }
}
