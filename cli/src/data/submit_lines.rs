//! Implements `quorate submit --lines`, which pipelines one command per input line, in order.

#[cfg(test)]
mod tests;
mod window;

use crate::{
    report::{Answer, AnswerKind, Summary},
    shared::routing_key::LineKeys,
};
use bytes::Bytes;
use indicatif::ProgressBar;
use quorate_client::{Client, ClientError, Consistency, Outcome, Pipeline, Submission, Submitted, reason};
use quorate_command::{
    exit::Exit,
    failure::Failure,
    lines::{LINE_BYTES_MAX, Line, LineSource},
    output::{Output, Report, count, note, stdout_closed},
};
use quorate_deploy::describe;
use quorate_schema::{Description, request};
use std::{
    collections::{BTreeMap, VecDeque},
    pin::pin,
    time::Instant,
};
use window::Window;

/// Without `--replies`, the maximum number of unsuccessful outcomes that are printed individually.
const PRINTED_OUTCOMES_MAX: u64 = 10;
/// The number of lines in which a typed call is sought, so that other commands are not all parsed.
const EXAMINED_LINES_MAX: u64 = 100;

/// A command that was submitted and awaits its outcome.
struct InFlight {
    line: u64,
    command: Bytes,
    submission: Submission,
    sent: Instant,
    /// The number of commands in flight once this one was sent.
    position: usize,
}

struct LineSubmitter<'a> {
    client: &'a Client,
    group: &'a str,
    keys: LineKeys,
    source: LineSource,
    pipeline: Pipeline,
    /// Whether the pipeline has failed. A new one is opened once all its commands have an outcome.
    pipeline_failed: bool,
    /// Whether sending has stopped. Commands in flight are still awaited.
    stopped: bool,
    /// The reason for stopping early, if it was an interruption rather than a failure.
    interrupted: Option<&'static str>,
    /// The number of the last line that was read.
    last_line: u64,
    has_typed_line: bool,
    /// Whether all lines have been received. This differs from the channel being closed, because a closed
    /// channel may still hold lines.
    all_read: bool,
    /// Commands that the pipeline returned unsent, by line number. They are resent before any new line.
    to_resend: BTreeMap<u64, Bytes>,
    /// The line number and command to send next.
    next: Option<(u64, Bytes)>,
    in_flight: VecDeque<InFlight>,
    window: Window,
    reporter: Reporter,
}

/// Submits the command on each nonempty line, and prints the outcomes and a summary.
pub(crate) async fn run(
    client: &Client,
    group: &str,
    keys: LineKeys,
    source: LineSource,
    print_replies: bool,
    output: Output,
) -> Result<Exit, Failure> {
    let started = Instant::now();
    let submitter =
        LineSubmitter { keys, ..LineSubmitter::new(client, group, source, print_replies, output) };
    let mut reporter = submitter.run(tokio::signal::ctrl_c()).await;
    reporter.bar.finish_and_clear();
    reporter.summary.set_elapsed(started.elapsed());
    if let Some(failure) = reporter.unprinted.or(output.print(&reporter.summary).err()) {
        let mut failure = reporter.summary.unprinted(failure);
        if let Some(stopped_by) = reporter.stopped_by {
            failure.message = format!("{}; {}", failure.message, stopped_by.message);
            failure.cure = stopped_by.cure;
        }
        return Err(failure);
    }
    match reporter.stopped_by {
        // Take the exit status from the summary, because a command may have had a more severe outcome than
        // `failure`.
        Some(failure) => Err(failure.exit(reporter.summary.exit().or_failed())),
        None => Ok(reporter.summary.exit()),
    }
}

impl<'a> LineSubmitter<'a> {
    fn new(
        client: &'a Client,
        group: &'a str,
        source: LineSource,
        print_replies: bool,
        output: Output,
    ) -> Self {
        let reporter = Reporter {
            bar: source.progress.bar(),
            output,
            print_replies,
            summary: Summary::default(),
            unsuccessful: 0,
            stopped_by: None,
            unprinted: None,
        };
        Self {
            pipeline: client.pipeline(group),
            client,
            group,
            keys: LineKeys::Same(None),
            source,
            pipeline_failed: false,
            stopped: false,
            interrupted: None,
            last_line: 0,
            has_typed_line: false,
            all_read: false,
            to_resend: BTreeMap::new(),
            next: None,
            in_flight: VecDeque::new(),
            window: Window::new(client.config().deadline),
            reporter,
        }
    }

    /// Submits the lines until the input ends, a failure stops it, or `interrupted` completes.
    async fn run(mut self, interrupted: impl Future) -> Reporter {
        let mut interrupted = pin!(interrupted);
        let mut output_closed = pin!(stdout_closed());
        loop {
            if self.reporter.unprinted.is_some() && !self.stopped {
                self.interrupt("standard output failed");
            }
            if self.pipeline_failed && self.in_flight.is_empty() && !self.stopped {
                // Queue the pending line after the commands that the pipeline returned unsent, to preserve
                // the line order.
                self.to_resend.extend(self.next.take());
                self.pipeline = self.client.pipeline(self.group);
                self.pipeline_failed = false;
            }
            let may_send = !self.pipeline_failed && !self.stopped;
            if self.next.is_none() && may_send {
                self.next = self.to_resend.pop_first();
            }
            let can_read = self.next.is_none() && may_send && !self.all_read;
            let can_submit = self.next.is_some() && may_send && self.in_flight.len() < self.window.commands;
            if self.in_flight.is_empty() && !can_read && !can_submit {
                self.record_resume_line();
                return self.reporter;
            }
            tokio::select! {
                biased;
                result = oldest_outcome(&mut self.in_flight), if !self.in_flight.is_empty() => self.on_outcome(result),
                _ = &mut interrupted, if !self.stopped => self.interrupt("interrupted"),
                // The replies can no longer be printed.
                () = &mut output_closed, if !self.stopped && self.reporter.print_replies => {
                    self.interrupt("standard output was closed");
                }
                line = self.source.lines.recv(), if can_read => match line {
                    Some(Ok(line)) => {
                        if let Some(command) = &line.command {
                            self.examine(command).await;
                        }
                        self.on_line(line);
                    }
                    Some(Err(failure)) => self.stop(failure),
                    None => self.all_read = true,
                },
                submission = submit(&mut self.pipeline, &self.keys, self.next.as_ref()), if can_submit => {
                    self.on_submitted(submission);
                }
            }
        }
    }

    /// Stops sending after an interruption. Commands in flight are still awaited.
    fn interrupt(&mut self, cause: &'static str) {
        self.interrupted = Some(cause);
        self.stopped = true;
        self.source.lines.close();
    }

    /// After an interruption, records a failure that names the first unsent line. Call this once no command
    /// is in flight.
    fn record_resume_line(&mut self) {
        let Some(cause) = self.interrupted else { return };
        let unsent =
            self.to_resend.keys().next().copied().into_iter().chain(self.next.as_ref().map(|next| next.0));
        let next = match unsent.min() {
            None if self.all_read => return,
            next => next.unwrap_or(self.last_line + 1),
        };
        let message =
            format!("{cause}; all commands sent before line {next} were answered, and nothing else was sent");
        let failure = Failure::new(reason::INTERRUPTED, message).remedy(format!("resume from line {next}"));
        self.reporter.stopped_by.get_or_insert(failure);
    }

    /// Takes the routing keys from the calls if a sharded group runs a typed plugin. If that cannot be found out, the
    /// commands report the error.
    async fn examine(&mut self, command: &[u8]) {
        if self.last_line == 0
            && (command.starts_with(br#"{"routing_key":"#) || command.starts_with(br#"{"key":"#))
        {
            note(
                "note: the lines are sent as commands; to load the rows of `table export`, use `quorate table import`",
            );
        }
        if self.last_line >= EXAMINED_LINES_MAX || self.has_typed_line || !request::is_typed(command) {
            return;
        }
        self.has_typed_line = true;
        if matches!(self.keys, LineKeys::Same(None))
            && let Ok(ranges) = self.client.group(self.group).range_map().await
            && ranges.partitioning().is_some()
            && let Ok(Outcome::Reply(json)) =
                describe::outcome(self.client, self.group, Consistency::Linearizable).await
            && let Ok(description) = Description::parse(&json)
        {
            self.keys = LineKeys::Typed(description.into());
        }
    }

    fn on_line(&mut self, line: Line) {
        self.last_line = line.number;
        match line.command {
            Some(command) => {
                if let Err(failure) = self.keys.key_for(&command) {
                    return self.reporter.report(&Answer::from_failure(failure).at_line(line.number));
                }
                self.next = Some((line.number, command));
            }
            None => {
                let failure = Failure::new(
                    reason::COMMAND_TOO_LARGE,
                    format!(
                        "the line has more than {LINE_BYTES_MAX} bytes, the maximum that any node \
                         accepts"
                    ),
                );
                self.reporter.report(&Answer::from_failure(failure).at_line(line.number));
            }
        }
    }

    fn on_submitted(&mut self, submission: Result<Submission, ClientError>) {
        match submission {
            Ok(submission) => {
                if let Some((line, command)) = self.next.take() {
                    let (sent, position) = (Instant::now(), self.in_flight.len() + 1);
                    self.in_flight.push_back(InFlight { line, command, submission, sent, position });
                }
            }
            // The command was not submitted, so it stays in `next`.
            Err(_) => self.pipeline_failed = true,
        }
    }

    fn on_outcome(&mut self, result: Result<Submitted, ClientError>) {
        let Some(oldest) = self.in_flight.pop_front() else { return };
        self.window.answered(oldest.position, oldest.sent.elapsed());
        let answer = match result {
            Ok(submitted) => Answer::from_command(submitted),
            Err(error) if error.reason == reason::BEHIND_FAILURE => {
                self.pipeline_failed = true;
                self.to_resend.insert(oldest.line, oldest.command);
                return;
            }
            Err(error) => {
                let can_continue = error.code == tonic::Code::InvalidArgument;
                let unknown = error.outcome_unknown();
                let failure = Failure::from(error);
                self.pipeline_failed |= !can_continue;
                if !can_continue && !unknown {
                    // The client already retried until the deadline, so later commands would fail too.
                    let message = format!("stopped at line {}: {}", oldest.line, failure.message);
                    let caveat = match self.keys {
                        LineKeys::Word(_) | LineKeys::Typed(_) => {
                            ", but note that later lines with other keys may have been applied"
                        }
                        LineKeys::Same(_) => "",
                    };
                    let remedy = format!(
                        "{}; then resume from line {}{caveat}",
                        failure.cure.clone().unwrap_or_else(|| "fix the error".to_owned()),
                        oldest.line
                    );
                    self.stop(Failure { message, cure: Some(remedy), ..failure.clone() });
                }
                Answer::from_failure(failure)
            }
        };
        let bytes_read = self.source.progress.bytes_read();
        self.reporter.update_progress(bytes_read);
        self.reporter.report(&answer.at_line(oldest.line));
    }

    /// Stops sending because of `failure`. Commands in flight are still awaited.
    fn stop(&mut self, failure: Failure) {
        self.stopped = true;
        self.source.lines.close();
        self.reporter.stopped_by.get_or_insert(failure);
    }
}

async fn oldest_outcome(in_flight: &mut VecDeque<InFlight>) -> Result<Submitted, ClientError> {
    match in_flight.front_mut() {
        Some(in_flight) => (&mut in_flight.submission).await,
        None => std::future::pending().await,
    }
}

/// Submits `next`, or stays pending if it is `None`. Cancel safe: nothing is submitted if the future is
/// dropped.
async fn submit(
    pipeline: &mut Pipeline,
    keys: &LineKeys,
    next: Option<&(u64, Bytes)>,
) -> Result<Submission, ClientError> {
    match next {
        Some((_, command)) => match keys.key_for(command).ok().flatten() {
            Some(key) => pipeline.submit_for_key(key, command.clone()).await,
            None => pipeline.submit(command.clone()).await,
        },
        None => std::future::pending().await,
    }
}

/// Counts and prints the outcomes of the commands, and updates the progress bar.
struct Reporter {
    bar: ProgressBar,
    output: Output,
    print_replies: bool,
    summary: Summary,
    unsuccessful: u64,
    stopped_by: Option<Failure>,
    /// The first failure to print a reply. Later outcomes are only counted.
    unprinted: Option<Failure>,
}

impl Reporter {
    fn report(&mut self, answer: &Answer) {
        self.summary.count(answer);
        if self.print_replies {
            if self.unprinted.is_none() {
                self.unprinted = self.bar.suspend(|| self.output.print(answer)).err();
            }
            return;
        }
        if matches!(answer.kind, AnswerKind::Reply { .. }) {
            return;
        }
        self.unsuccessful += 1;
        if self.output.is_json() || self.unsuccessful > PRINTED_OUTCOMES_MAX + 1 {
            return;
        }
        self.bar.suspend(|| {
            if self.unsuccessful <= PRINTED_OUTCOMES_MAX {
                note(&format!("line {}", answer.human()));
            } else {
                note("further outcomes like these are only counted; use --replies to print them all");
            }
        });
    }

    fn update_progress(&self, bytes_read: u64) {
        if self.bar.is_hidden() {
            return;
        }
        let summary = &self.summary;
        let failed = summary.trapped + summary.failures + summary.unknown;
        self.bar.set_position(bytes_read);
        self.bar.set_message(format!(
            "{}, {}, {failed} failed",
            count(summary.replies, "reply", "replies"),
            count(summary.rejections, "rejection", "rejections")
        ));
    }
}
