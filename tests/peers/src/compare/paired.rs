//! Rounds in which Quorate and one other system carry out each load at the same time, in short turns.

use super::{
    Arguments, WARM_UP,
    table::{self, LeftOut, Measured},
    turns::in_turns,
};
use crate::{
    figures::{Figures, say},
    load::{Load, Timed},
    systems::System,
};
use anyhow::{Context, Result, ensure};
use futures::FutureExt;
use std::fmt;

/// Whose fault an error is.
#[derive(Debug, PartialEq, Eq)]
struct Failed(System);

impl fmt::Display for Failed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} failed", self.0.title())
    }
}

pub(super) async fn run(
    arguments: &Arguments,
    quorate: &Measured,
    others: Vec<Measured>,
    mut left_out: LeftOut,
) -> Result<()> {
    let mut pairs: Vec<[Measured; 2]> = others.into_iter().map(|other| [quorate.clone(), other]).collect();
    for round in 0..arguments.rounds {
        for mut pair in std::mem::take(&mut pairs) {
            let other = pair[1].system;
            say(&format!("round {} of {}: paired with {}", round + 1, arguments.rounds, other.title()));
            // Who is started first changes from round to round.
            let first = round as usize % pair.len();
            pair.rotate_left(first);
            match measure(pair.each_ref().map(|one| one.system), arguments).await {
                Ok(figures) => {
                    pair.iter_mut().zip(figures).for_each(|(one, figures)| one.rounds.push(figures));
                    pair.rotate_right(first);
                    pairs.push(pair);
                }
                Err(error) if error.downcast_ref() == Some(&Failed(System::Quorate)) => return Err(error),
                Err(error) => left_out.push((other, error)),
            }
            // What one pair wrote must not slow the next.
            rustix::fs::sync();
        }
    }
    table::print_paired(&arguments.loads, &pairs, &left_out);
    ensure!(!pairs.is_empty(), "no pair could be measured");
    Ok(())
}

/// For each system, the figures of each load.
async fn measure([one, other]: [System; 2], arguments: &Arguments) -> Result<[Vec<Figures>; 2]> {
    let started = (
        one.start(&arguments.shape).await.context(Failed(one))?,
        other.start(&arguments.shape).await.context(Failed(other))?,
    );
    let mut generators = (
        started.0.generator(&arguments.shape).context(Failed(one))?,
        started.1.generator(&arguments.shape).context(Failed(other))?,
    );
    let processes = [generators.0.processes(), generators.1.processes()];
    let mut both = async |load: Load, seconds: u32| {
        let timed = |system: System| Timed { load: system.nearest(load), seconds };
        let ones = generators.0.run(timed(one)).map(|figures| figures.context(Failed(one)));
        let others = generators.1.run(timed(other)).map(|figures| figures.context(Failed(other)));
        tokio::try_join!(ones, others)
    };
    // Not in turns: one has a leader and its keys seconds before the other.
    both(WARM_UP.load, 1).await?;
    let figures = in_turns([&processes[0], &processes[1]], async {
        both(WARM_UP.load, 2 * WARM_UP.seconds).await?;
        let (mut ones, mut others) = (Vec::new(), Vec::new());
        for load in &arguments.loads {
            let figures = both(*load, 2 * arguments.seconds).await?;
            ones.push(figures.0.of_half_the_time());
            others.push(figures.1.of_half_the_time());
        }
        Ok([ones, others])
    })
    .await?;
    drop(generators);
    // A node that has ended holds no memory. Its system would have been faster without it.
    started.0.nodes.memory_bytes().context(Failed(one))?;
    started.1.nodes.memory_bytes().context(Failed(other))?;
    Ok(figures)
}
