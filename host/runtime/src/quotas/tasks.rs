//! Spawns the tasks of a connection, and moves them to a low-priority thread while the connection is
//! throttled.

use crate::thread_priority::{Priority, lower_own_priority};
use quorate_tls::ConnectionInfo;
use quorate_transport::Background;
use std::{future::poll_fn, pin::Pin, sync::Arc, task::Poll};
use tokio::runtime::Handle;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Creates the lowest-priority runtime for throttled connections.
pub(super) fn throttled_runtime() -> Background {
    Background::with_priority(|| lower_own_priority(Priority::Lowest))
}

/// Spawns the tasks of one connection. While the connection [is throttled](ConnectionInfo::is_throttled),
/// they run on a lowest-priority thread, where they delay no other work.
#[derive(Clone)]
pub struct ConnectionTasks {
    normal: Handle,
    throttling: Option<(ConnectionInfo, Arc<Background>)>,
}

impl ConnectionTasks {
    /// Creates a spawner whose tasks always run on `runtime`.
    #[must_use]
    pub fn on(runtime: Handle) -> Self {
        Self { normal: runtime, throttling: None }
    }

    pub(super) fn throttling(self, connection: ConnectionInfo, throttled_runtime: Arc<Background>) -> Self {
        Self { throttling: Some((connection, throttled_runtime)), ..self }
    }

    /// Spawns a task, which changes runtimes as the connection's throttling state changes.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.clone().spawn_on_current_priority(Box::pin(task));
    }

    fn runtime_if_throttled(&self) -> Option<&Background> {
        self.throttling
            .as_ref()
            .filter(|(connection, _)| connection.is_throttled())
            .map(|(_, throttled_runtime)| &**throttled_runtime)
    }

    fn spawn_on_current_priority(self, mut task: Task) {
        let throttled = self.runtime_if_throttled().map(Background::handle);
        let is_throttled = throttled.is_some();
        let normal = self.normal.clone();
        let task = async move {
            let has_ended = poll_fn(|context| {
                if self.runtime_if_throttled().is_some() != is_throttled {
                    return Poll::Ready(false);
                }
                // Anything that the task spawns, such as a connection to a peer, may serve other clients and
                // outlive it, so it goes to the normal runtime.
                let _normal = is_throttled.then(|| self.normal.enter());
                task.as_mut().poll(context).map(|()| true)
            });
            if !has_ended.await {
                self.spawn_on_current_priority(task);
            }
        };
        match throttled {
            Some(throttled) => throttled.spawn(task),
            None => normal.spawn(task),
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
    async fn throttling_moves_task_but_not_its_children_to_low_priority_runtime() {
        let niceness = || getpriority_process(None).expect("the priority is readable");
        let (connection, is_throttled) = (ConnectionInfo::new(None), Arc::<AtomicBool>::default());
        let flag = is_throttled.clone();
        connection.throttle_while(move || flag.load(Ordering::Relaxed));
        let tasks =
            ConnectionTasks::on(Handle::current()).throttling(connection, Arc::new(throttled_runtime()));
        let (requests, mut incoming) = mpsc::channel::<oneshot::Sender<_>>(1);
        tasks.spawn(async move {
            while let Some(reply) = incoming.recv().await {
                // The task may have been running when the test changed the throttling state.
                tokio::task::yield_now().await;
                let started =
                    tokio::spawn(async move { niceness() }).await.expect("the child task does not panic");
                reply.send((niceness(), started)).expect("the receiver is alive");
            }
        });
        let normal = niceness();
        for (wanted, expected) in [(false, normal), (true, 19), (false, normal)] {
            is_throttled.store(wanted, Ordering::Relaxed);
            let (reply, answer) = oneshot::channel();
            requests.send(reply).await.expect("the task is running");
            assert_eq!(answer.await, Ok((expected, normal)));
        }
    }
}
