//! Re-reads services that have changed, and notifies their subscribers.

use super::Naming;
use crate::audience::Listener;
use crate::connections::Subject;
use crate::refusal::Kind;
use crate::upstream::{News, follow};
use nacos_rules::naming::{ServiceName, View};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The delay before a changed service is read, so that changes close together are read in one query.
const GATHERED: Duration = Duration::from_millis(50);
/// The minimum time between two reads of the same service.
const APART: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_secs(1);

impl Naming {
    /// Watches the group, and notifies the subscribers of each changed service. Never returns.
    pub(crate) async fn tell_news(&self) {
        let (client, group) = (self.itself.client().clone(), self.group.clone());
        tokio::join!(follow(client, group, |news| self.has_changed(news)), self.read_what_changed());
    }

    fn has_changed(&self, news: News<ServiceName>) {
        let names = match news {
            News::Changed(names) => Some(names),
            News::Anything => {
                // The group may have been re-created: check the lease now.
                self.is_forgotten.notify_one();
                None
            }
        };
        let names = self.audience.heard(names);
        if names.is_empty() {
            return;
        }
        let mut due = self.due.lock();
        let at = Instant::now() + GATHERED;
        for name in names {
            due.entry(name).or_insert(at);
        }
        drop(due);
        self.is_due.notify_one();
    }

    async fn read_what_changed(&self) {
        let mut read: HashMap<ServiceName, Instant> = HashMap::new();
        loop {
            let now = Instant::now();
            read.retain(|_, at| *at + APART > now);
            let ready_at =
                |name: &ServiceName, at: Instant| read.get(name).map_or(at, |read| at.max(*read + APART));
            let next = self.due.lock().iter().map(|(name, at)| ready_at(name, *at)).min();
            match next {
                Some(next) if next <= now => {}
                Some(next) => {
                    tokio::select! {
                        () = sleep_until(next) => {}
                        () = self.is_due.notified() => {}
                    }
                    continue;
                }
                None => {
                    self.is_due.notified().await;
                    continue;
                }
            }
            let mut names = Vec::new();
            self.due.lock().retain(|name, at| {
                let is_ready = ready_at(name, *at) <= now;
                if is_ready {
                    names.push(name.clone());
                }
                !is_ready
            });
            read.extend(names.iter().map(|name| (name.clone(), now)));
            self.tell_of(names).await;
        }
    }

    /// Reads the changed services, and notifies their subscribers. Services that cannot be read are retried
    /// later.
    async fn tell_of(&self, names: Vec<ServiceName>) {
        let mut parts = vec![names];
        while let Some(names) = parts.pop() {
            match self.views(&self.itself, names.clone()).await {
                Ok(views) => views.into_iter().for_each(|view| self.tell(view)),
                // Split the batch, so that one service that exceeds the reply size limit does not block the
                // others.
                Err(refusal) if refusal.kind == Kind::Internal && names.len() > 1 => {
                    let (some, others) = names.split_at(names.len() / 2);
                    parts.extend([some.to_vec(), others.to_vec()]);
                }
                Err(refusal) => {
                    let first = names.first().map(|service| service.name.as_str()).unwrap_or_default();
                    tracing::warn!(first, "failed to read changed services: {refusal}");
                    let later = Instant::now() + PAUSE;
                    let mut due = self.due.lock();
                    names.into_iter().for_each(|name| {
                        due.entry(name).or_insert(later);
                    });
                }
            }
        }
    }

    fn tell(&self, view: View) {
        let view = Arc::new(view);
        self.know(&view);
        for listener in self.audience.of(&view.service) {
            if let Listener::Connection(connection) = listener {
                connection.has_changed(Subject::Service(view.service.clone()), 0);
            }
        }
    }
}
