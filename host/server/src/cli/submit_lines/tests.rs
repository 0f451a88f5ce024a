//! Tests of `submit --lines` against a scripted group.

use super::*;
use crate::{cli::arguments::OutputFormat, cli::lines};
use quorate_client::ClientConfig;
use quorate_scripted_group::ScriptedGroup;
use std::{future, io::Write, time::Duration};

/// Submits the lines to a scripted group, where a command's text selects how it fails. Returns the reporter,
/// and the commands that the group received, in order.
async fn sent(text: &str) -> (Told, Vec<String>) {
    let (group, address) = ScriptedGroup::serve().await;
    let config = ClientConfig { deadline: Duration::from_millis(500), ..ClientConfig::default() };
    let told = told(address, config, text, future::pending::<()>()).await;
    (told, group.given())
}

/// Submits the lines to `address` until `interrupted` completes, and returns the reporter.
async fn told(address: String, config: ClientConfig, text: &str, interrupted: impl Future) -> Told {
    let config = ClientConfig { pipeline_commands_max: 4, ..config };
    let client = Client::lazy([address], config).expect("an address");
    let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
    file.write_all(text.as_bytes()).expect("written");
    let source = lines::open(file.path()).expect("the file exists");
    let output = Output::new(OutputFormat::Json);
    let lines = Lines::new(&client, "acme/there", source, false, output);
    lines.run(interrupted).await.expect("the outcomes are printed")
}

#[tokio::test]
async fn every_line_is_sent_in_order_and_counted() {
    let lines: Vec<String> = (1..=3000).map(|number| format!("put {number}")).collect();
    let (told, given) = sent(&lines.join("\n")).await;
    assert_eq!(given, lines);
    assert_eq!((told.summary.commands, told.summary.replies), (3000, 3000));
    assert_eq!(told.stopped_by, None);
}

#[tokio::test]
async fn an_interruption_waits_for_what_is_on_its_way_and_names_the_line_to_go_on_from() {
    let mut lines: Vec<String> = (1..=3000).map(|number| format!("put {number}")).collect();
    // The interruption occurs while this command and later ones are in flight.
    "held".clone_into(&mut lines[2]);
    let (group, address) = ScriptedGroup::serve().await;
    let told = told(address, ClientConfig::default(), &lines.join("\n"), group.allow_held()).await;
    let given = group.given();
    assert!((3..3000).contains(&given.len()), "{}", given.len());
    assert_eq!(given, lines[..given.len()]);
    assert_eq!((told.summary.replies, told.summary.commands), (given.len() as u64, given.len() as u64));
    let failure = told.stopped_by.expect("stopped");
    let cure = format!("resume from line {}", given.len() + 1);
    assert_eq!((failure.reason.as_str(), failure.cure), (reason::INTERRUPTED, Some(cure)));
}

#[tokio::test]
async fn behind_a_command_of_unknown_outcome_the_others_are_sent_in_order() {
    let (told, given) = sent("a\nlost\nb\nc\nd\ne\nf\n").await;
    assert_eq!(told.summary.unknown, 1);
    assert_eq!((told.summary.replies, told.summary.commands), (6, 7));
    assert_eq!(told.summary.exit(), Exit::Unknown);
    assert_eq!(given, ["a", "lost", "b", "c", "d", "e", "f"]);
}

#[tokio::test]
async fn a_command_that_is_wrong_itself_is_a_failure_and_nothing_else_stops() {
    let (told, given) = sent("a\nlarge\nb\n").await;
    assert_eq!((told.summary.replies, told.summary.failures), (2, 1));
    assert_eq!(told.summary.exit(), Exit::Failed);
    assert_eq!(given, ["a", "b"]);
}

#[tokio::test]
async fn a_command_that_fails_for_as_long_as_is_allowed_stops_at_its_line() {
    let (told, given) = sent("a\n\nfull\nb\nc\n").await;
    let failure = told.stopped_by.expect("stopped");
    assert_eq!(failure.reason, reason::OVERLOADED);
    assert!(failure.message.starts_with("stopped at line 3: "), "{}", failure.message);
    assert!(failure.cure.expect("a remedy").ends_with("resume from line 3"));
    assert_eq!((told.summary.replies, told.summary.failures), (1, 1));
    assert_eq!(given, ["a"]);
}
