//! Runs two systems in alternating time slices.
//!
//! The speed of a virtual machine's CPUs and disk can double within seconds. Much shorter slices expose both
//! systems to the same conditions. The inactive system is suspended with `SIGSTOP`, so that its background
//! work does not use the other system's time. Work that it has left to the kernel still continues, and its
//! clocks keep running.

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};
use std::{convert::Infallible, time::Duration};
use tokio::time::interval;

/// Far below every system's election timeout. Two seconds are a multiple of two slices, so each system runs
/// for exactly half of a workload.
const TURN: Duration = Duration::from_millis(200);

/// A guard that keeps processes suspended until it is dropped.
struct Stopped(Vec<Pid>);

impl Stopped {
    fn new(processes: &[u32]) -> Result<Self> {
        let mut stopped = Self(Vec::new());
        for process in processes {
            let process = Pid::from_raw(i32::try_from(*process)?).context("invalid process ID 0")?;
            kill_process(process, Signal::STOP).context("a process has exited")?;
            stopped.0.push(process);
        }
        Ok(stopped)
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        for process in &self.0 {
            // If the process has exited, the code that collects its results reports that.
            let _ = kill_process(*process, Signal::CONT);
        }
    }
}

/// Alternates between the processes of two systems until `work` completes. All processes resume when the
/// future completes or is dropped.
pub(super) async fn in_turns<T>(systems: [&[u32]; 2], work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        done = work => done,
        Err(error) = alternate(systems) => Err(error),
    }
}

async fn alternate(mut systems: [&[u32]; 2]) -> Result<Infallible> {
    let (mut turns, mut _waiting) = (interval(TURN), None);
    loop {
        turns.tick().await;
        // The assignment suspends one system before dropping the old guard resumes the other.
        _waiting = Some(Stopped::new(systems[1])?);
        systems.reverse();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_cluster::wait::{WAIT_TIMEOUT, until};
    use std::{fs, future::pending, process::Stdio};
    use tokio::process::{Child, Command};

    /// Spawns a process that runs until its `Child` is dropped, and returns it with its PID.
    fn process() -> (Child, u32) {
        let child = Command::new("cat").stdin(Stdio::piped()).kill_on_drop(true).spawn().expect("cat");
        let number = child.id().expect("the process is running");
        (child, number)
    }

    async fn until_stopped<const N: usize>(processes: [u32; N], wanted: [bool; N]) -> Result<()> {
        let is_stopped = |process| {
            fs::read_to_string(format!("/proc/{process}/status")).expect("the process exists").contains("(stopped)")
        };
        until("the expected processes are suspended", WAIT_TIMEOUT, async || {
            let found = processes.map(is_stopped);
            if found == wanted { Ok(()) } else { Err(format!("{found:?}")) }
        })
        .await?;
        Ok(())
    }

    #[tokio::test]
    async fn all_processes_of_one_system_stand_while_the_other_runs_and_none_afterwards() {
        let children = [(); 4].map(|()| process());
        let all = children.each_ref().map(|(_, number)| *number);
        let seen = async {
            for first_stands in [false, true, false] {
                until_stopped(all, [first_stands, first_stands, !first_stands, !first_stands]).await?;
            }
            Ok(())
        };
        in_turns([&all[..2], &all[2..]], seen).await.expect("the systems alternate");
        until_stopped(all, [false; 4]).await.expect("all processes resume");
    }

    #[tokio::test]
    async fn a_process_that_is_gone_ends_the_turns_and_leaves_nobody_standing() {
        let children = [(); 2].map(|()| process());
        let [one, other] = children.each_ref().map(|(_, number)| *number);
        // Above Linux's maximum PID.
        let gone = 1 << 23;
        let ended = in_turns([&[one, gone], &[other]], pending::<Result<()>>()).await;
        assert_eq!(ended.expect_err("the missing process is detected").to_string(), "a process has exited");
        until_stopped([one, other], [false; 2]).await.expect("all processes resume");
    }
}
