//! The tasks that serve one connection, which change their thread while it gives way.

use crate::thread_priority::{Priority, lower_own_priority};
use quorate_tls::ConnectionInfo;
use quorate_transport::Background;
use std::{future::poll_fn, pin::Pin, sync::Arc, task::Poll};
use tokio::runtime::Handle;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The thread of connections that give way.
pub(super) fn lowest() -> Background {
    Background::with_priority(|| lower_own_priority(Priority::Lowest))
}

/// Starts tasks for a connection. While that [gives way](ConnectionInfo::gives_way) they run on a thread of the lowest
/// priority, where nobody else waits for them.
#[derive(Clone)]
pub struct ConnectionTasks {
    usual: Handle,
    giving_way: Option<(ConnectionInfo, Arc<Background>)>,
}

impl ConnectionTasks {
    /// Tasks that stay on this runtime.
    #[must_use]
    pub fn on(runtime: Handle) -> Self {
        Self { usual: runtime, giving_way: None }
    }

    pub(super) fn giving_way(self, connection: ConnectionInfo, lowest: Arc<Background>) -> Self {
        Self { giving_way: Some((connection, lowest)), ..self }
    }

    /// Starts one.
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
                // What it starts, such as a connection to another node, may serve others and outlive it.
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
        let niceness = || getpriority_process(None).expect("it is known");
        let (connection, gives_way) = (ConnectionInfo::new(None), Arc::<AtomicBool>::default());
        let asked = gives_way.clone();
        connection.give_way_while(move || asked.load(Ordering::Relaxed));
        let tasks = ConnectionTasks::on(Handle::current()).giving_way(connection, Arc::new(lowest()));
        let (ask, mut questions) = mpsc::channel::<oneshot::Sender<_>>(1);
        tasks.spawn(async move {
            while let Some(reply) = questions.recv().await {
                // It may have been running while the test changed its mind.
                tokio::task::yield_now().await;
                let started = tokio::spawn(async move { niceness() }).await.expect("it does not panic");
                reply.send((niceness(), started)).expect("the test listens");
            }
        });
        let usual = niceness();
        for (wanted, own) in [(false, usual), (true, 19), (false, usual)] {
            gives_way.store(wanted, Ordering::Relaxed);
            let (reply, answer) = oneshot::channel();
            ask.send(reply).await.expect("the task lives");
            assert_eq!(answer.await, Ok((own, usual)));
        }
    }
}
