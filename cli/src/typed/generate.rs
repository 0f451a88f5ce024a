//! Implements `quorate client generate`, which generates a client for a typed plugin.

use crate::{arguments::ServerArguments, shared::connection, typed::describe_component};
use clap::{Args, Subcommand};
use quorate_client::{ClientConfig, Consistency};
use quorate_command::{
    failure::Failure,
    lines::{self, COMPONENT_BYTES_MAX},
    output::{Output, Report},
};
use quorate_deploy::{
    client_file::{self, ClientFile, ClientKind},
    describe,
};
use quorate_schema::{Description, generate::Language};
use quorate_types::GroupName;
use serde::Serialize;
use std::path::{Path, PathBuf};

const HELP: &str = "\
Examples:
  quorate client generate seats.wasm --out web/seats.ts
  quorate client generate --group shop/seats --lang python > seats.py
  quorate client generate seats.json --package shop --out Seats.java
  quorate client generate stock.wasm --for-plugin --out orders/stock.ts";

#[derive(Debug, Subcommand)]
pub(crate) enum ClientCommand {
    /// Generate a client for a typed plugin, as one source file.
    #[command(after_help = HELP)]
    Generate(GenerateArguments),
}

/// `quorate client generate`
#[derive(Args, Debug)]
pub(crate) struct GenerateArguments {
    /// A WebAssembly component, or the description that `quorate call GROUP --output json` prints; - for standard input.
    #[arg(value_name = "FILE", required_unless_present = "group")]
    #[arg(conflicts_with_all = ["group", "server", "timeout", "token_file", "authorities"])]
    file: Option<PathBuf>,
    /// Use the plugin version that this group runs: tenant/name.
    #[arg(long, value_name = "GROUP")]
    group: Option<GroupName>,
    /// Generate a stub through which another typed plugin sends this plugin's commands as messages. Not for Java.
    #[arg(long)]
    for_plugin: bool,
    /// The client's language: rust, ts, python, go or java. [default: from the extension of --out]
    #[arg(long, value_name = "LANGUAGE", required_unless_present = "out")]
    lang: Option<Language>,
    /// The name of the client's type, such as Seats. [default: from the name of FILE or of the group's plugin; for Java, of --out]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The Go or Java package. [default: from the directory of --out]
    #[arg(long, value_name = "PACKAGE")]
    package: Option<String>,
    /// The file to write, which is left untouched if it is current. [default: standard output]
    #[arg(long, short, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    server: ServerArguments,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Generated<'a> {
    File { file: String, changed: bool },
    Source { source: &'a str },
}

impl Report for Generated<'_> {
    fn human(&self) -> String {
        match self {
            Self::File { file, changed: true } => format!("wrote {file}"),
            Self::File { file, changed: false } => format!("{file} is up to date"),
            Self::Source { source } => source.trim_end().to_owned(),
        }
    }
}

pub(crate) async fn run(command: &ClientCommand, output: Output) -> Result<(), Failure> {
    let ClientCommand::Generate(arguments) = command;
    let (name, package) = (arguments.name.clone(), arguments.package.clone());
    let kind = if arguments.for_plugin { ClientKind::Stub } else { ClientKind::Client };
    if let Some(out) = arguments.out.as_deref().filter(|out| *out != "-") {
        let file = ClientFile::with_options(out, kind, arguments.lang, name, package)?;
        let (description, plugin_name) = load(arguments).await?;
        let changed = file.write(&description, &plugin_name)?;
        return output.print(&Generated::File { file: out.display().to_string(), changed });
    }
    let language =
        arguments.lang.ok_or_else(|| Failure::usage("writing to standard output requires --lang"))?;
    let (description, plugin_name) = load(arguments).await?;
    let source = client_file::source(&description, kind, language, name, package.as_deref(), &plugin_name)?;
    output.print(&Generated::Source { source: &source })
}

/// Returns the plugin's description and name.
async fn load(arguments: &GenerateArguments) -> Result<(Description, String), Failure> {
    if let Some(group) = arguments.group.as_ref().map(ToString::to_string) {
        let client = connection::client(&arguments.server, ClientConfig::default())?;
        let json = describe::query(&client, &group, Consistency::Linearizable).await?;
        let plugin = client.describe_group(&group).await?.group.unwrap_or_default().plugin;
        let name = plugin.split(['/', '@']).nth(1).unwrap_or_default();
        return Ok((describe::parse(&group, &json)?, name.to_owned()));
    }
    let file = arguments.file.as_ref().ok_or_else(|| Failure::usage("specify a file or --group"))?;
    if *file == *"-" && arguments.name.is_none() {
        return Err(Failure::usage("reading standard input requires --name"));
    }
    Ok((read(file)?, client_file::file_name(file)))
}

fn read(file: &Path) -> Result<Description, Failure> {
    let (source, bytes) = (file.display().to_string(), lines::read_whole(file, COMPONENT_BYTES_MAX)?);
    if bytes.starts_with(b"\0asm") {
        return describe_component(&source, &bytes);
    }
    Description::parse(&bytes).map_err(|error| {
        let cause =
            if lines::is_utf_16(&bytes) { "the file is UTF-16".to_owned() } else { error.to_string() };
        describe::invalid(&source, cause)
            .remedy("specify a component, or the output of `quorate call GROUP --output json` saved as UTF-8")
    })
}
