//! Open live queries, which record when each answer arrives.

use super::application::{Application, CALLERS};
use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use futures::{StreamExt, TryStreamExt, stream};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use serde::Deserialize;
use std::convert::Infallible;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, timeout_at},
};

/// A row's value in an answer or in a command's reply, and the time of its arrival.
#[derive(Clone, Copy)]
pub(super) struct Observation {
    pub(super) value: u64,
    pub(super) at: Instant,
}

pub(super) struct Reader {
    pub(super) row: usize,
    /// All answers so far. Their values increase.
    pub(super) answers: watch::Receiver<Vec<Observation>>,
}

/// Dropping this closes the queries.
pub(super) struct Readers {
    pub(super) all: Vec<Reader>,
    tasks: JoinSet<Result<Infallible>>,
}

impl Readers {
    /// Lets user `n` follow `rows[n]`. Returns once all have an answer, and the node has no other live queries.
    pub(super) async fn open(application: &Application, rows: &[usize]) -> Result<Self> {
        let opens = stream::iter(rows.iter().enumerate()).map(|(user, &row)| application.follow(user, row));
        let bodies: Vec<Incoming> = opens.buffered(CALLERS).try_collect().await?;
        let mut readers = Self { all: Vec::new(), tasks: JoinSet::new() };
        for (&row, body) in rows.iter().zip(bodies) {
            let (sender, answers) = watch::channel(Vec::new());
            readers.tasks.spawn(record(body, sender));
            readers.all.push(Reader { row, answers });
        }
        readers.check_final(&application.totals()).await?;
        let check =
            async || application.check_live_queries(rows.len()).await.map_err(|error| format!("{error:#}"));
        wait::until("the node has exactly these live queries", WAIT_TIMEOUT, check).await?;
        Ok(readers)
    }

    /// Waits until every answer is at least its row's total. Fails if any stream has ended.
    pub(super) async fn catch_up(&mut self, totals: &[u64]) -> Result<()> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        for Reader { row, answers } in &mut self.all {
            let total = totals[*row];
            let reached = answers.wait_for(|answers| answers.last().is_some_and(|last| last.value >= total));
            let is_late = timeout_at(deadline, reached).await.is_err();
            ensure!(!is_late, "a live query of row {row} has not reached {total} within {WAIT_TIMEOUT:?}");
            if answers.has_changed().is_err() {
                let Err(error) = self.tasks.join_next().await.context("a reader has no task")??;
                return Err(error.context("a live query failed"));
            }
        }
        Ok(())
    }

    /// Checks that every answer becomes exactly its row's total. No command may be in flight.
    pub(super) async fn check_final(&mut self, totals: &[u64]) -> Result<()> {
        self.catch_up(totals).await?;
        for Reader { row, answers } in &self.all {
            let (last, total) = (answers.borrow().last().map(|last| last.value), totals[*row]);
            ensure!(last == Some(total), "row {row} is {last:?} after {total} commands");
        }
        Ok(())
    }
}

async fn record(mut body: Incoming, answers: watch::Sender<Vec<Observation>>) -> Result<Infallible> {
    let (mut buffer, mut previous) = (Vec::<u8>::new(), None);
    while let Some(frame) = body.frame().await {
        let at = Instant::now();
        buffer.extend_from_slice(frame?.data_ref().context("unexpected trailers")?);
        while let Some(end) = buffer.iter().position(|&byte| byte == b'\n') {
            if let Some(data) = str::from_utf8(&buffer[..end])?.strip_prefix("data: ") {
                let value = parse_answer(data).with_context(|| format!("expected a reply, found {data}"))?;
                ensure!(previous < Some(value), "the answer {value} followed {previous:?}");
                previous = Some(value);
                answers.send_modify(|answers| answers.push(Observation { value, at }));
            }
            buffer.drain(..=end);
        }
    }
    bail!("the node closed the stream")
}

/// Fails for a rejection, a trap, and the error with which a stream ends.
fn parse_answer(data: &str) -> Result<u64> {
    #[derive(Deserialize)]
    struct Answer {
        outcome: Outcome,
    }
    #[derive(Deserialize)]
    struct Outcome {
        reply: String,
    }
    let answer: Answer = serde_json::from_str(data)?;
    Ok(serde_json::from_slice(&STANDARD.decode(answer.outcome.reply)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_reply_is_an_answer() {
        assert_eq!(parse_answer(r#"{"applied":"20","outcome":{"reply":"MTk="}}"#).ok(), Some(19));
        for data in [r#"{"outcome":{"rejection":"MTk="}}"#, r#"{"reason":"TOKEN_INVALID"}"#] {
            assert!(parse_answer(data).is_err(), "{data}");
        }
    }
}
