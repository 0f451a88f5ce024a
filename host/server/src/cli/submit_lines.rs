//! Implements `quorate submit --lines`, which pipelines one command per input line, in order.

#[cfg(test)]
mod tests;

use super::{
    exit::Exit,
    failure::Failure,
    lines::{LINE_BYTES_MAX, Line, LineSource},
    output::{Output, Report, count, note, stdout_closed},
    report::{Answer, AnswerKind, Summary},
    routing_key::LineKeys,
};
use bytes::Bytes;
use indicatif::{ProgressBar, ProgressStyle};
use quorate_client::{Client, ClientError, Pipeline, Submission, Submitted, reason};
use std::{
    collections::{BTreeMap, VecDeque},
    pin::pin,
    sync::atomic::Ordering,
    time::Instant,
};

/// Without `--replies`, the maximum number of unsuccessful outcomes that are printed individually.
const TOLD_MAX: u64 = 10;

/// A command that was submitted and awaits its outcome.
struct Sent {
    line: u64,
    command: Bytes,
    submission: Submission,
}

struct Lines<'a> {
    client: &'a Client,
    group: &'a str,
    keys: LineKeys,
    source: LineSource,
    pipeline: Pipeline,
    /// Whether the pipeline has failed. A new one is opened once all its commands have an outcome.
    ended: bool,
    /// Whether sending has stopped. Commands in flight are still awaited.
    stopped: bool,
    /// The reason for stopping early, if it was an interruption rather than a failure.
    interrupted: Option<&'static str>,
    /// The number of the last line that was read.
    last: u64,
    /// Whether all lines have been received. This differs from the channel being closed, because a closed
    /// channel may still hold lines.
    all_read: bool,
    /// Commands that the pipeline returned unsent, by line number. They are resent before any new line.
    again: BTreeMap<u64, Bytes>,
    /// The line number and command to send next.
    next: Option<(u64, Bytes)>,
    sent: VecDeque<Sent>,
    told: Told,
}

/// Submits the command on each nonempty line, and prints the outcomes and a summary.
pub(super) async fn run(
    client: &Client,
    group: &str,
    keys: LineKeys,
    source: LineSource,
    replies: bool,
    output: Output,
) -> Result<Exit, Failure> {
    let started = Instant::now();
    let lines = Lines { keys, ..Lines::new(client, group, source, replies, output) };
    let mut told = lines.run(tokio::signal::ctrl_c()).await?;
    told.bar.finish_and_clear();
    told.summary.set_elapsed(started.elapsed());
    output.print(&told.summary)?;
    match told.stopped_by {
        // The summary determines the exit status, because it may contain a more severe outcome.
        Some(failure) => Err(failure.exit(told.summary.exit().or_failed())),
        None => Ok(told.summary.exit()),
    }
}

/// Creates a progress bar, which is hidden if standard error is not a terminal.
fn bar(bytes_total: Option<u64>) -> ProgressBar {
    let (bar, template) = match bytes_total {
        Some(total) => (ProgressBar::new(total), "{bar:30} {percent:>3}%  {msg}  {elapsed}"),
        None => (ProgressBar::new_spinner(), "{spinner} {msg}  {elapsed}"),
    };
    bar.with_style(ProgressStyle::with_template(template).expect("the templates are constants"))
}

impl<'a> Lines<'a> {
    fn new(client: &'a Client, group: &'a str, source: LineSource, replies: bool, output: Output) -> Self {
        let told = Told {
            bar: bar(source.bytes_total),
            output,
            replies,
            summary: Summary::default(),
            others: 0,
            stopped_by: None,
        };
        Self {
            pipeline: client.pipeline(group),
            client,
            group,
            keys: LineKeys::Same(None),
            source,
            ended: false,
            stopped: false,
            interrupted: None,
            last: 0,
            all_read: false,
            again: BTreeMap::new(),
            next: None,
            sent: VecDeque::new(),
            told,
        }
    }

    /// Submits the lines until the input ends, a failure stops it, or `interrupted` completes.
    async fn run(mut self, interrupted: impl Future) -> Result<Told, Failure> {
        let mut interrupted = pin!(interrupted);
        let mut gone = pin!(stdout_closed());
        loop {
            if self.ended && self.sent.is_empty() && !self.stopped {
                // The next line must follow the commands that the pipeline returned.
                self.again.extend(self.next.take());
                self.pipeline = self.client.pipeline(self.group);
                self.ended = false;
            }
            let may_send = !self.ended && !self.stopped;
            if self.next.is_none() && may_send {
                self.next = self.again.pop_first();
            }
            let reads = self.next.is_none() && may_send && !self.all_read;
            let sends = self.next.is_some() && may_send;
            if self.sent.is_empty() && !reads && !sends {
                self.say_where_to_go_on();
                return Ok(self.told);
            }
            tokio::select! {
                biased;
                result = first(&mut self.sent), if !self.sent.is_empty() => self.answered(result)?,
                _ = &mut interrupted, if !self.stopped => self.interrupt("interrupted"),
                // The replies can no longer be printed.
                () = &mut gone, if !self.stopped && self.told.replies => {
                    self.interrupt("standard output was closed");
                }
                line = self.source.lines.recv(), if reads => match line {
                    Some(Ok(line)) => self.read(line)?,
                    Some(Err(failure)) => self.stop(failure),
                    None => self.all_read = true,
                },
                submission = submit(&mut self.pipeline, &self.keys, self.next.as_ref()), if sends => {
                    self.given(submission);
                }
            }
        }
    }

    /// Stops sending after an interruption. Commands in flight are still awaited.
    fn interrupt(&mut self, why: &'static str) {
        self.interrupted = Some(why);
        self.stopped = true;
        self.source.lines.close();
    }

    /// After an interruption, records a failure that names the first unsent line. Call this once no command
    /// is in flight.
    fn say_where_to_go_on(&mut self) {
        let Some(why) = self.interrupted else { return };
        let unsent =
            self.again.keys().next().copied().into_iter().chain(self.next.as_ref().map(|next| next.0));
        let next = match unsent.min() {
            None if self.all_read => return,
            next => next.unwrap_or(self.last + 1),
        };
        let message =
            format!("{why}; all commands sent before line {next} were answered, and nothing else was sent");
        let failure = Failure::new(reason::INTERRUPTED, message).remedy(format!("resume from line {next}"));
        self.told.stopped_by.get_or_insert(failure);
    }

    fn read(&mut self, line: Line) -> Result<(), Failure> {
        self.last = line.number;
        match line.command {
            Some(command) => {
                if let Err(failure) = self.keys.of(&command) {
                    return self.told.tell(&Answer::from_failure(failure).at_line(line.number));
                }
                self.next = Some((line.number, command));
                Ok(())
            }
            None => {
                let failure = Failure::new(
                    reason::COMMAND_TOO_LARGE,
                    format!(
                        "the line has more than {LINE_BYTES_MAX} bytes, the maximum that any node \
                         accepts"
                    ),
                );
                self.told.tell(&Answer::from_failure(failure).at_line(line.number))
            }
        }
    }

    fn given(&mut self, submission: Result<Submission, ClientError>) {
        match submission {
            Ok(submission) => {
                if let Some((line, command)) = self.next.take() {
                    self.sent.push_back(Sent { line, command, submission });
                }
            }
            // The command was not submitted, so it stays in `next`.
            Err(_) => self.ended = true,
        }
    }

    fn answered(&mut self, result: Result<Submitted, ClientError>) -> Result<(), Failure> {
        let Some(sent) = self.sent.pop_front() else { return Ok(()) };
        let answer = match result {
            Ok(submitted) => Answer::from_command(submitted),
            Err(error) if error.reason == reason::BEHIND_FAILURE => {
                self.ended = true;
                self.again.insert(sent.line, sent.command);
                return Ok(());
            }
            Err(error) => {
                let goes_on = error.code == tonic::Code::InvalidArgument;
                let unknown = error.outcome_unknown();
                let failure = Failure::from(error);
                self.ended |= !goes_on;
                if !goes_on && !unknown {
                    // The client already retried until the deadline, so later commands would fail too.
                    let message = format!("stopped at line {}: {}", sent.line, failure.message);
                    let caveat = match self.keys {
                        LineKeys::Word(_) => {
                            ", but note that later lines with other keys may have been applied"
                        }
                        LineKeys::Same(_) => "",
                    };
                    let cure = format!(
                        "{}; then resume from line {}{caveat}",
                        failure.cure.clone().unwrap_or_else(|| "fix the error".to_owned()),
                        sent.line
                    );
                    self.stop(Failure { message, cure: Some(cure), ..failure.clone() });
                }
                Answer::from_failure(failure)
            }
        };
        let read = self.source.bytes_read.load(Ordering::Relaxed);
        self.told.progress(read);
        self.told.tell(&answer.at_line(sent.line))
    }

    /// Stops sending because of `failure`. Commands in flight are still awaited.
    fn stop(&mut self, failure: Failure) {
        self.stopped = true;
        self.source.lines.close();
        self.told.stopped_by.get_or_insert(failure);
    }
}

async fn first(sent: &mut VecDeque<Sent>) -> Result<Submitted, ClientError> {
    match sent.front_mut() {
        Some(sent) => (&mut sent.submission).await,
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
        Some((_, command)) => match keys.of(command).ok().flatten() {
            Some(key) => pipeline.submit_for_key(key, command.clone()).await,
            None => pipeline.submit(command.clone()).await,
        },
        None => std::future::pending().await,
    }
}

/// Counts and prints the outcomes of the commands, and updates the progress bar.
struct Told {
    bar: ProgressBar,
    output: Output,
    replies: bool,
    summary: Summary,
    others: u64,
    stopped_by: Option<Failure>,
}

impl Told {
    fn tell(&mut self, answer: &Answer) -> Result<(), Failure> {
        self.summary.count(answer);
        if self.replies {
            return self.bar.suspend(|| self.output.print(answer));
        }
        if matches!(answer.kind, AnswerKind::Reply { .. }) {
            return Ok(());
        }
        self.others += 1;
        if self.output.is_json() || self.others > TOLD_MAX + 1 {
            return Ok(());
        }
        self.bar.suspend(|| {
            if self.others <= TOLD_MAX {
                note(&format!("line {}", answer.human()));
            } else {
                note("further outcomes like these are only counted; use --replies to print them all");
            }
        });
        Ok(())
    }

    fn progress(&self, bytes_read: u64) {
        if self.bar.is_hidden() {
            return;
        }
        let summary = &self.summary;
        let bad = summary.trapped + summary.failures + summary.unknown;
        self.bar.set_position(bytes_read);
        self.bar.set_message(format!(
            "{}, {}, {bad} failed",
            count(summary.replies, "reply", "replies"),
            count(summary.rejections, "rejection", "rejections")
        ));
    }
}
