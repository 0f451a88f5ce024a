//! Runs two systems in alternating time slices.
//!
//! The speed of a virtual machine's CPUs and disk can double within seconds. Much shorter slices expose both
//! systems to the same conditions. The inactive system is suspended with `SIGSTOP`, so that its background
//! work does not use the other system's time. Work that it has left to the kernel still continues, and its
//! clocks keep running.

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};
use std::{convert::Infallible, fs, time::Duration};
use tokio::time::interval;

/// How long one system runs before the other resumes. It is far below every system's election timeout. Two
/// seconds are a whole number of pairs of slices, so each system runs for exactly half of a workload.
const TIME_SLICE: Duration = Duration::from_millis(200);

/// A guard that keeps processes and their children suspended until it is dropped.
struct Suspended(Vec<Pid>);

impl Suspended {
    fn new(processes: &[u32]) -> Result<Self> {
        let mut suspended = Self(Vec::new());
        for process in processes {
            suspended.add(*process)?;
            // PostgreSQL has one child for each connection, so the children change, and any may exit.
            let children = fs::read_to_string(format!("/proc/{process}/task/{process}/children"))
                .context("cannot list the children of a process")?;
            for child in children.split_whitespace() {
                let _ = suspended.add(child.parse()?);
            }
        }
        Ok(suspended)
    }

    fn add(&mut self, process: u32) -> Result<()> {
        let process = Pid::from_raw(i32::try_from(process)?).context("invalid process ID 0")?;
        kill_process(process, Signal::STOP).context("a process has exited")?;
        self.0.push(process);
        Ok(())
    }
}

impl Drop for Suspended {
    fn drop(&mut self) {
        for process in &self.0 {
            // If the process has exited, the code that collects its results reports that.
            let _ = kill_process(*process, Signal::CONT);
        }
    }
}

/// Alternates between the processes of two systems until `work` completes. All processes resume when the
/// future completes or is dropped.
pub(super) async fn alternate_during<T>(
    systems: [&[u32]; 2],
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::select! {
        result = work => result,
        Err(error) = alternate(systems) => Err(error),
    }
}

async fn alternate(mut systems: [&[u32]; 2]) -> Result<Infallible> {
    let (mut ticker, mut _suspended) = (interval(TIME_SLICE), None);
    loop {
        ticker.tick().await;
        // The assignment suspends one system before dropping the old guard resumes the other.
        _suspended = Some(Suspended::new(systems[1])?);
        systems.reverse();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_cluster::wait::{WAIT_TIMEOUT, until};
    use std::{future::pending, process::Stdio};
    use tokio::{
        io::{AsyncBufReadExt, BufReader},
        process::{Child, Command},
    };

    /// Spawns a process that runs until its `Child` is dropped, and returns it with its PID.
    fn spawn_process() -> (Child, u32) {
        let child = Command::new("cat").stdin(Stdio::piped()).kill_on_drop(true).spawn().expect("cat");
        let pid = child.id().expect("the process is running");
        (child, pid)
    }

    async fn wait_until_stopped<const N: usize>(processes: [u32; N], expected: [bool; N]) -> Result<()> {
        let is_stopped = |process| {
            fs::read_to_string(format!("/proc/{process}/status"))
                .expect("the process exists")
                .contains("(stopped)")
        };
        until("the expected processes are suspended", WAIT_TIMEOUT, async || {
            let found = processes.map(is_stopped);
            if found == expected { Ok(()) } else { Err(format!("{found:?}")) }
        })
        .await?;
        Ok(())
    }

    #[tokio::test]
    async fn compared_systems_are_suspended_alternately_and_all_resume_afterwards() {
        let children = [(); 4].map(|()| spawn_process());
        let all = children.each_ref().map(|(_, pid)| *pid);
        let observe = async {
            for is_first_stopped in [false, true, false] {
                wait_until_stopped(
                    all,
                    [is_first_stopped, is_first_stopped, !is_first_stopped, !is_first_stopped],
                )
                .await?;
            }
            Ok(())
        };
        alternate_during([&all[..2], &all[2..]], observe).await.expect("the systems alternate");
        wait_until_stopped(all, [false; 4]).await.expect("all processes resume");
    }

    #[tokio::test]
    async fn children_are_suspended_with_their_parent() -> Result<()> {
        let mut shell = Command::new("sh");
        shell.args(["-c", "sh -c 'echo $$; exec cat'; exit"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut parent = shell.kill_on_drop(true).spawn()?;
        let mut lines = BufReader::new(parent.stdout.take().context("no output")?).lines();
        let both = [parent.id().context("no PID")?, lines.next_line().await?.context("no line")?.parse()?];
        let suspended = Suspended::new(&both[..1])?;
        wait_until_stopped(both, [true; 2]).await?;
        drop(suspended);
        wait_until_stopped(both, [false; 2]).await
    }

    #[tokio::test]
    async fn time_slicing_fails_if_a_process_has_exited_and_resumes_the_other_processes() {
        let children = [(); 2].map(|()| spawn_process());
        let [first, second] = children.each_ref().map(|(_, pid)| *pid);
        // Above Linux's maximum PID.
        let missing_pid = 1 << 23;
        let result = alternate_during([&[first, missing_pid], &[second]], pending::<Result<()>>()).await;
        assert_eq!(result.expect_err("the missing process is detected").to_string(), "a process has exited");
        wait_until_stopped([first, second], [false; 2]).await.expect("all processes resume");
    }
}
