//! Tests of `submit --lines` against a scripted group.

use super::*;
use quorate_client::ClientConfig;
use quorate_command::{lines, output::OutputFormat};
use quorate_scripted_group::ScriptedGroup;
use std::{future, io::Write, time::Duration};

/// Submits the lines to a scripted group, where a command's text selects how it fails. Returns the reporter,
/// and the commands that the group received, in order.
async fn submit_scripted(text: &str) -> (Reporter, Vec<String>) {
    let (group, address) = ScriptedGroup::serve().await;
    let config = ClientConfig { deadline: Duration::from_millis(500), ..ClientConfig::default() };
    let reporter = reporter(address, config, text, future::pending::<()>()).await;
    (reporter, group.accepted())
}

/// Submits the lines to `address` until `interrupted` completes, and returns the reporter.
async fn reporter(address: String, config: ClientConfig, text: &str, interrupted: impl Future) -> Reporter {
    let config = ClientConfig { pipeline_commands_max: 4, ..config };
    let client = Client::lazy([address], config).expect("an address");
    let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
    file.write_all(text.as_bytes()).expect("written");
    let source = lines::open(file.path()).expect("the file exists");
    let output = Output::new(OutputFormat::Json);
    let lines = LineSubmitter::new(&client, "acme/there", source, false, output);
    lines.run(interrupted).await
}

#[tokio::test]
async fn every_line_is_sent_in_order_and_counted() {
    let lines: Vec<String> = (1..=3000).map(|number| format!("put {number}")).collect();
    let (reporter, received) = submit_scripted(&lines.join("\n")).await;
    assert_eq!(received, lines);
    assert_eq!((reporter.summary.commands, reporter.summary.replies), (3000, 3000));
    assert_eq!(reporter.stopped_by, None);
}

#[tokio::test]
async fn interruption_waits_for_in_flight_commands_and_reports_line_to_resume_from() {
    let mut lines: Vec<String> = (1..=3000).map(|number| format!("put {number}")).collect();
    // The interruption occurs while this command and later ones are in flight.
    "held".clone_into(&mut lines[2]);
    let (group, address) = ScriptedGroup::serve().await;
    let reporter = reporter(address, ClientConfig::default(), &lines.join("\n"), group.release_held()).await;
    let received = group.accepted();
    assert!((3..3000).contains(&received.len()), "{}", received.len());
    assert_eq!(received, lines[..received.len()]);
    assert_eq!(
        (reporter.summary.replies, reporter.summary.commands),
        (received.len() as u64, received.len() as u64)
    );
    let failure = reporter.stopped_by.expect("stopped");
    let remedy = format!("resume from line {}", received.len() + 1);
    assert_eq!((failure.reason.as_str(), failure.cure), (reason::INTERRUPTED, Some(remedy)));
}

#[tokio::test]
async fn lines_after_unknown_outcome_are_sent_in_order() {
    let (reporter, received) = submit_scripted("a\nlost\nb\nc\nd\ne\nf\n").await;
    assert_eq!(reporter.summary.unknown, 1);
    assert_eq!((reporter.summary.replies, reporter.summary.commands), (6, 7));
    assert_eq!(reporter.summary.exit(), Exit::Unknown);
    assert_eq!(received, ["a", "lost", "b", "c", "d", "e", "f"]);
}

#[tokio::test]
async fn invalid_command_fails_without_stopping_later_lines() {
    let (reporter, received) = submit_scripted("a\nlarge\nb\n").await;
    assert_eq!((reporter.summary.replies, reporter.summary.failures), (2, 1));
    assert_eq!(reporter.summary.exit(), Exit::Failed);
    assert_eq!(received, ["a", "b"]);
}

#[tokio::test]
async fn submission_stops_at_the_line_whose_command_keeps_failing_until_the_deadline() {
    let (reporter, received) = submit_scripted("a\n\nfull\nb\nc\n").await;
    let failure = reporter.stopped_by.expect("stopped");
    assert_eq!(failure.reason, reason::OVERLOADED);
    assert!(failure.message.starts_with("stopped at line 3: "), "{}", failure.message);
    assert!(failure.cure.expect("a remedy").ends_with("resume from line 3"));
    assert_eq!((reporter.summary.replies, reporter.summary.failures), (1, 1));
    assert_eq!(received, ["a"]);
}
