//! What the person who waits is told: lines, and a bar where they are seen on a terminal.

use crate::outcomes::Outcomes;
use indicatif::{ProgressBar, ProgressStyle};
use std::{
    io::{self, Write},
    time::Duration,
};

/// How often a bar is drawn.
const REFRESH: Duration = Duration::from_millis(100);

/// Tells what happens.
#[derive(Clone, Copy)]
pub(crate) struct Progress {
    tells: bool,
}

impl Progress {
    /// Tells it to standard error, or nobody.
    pub(crate) fn new(tells: bool) -> Self {
        Self { tells }
    }

    /// Says what happens now.
    pub(crate) fn line(self, text: &str) {
        if self.tells {
            // Standard error may be gone, which is no reason to end.
            let _ = writeln!(io::stderr().lock(), "{text}");
        }
    }

    /// Something that takes so many commands.
    pub(crate) fn phase(self, total: u64) -> Phase {
        let style =
            ProgressStyle::with_template("{bar:30} {percent:>3}%  {human_pos} of {human_len}  {elapsed}");
        // Nothing is drawn when standard error is no terminal.
        let bar = ProgressBar::new(total).with_style(style.expect("the template is a constant"));
        Phase { progress: self, bar }
    }
}

/// A bar, while it is drawn.
pub(crate) struct Phase {
    progress: Progress,
    bar: ProgressBar,
}

impl Phase {
    /// Says what happened.
    pub(crate) fn line(&self, text: &str) {
        self.bar.suspend(|| self.progress.line(text));
    }

    /// Draws how far it is, for ever.
    pub(crate) async fn draw(&self, outcomes: &Outcomes) {
        let mut decided = outcomes.watch_decided();
        loop {
            let now = *decided.borrow_and_update();
            self.bar.set_position(now);
            tokio::time::sleep(REFRESH).await;
        }
    }
}

impl Drop for Phase {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
