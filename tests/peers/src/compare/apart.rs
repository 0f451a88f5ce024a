//! Rounds in which one system runs after the other: three nodes on empty folders, warmed up, then every load.

use super::{
    Arguments, WARM_UP,
    table::{self, LeftOut, Measured},
};
use crate::{
    figures::{Figures, say},
    load::Timed,
    systems::System,
};
use anyhow::Result;

pub(super) async fn run(
    arguments: &Arguments,
    quorate: Measured,
    others: Vec<Measured>,
    mut left_out: LeftOut,
) -> Result<()> {
    let mut measured = vec![quorate];
    measured.extend(others);
    for round in 0..arguments.rounds {
        // Each is first as often as the others.
        let first = round as usize % measured.len();
        measured.rotate_left(first);
        let mut failed = Vec::new();
        for one in &mut measured {
            say(&format!("round {} of {}: {}", round + 1, arguments.rounds, one.system.title()));
            match measure(one.system, arguments).await {
                Ok((figures, memory)) => {
                    one.rounds.push(figures);
                    one.memory_bytes.push(memory);
                }
                Err(error) if one.system == System::Quorate => return Err(error.context("Quorate failed")),
                Err(error) => failed.push((one.system, error)),
            }
        }
        measured.rotate_right(first);
        measured.retain(|one| failed.iter().all(|(system, _)| one.system != *system));
        left_out.extend(failed);
    }
    table::print(&arguments.loads, &measured, &left_out);
    Ok(())
}

/// The figures of each load, and the memory of a node after them, in bytes.
async fn measure(system: System, arguments: &Arguments) -> Result<(Vec<Figures>, u64)> {
    let started = system.start(&arguments.shape).await?;
    let mut generator = started.generator(&arguments.shape)?;
    generator.run(WARM_UP).await?;
    let mut figures = Vec::new();
    for load in &arguments.loads {
        figures.push(generator.run(Timed { load: system.nearest(*load), seconds: arguments.seconds }).await?);
    }
    drop(generator);
    let memory = started.nodes.memory_bytes()?;
    drop(started);
    // What one system wrote must not slow the next.
    rustix::fs::sync();
    Ok((figures, memory))
}
