//! Spawns the tasks of a connection, and moves them to a low-priority thread while the connection is
//! throttled.

use crate::thread_priority::{Priority, lower_own_priority};
use quorate_tls::ConnectionInfo;
use quorate_transport::Background;
use std::{future::poll_fn, pin::Pin, sync::Arc, task::Poll};
use tokio::runtime::Handle;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Creates the lowest-priority runtime for throttled connections.
pub(super) fn lowest() -> Background {
    Background::with_priority(|| lower_own_priority(Priority::Lowest))
}

/// Spawns the tasks of one connection. While the connection [is throttled](ConnectionInfo::gives_way), they
/// run on a lowest-priority thread, where they delay no other work.
#[derive(Clone)]
pub struct ConnectionTasks {
    usual: Handle,
    giving_way: Option<(ConnectionInfo, Arc<Background>)>,
}

impl ConnectionTasks {
    /// Creates a spawner whose tasks always run on `runtime`.
    #[must_use]
    pub fn on(runtime: Handle) -> Self {
        Self { usual: runtime, giving_way: None }
    }

    pub(super) fn giving_way(self, connection: ConnectionInfo, lowest: Arc<Background>) -> Self {
        Self { giving_way: Some((connection, lowest)), ..self }
    }

    /// Spawns a task, which changes runtimes as the connection's throttling state changes.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.clone().place(Box::pin(task));
    }

    fn lowest(&self) -> Option<&Background> {
        self.giving_way.as_ref().filter(|(connection, _)| connection.gives_way()).map(|(_, lowest)| &**lowest)
    }

    fn place(self, mut task: Task) {
        let lowest = self.lowest().map(Background::handle);
        let gives_way = lowest.is_some();
        let usual = self.usual.clone();
        let task = async move {
            let has_ended = poll_fn(|context| {
                if self.lowest().is_some() != gives_way {
                    return Poll::Ready(false);
                }
                // Anything that the task spawns, such as a connection to a peer, may serve other clients and
                // outlive it, so it goes to the normal runtime.
                let _usual = gives_way.then(|| self.usual.enter());
                task.as_mut().poll(context).map(|()| true)
            });
            if !has_ended.await {
                self.place(task);
            }
        };
        match lowest {
            Some(lowest) => lowest.spawn(task),
            None => usual.spawn(task),
        };
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use rustix::process::getpriority_process;
    use std::sync::atomic::{AtomicBool, Ordering};
    use tokio::sync::{mpsc, oneshot};

    #[tokio::test]
    async fn a_task_gives_way_for_as_long_as_its_connection_does_and_what_it_starts_does_not() {
        let niceness = || getpriority_process(None).expect("the priority is readable");
        let (connection, gives_way) = (ConnectionInfo::new(None), Arc::<AtomicBool>::default());
        let asked = gives_way.clone();
        connection.give_way_while(move || asked.load(Ordering::Relaxed));
        let tasks = ConnectionTasks::on(Handle::current()).giving_way(connection, Arc::new(lowest()));
        let (ask, mut questions) = mpsc::channel::<oneshot::Sender<_>>(1);
        tasks.spawn(async move {
            while let Some(reply) = questions.recv().await {
                // The task may have been running when the test changed the throttling state.
                tokio::task::yield_now().await;
                let started = tokio::spawn(async move { niceness() }).await.expect("the child task does not panic");
                reply.send((niceness(), started)).expect("the receiver is alive");
            }
        });
        let usual = niceness();
        for (wanted, own) in [(false, usual), (true, 19), (false, usual)] {
            gives_way.store(wanted, Ordering::Relaxed);
            let (reply, answer) = oneshot::channel();
            ask.send(reply).await.expect("the task is running");
            assert_eq!(answer.await, Ok((own, usual)));
        }
    }
}
