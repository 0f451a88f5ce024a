//! Holding a distributed lock: renewal, loss and release.

use super::{
    Error, Result, submit,
    words::{line, milliseconds},
};
use crate::GroupHandle;
use bytes::Bytes;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep_until, timeout_at},
};

const RENEWALS_PER_LEASE: u32 = 3;

/// A lock that the group has granted.
pub(super) struct Grant {
    pub(super) group: GroupHandle,
    pub(super) name: Bytes,
    pub(super) token: u64,
    pub(super) lease: Duration,
}

impl Grant {
    /// Returns the start time of the lease, renewing it first if necessary. Returns `None` if the lease may
    /// have ended.
    pub(super) async fn confirm(&self, sent_at: Instant, is_queued: bool) -> Result<Option<Instant>> {
        if !is_queued && sent_at.elapsed() < self.lease / RENEWALS_PER_LEASE {
            return Ok(Some(sent_at));
        }
        // A waiter's lease began at an unknown time, and a slow request may have used up the lease.
        let sent_at = Instant::now();
        Ok((self.renew().await? && sent_at.elapsed() < self.lease).then_some(sent_at))
    }

    /// Returns `false` if the token no longer holds the lock.
    async fn renew(&self) -> Result<bool> {
        self.send("renew", &[&milliseconds(self.lease)]).await
    }

    async fn send(&self, verb: &str, arguments: &[&[u8]]) -> Result<bool> {
        let command = line(verb, &[&[&self.name[..], self.token.to_string().as_bytes()], arguments].concat());
        match submit(&self.group, command).await {
            Err(Error::Rejected(_)) => Ok(false),
            reply => reply.map(|_| true),
        }
    }

    /// Renews the lease if `auto_renew` is set, and runs until the lock is lost. A lease is measured from the
    /// time its request was sent, which is before the group starts it.
    async fn maintain(&self, mut sent_at: Instant, valid_until: &watch::Sender<Instant>, auto_renew: bool) {
        let mut end = sent_at + self.lease;
        loop {
            sleep_until(if auto_renew { end.min(sent_at + self.lease / RENEWALS_PER_LEASE) } else { end })
                .await;
            sent_at = Instant::now();
            if sent_at >= end {
                return;
            }
            match timeout_at(end, self.renew()).await {
                Ok(Ok(true)) if Instant::now() < end => {
                    end = sent_at + self.lease;
                    valid_until.send_replace(end);
                }
                Ok(Err(error)) => tracing::debug!(%error, "failed to renew a lock"),
                _ => return,
            }
        }
    }
}

/// The state that the guards of one acquisition share. Dropping it releases the lock.
#[derive(Debug)]
pub(super) struct Lease {
    token: u64,
    /// The end of the lease. The channel is closed when the lock is lost.
    valid_until: watch::Receiver<Instant>,
    task: JoinHandle<Result<()>>,
}

impl Lease {
    pub(super) fn start(grant: Grant, sent_at: Instant, auto_renew: bool) -> Arc<Self> {
        let (token, (sender, valid_until)) = (grant.token, watch::channel(sent_at + grant.lease));
        let task = tokio::spawn(async move {
            tokio::select! {
                biased;
                () = grant.maintain(sent_at, &sender, auto_renew) => return Err(Error::LockLost),
                () = sender.closed() => {}
            }
            if grant.send("release", &[]).await? { Ok(()) } else { Err(Error::LockLost) }
        });
        Arc::new(Self { token, valid_until, task })
    }
}

/// A held lock. Dropping the last guard of an acquisition releases the lock in the background.
#[derive(Debug)]
#[must_use = "dropping the guard releases the lock"]
pub struct LockGuard(pub(super) Arc<Lease>);

impl LockGuard {
    /// Returns the fencing token, which exceeds the tokens of all earlier holders of this lock.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.0.token
    }

    /// Returns whether the lease is valid according to the local clock. Only the fencing token protects a resource
    /// from a process that pauses after this check.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.0.valid_until.has_changed().is_ok() && Instant::now() < *self.0.valid_until.borrow()
    }

    /// Completes when a renewal is rejected, or the lease ends without one. The cluster need not be reachable.
    pub async fn lost(&self) {
        let mut valid_until = self.0.valid_until.clone();
        while valid_until.changed().await.is_ok() {}
    }

    /// Drops this guard. If it was the last one, waits until the group has released the lock.
    ///
    /// # Errors
    /// Returns [`Error::LockLost`] if the lease had ended. After any other error, the lock expires with its lease.
    pub async fn release(self) -> Result<()> {
        let is_held = self.is_held();
        let Some(Lease { valid_until, task, .. }) = Arc::into_inner(self.0) else {
            return if is_held { Ok(()) } else { Err(Error::LockLost) };
        };
        drop(valid_until);
        task.await.unwrap_or(Err(Error::LockLost))
    }
}
