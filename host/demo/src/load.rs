//! Generates load through pipelines, retrying each command until it has an outcome or its outcome is reported
//! as unknown.

use crate::{DemoError, outcomes::Outcomes, work::Work};
use bytes::Bytes;
use quorate_client::{Client, ClientError, Pipeline, Submission, Submitted, reason};
use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// Retries stop once no command has completed for this long.
const SILENCE_MAX: Duration = Duration::from_secs(45);

/// How to handle a command that may or may not have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhenUnknown {
    /// Count the command as unknown. A retry could apply it twice.
    Count,
    /// Retry the command, because it is idempotent.
    SendAgain,
}

/// A workload for one group, and the client that submits it.
#[derive(Clone)]
pub(crate) struct Load {
    pub(crate) client: Client,
    pub(crate) group: &'static str,
    pub(crate) work: Arc<Work>,
    pub(crate) outcomes: Arc<Outcomes>,
    pub(crate) when_unknown: WhenUnknown,
}

impl Load {
    /// Submits all commands from `clients` concurrent tasks.
    pub(crate) async fn run(&self, clients: usize) -> Result<(), DemoError> {
        // Dropping the set aborts all tasks.
        let mut running = JoinSet::new();
        for _ in 0..clients {
            running.spawn(Sender::new(self.clone()).run());
        }
        while let Some(ended) = running.join_next().await {
            ended.expect("a client task neither panics nor is aborted")?;
        }
        Ok(())
    }
}

/// A command that has not completed yet.
struct Command {
    bytes: Bytes,
    /// When the command was first submitted, or `None` if it has not been yet.
    first_sent: Option<Instant>,
}

struct Sent {
    command: Command,
    first_sent: Instant,
    submission: Submission,
}

/// One client task, which submits commands through its own pipeline.
struct Sender {
    load: Load,
    pipeline: Pipeline,
    /// Whether the pipeline has failed. A new one is opened once all its commands have an outcome.
    ended: bool,
    /// Whether the work queue is exhausted.
    all_taken: bool,
    /// Commands to retry, in order. They are sent before any new command.
    again: VecDeque<Command>,
    next: Option<Command>,
    sent: VecDeque<Sent>,
}

impl Sender {
    fn new(load: Load) -> Self {
        Self {
            pipeline: load.client.pipeline(load.group),
            load,
            ended: false,
            all_taken: false,
            again: VecDeque::new(),
            next: None,
            sent: VecDeque::new(),
        }
    }

    async fn run(mut self) -> Result<(), DemoError> {
        loop {
            if self.ended && self.sent.is_empty() {
                self.pipeline = self.load.client.pipeline(self.load.group);
                self.ended = false;
                // The next command must follow the commands that the pipeline returned.
                self.again.extend(self.next.take());
            }
            if self.next.is_none() && !self.ended {
                self.next = self.again.pop_front();
            }
            let takes = self.next.is_none() && !self.ended && !self.all_taken;
            let sends = self.next.is_some() && !self.ended;
            if self.sent.is_empty() && !takes && !sends {
                return Ok(());
            }
            tokio::select! {
                biased;
                result = first(&mut self.sent), if !self.sent.is_empty() => self.answered(result)?,
                taken = self.load.work.next(), if takes => match taken {
                    Some(bytes) => self.next = Some(Command { bytes, first_sent: None }),
                    None => self.all_taken = true,
                },
                given = give(&mut self.pipeline, self.next.as_ref()), if sends => self.given(given),
            }
        }
    }

    fn given(&mut self, given: Result<Submission, ClientError>) {
        match given {
            Ok(submission) => {
                if let Some(command) = self.next.take() {
                    let first_sent = command.first_sent.unwrap_or_else(Instant::now);
                    self.sent.push_back(Sent { command, first_sent, submission });
                }
            }
            // The command was not submitted, so it stays in `next`.
            Err(_) => self.ended = true,
        }
    }

    fn answered(&mut self, result: Result<Submitted, ClientError>) -> Result<(), DemoError> {
        let Some(Sent { command, first_sent, .. }) = self.sent.pop_front() else { return Ok(()) };
        let outcomes = &self.load.outcomes;
        let error = match result {
            Ok(submitted) => {
                outcomes.answered(&submitted.outcome, first_sent);
                return Ok(());
            }
            Err(error) => error,
        };
        tracing::debug!(group = self.load.group, reason = error.reason, %error, "a command failed");
        self.ended = true;
        match fate(&error.reason, self.load.when_unknown) {
            Fate::Unknown => {
                outcomes.lost();
                return Ok(());
            }
            Fate::SendAgain if outcomes.silent_since().elapsed() < SILENCE_MAX => {}
            Fate::SendAgain | Fate::Hopeless => return Err(error.into()),
        }
        outcomes.sent_again();
        self.again.push_back(Command { first_sent: Some(first_sent), ..command });
        Ok(())
    }
}

/// How to handle a failed command.
#[derive(Debug, PartialEq, Eq)]
enum Fate {
    Unknown,
    SendAgain,
    /// A retry would fail again, so the load is aborted.
    Hopeless,
}

fn fate(reason: &str, when_unknown: WhenUnknown) -> Fate {
    match reason {
        reason::OUTCOME_UNKNOWN => match when_unknown {
            WhenUnknown::Count => Fate::Unknown,
            WhenUnknown::SendAgain => Fate::SendAgain,
        },
        reason::BEHIND_FAILURE
        | reason::DEADLINE_EXCEEDED
        | reason::GROUP_NOT_READY
        | reason::NOT_LEADER
        | reason::NO_QUORUM
        | reason::OVERLOADED
        | reason::SHUTTING_DOWN
        | reason::UNREACHABLE => Fate::SendAgain,
        _ => Fate::Hopeless,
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
async fn give(pipeline: &mut Pipeline, next: Option<&Command>) -> Result<Submission, ClientError> {
    match next {
        Some(command) => pipeline.submit(command.bytes.clone()).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::ClientConfig;
    use quorate_scripted_group::ScriptedGroup;

    /// Submits the commands to a scripted group. Returns the result, the recorded outcomes, and the commands
    /// that the group received.
    async fn sent(
        commands: &[&'static str],
        clients: usize,
    ) -> (Result<(), DemoError>, Arc<Outcomes>, Vec<String>) {
        let (group, address) = ScriptedGroup::serve().await;
        let config = ClientConfig { pipeline_commands_max: 4, ..ClientConfig::default() };
        let commands: Vec<Bytes> =
            commands.iter().map(|command| Bytes::from_static(command.as_bytes())).collect();
        let load = Load {
            client: Client::lazy([address], config).expect("an address"),
            group: "acme/there",
            work: Arc::new(Work::new(commands.into_iter(), u64::MAX)),
            outcomes: Arc::new(Outcomes::start()),
            when_unknown: WhenUnknown::Count,
        };
        let ended = load.run(clients).await;
        (ended, load.outcomes, group.given())
    }

    #[tokio::test]
    async fn several_clients_share_the_work() {
        let (ended, outcomes, given) = sent(&["a"; 1000], 3).await;
        ended.expect("all commands are submitted");
        assert_eq!((outcomes.counts().acknowledged, given.len()), (1000, 1000));
    }

    #[tokio::test]
    async fn what_may_have_been_applied_is_counted_and_the_rest_is_sent_again_in_order() {
        let (ended, outcomes, given) = sent(&["a", "lost", "b", "c", "d", "e", "f"], 1).await;
        ended.expect("all commands are submitted");
        let counts = outcomes.counts();
        assert_eq!((counts.acknowledged, counts.unknown), (6, 1));
        assert_eq!(given, ["a", "lost", "b", "c", "d", "e", "f"]);
    }

    #[tokio::test]
    async fn what_would_fail_again_ends_it() {
        let (ended, ..) = sent(&["a", "large", "b"], 1).await;
        let error = ended.expect_err("too large");
        let too_large =
            matches!(&error, DemoError::Client(error) if error.reason == reason::COMMAND_TOO_LARGE);
        assert!(too_large, "{error:?}");
    }

    #[test]
    fn a_command_is_sent_again_only_if_that_cannot_apply_it_twice() {
        for again in [reason::BEHIND_FAILURE, reason::NOT_LEADER, reason::UNREACHABLE, reason::OVERLOADED] {
            assert_eq!(fate(again, WhenUnknown::Count), Fate::SendAgain, "{again}");
        }
        assert_eq!(fate(reason::OUTCOME_UNKNOWN, WhenUnknown::Count), Fate::Unknown);
        assert_eq!(fate(reason::OUTCOME_UNKNOWN, WhenUnknown::SendAgain), Fate::SendAgain);
        assert_eq!(fate(reason::GROUP_NOT_FOUND, WhenUnknown::SendAgain), Fate::Hopeless);
    }
}
