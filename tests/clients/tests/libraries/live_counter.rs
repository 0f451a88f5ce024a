//! Checks the live query of a number that only grows.

use quorate_client_conformance::{Client, Stream};
use std::cell::Cell;

pub(crate) struct LiveCounter {
    answers: Stream,
    value: Cell<u64>,
}

impl LiveCounter {
    /// Opens a live query whose answer is still 0.
    pub(crate) async fn open(client: &Client, query: &str) -> Self {
        let answers = client.live(query).await;
        answers.yields(&["reply 0"]).await;
        Self { answers, value: Cell::new(0) }
    }

    /// Reads up to `target`. Values may be skipped, but none may repeat or go back, even after a reconnection.
    pub(crate) async fn reaches(&self, target: u64) {
        while self.value.get() < target {
            let answer = self.answers.next().await.is("reply");
            let previous = self.value.replace(answer.number());
            assert!((previous + 1..=target).contains(&answer.number()), "after {previous}: {answer}");
        }
    }
}
