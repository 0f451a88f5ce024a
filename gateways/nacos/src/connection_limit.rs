//! Limits the concurrent connections of a protocol. A bounded number of excess connections receive an error,
//! and the rest are closed.

use crate::guarded::Guarded;
use crate::log_throttle::LogThrottle;
use crate::refusal::{Refusal, RefusalKind};
use std::mem;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of excess connections that are kept open to receive an error. Further ones are closed
/// immediately.
pub(crate) const EXCESS_CONNECTIONS_MAX: usize = 64;
/// How long an excess connection stays open to send a request and receive the error.
pub(crate) const EXCESS_CONNECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Enforces the connection limit of one protocol.
#[derive(Debug)]
pub(crate) struct ConnectionLimiter {
    protocol: &'static str,
    max: usize,
    permits: Arc<Semaphore>,
    /// The permits for excess connections, which only receive an error.
    excess_permits: Arc<Semaphore>,
    refused: Guarded<RefusalCounter>,
}

/// Counts and logs the connections refused because of the limit.
#[derive(Debug, Default)]
struct RefusalCounter {
    count: u64,
    /// The value of `count` at the last log message.
    logged_count: u64,
    log_throttle: LogThrottle,
}

/// A permit that a connection holds for its lifetime.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    is_served: bool,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionPermit {
    /// Returns whether the connection is within the limit. Otherwise it only receives an error.
    pub(crate) fn is_served(&self) -> bool {
        self.is_served
    }
}

impl ConnectionLimiter {
    pub(crate) fn new(protocol: &'static str, max: usize) -> Self {
        Self {
            protocol,
            max,
            permits: Arc::new(Semaphore::new(max)),
            excess_permits: Arc::new(Semaphore::new(EXCESS_CONNECTIONS_MAX)),
            refused: Guarded::default(),
        }
    }

    /// Acquires a permit for a new connection. Returns `None` if the connection must be closed immediately.
    pub(crate) fn try_acquire(&self) -> Option<ConnectionPermit> {
        if let Ok(permit) = self.permits.clone().try_acquire_owned() {
            return Some(ConnectionPermit { is_served: true, _permit: permit });
        }
        self.record_refusal();
        let permit = self.excess_permits.clone().try_acquire_owned().ok()?;
        Some(ConnectionPermit { is_served: false, _permit: permit })
    }

    fn record_refusal(&self) {
        let refused = &mut *self.refused.lock();
        refused.count += 1;
        if refused.log_throttle.should_log() {
            let newly_refused = refused.count - mem::replace(&mut refused.logged_count, refused.count);
            tracing::warn!(protocol = self.protocol, refused = newly_refused, "{}", self.refusal());
        }
    }

    /// Returns the error for a connection that exceeds the limit.
    pub(crate) fn refusal(&self) -> Refusal {
        let Self { protocol, max, .. } = self;
        RefusalKind::Unavailable.with_message(format!(
            "this gateway has reached its limit of {max} connections over {protocol}; use another \
             gateway, or raise --connections-max"
        ))
    }

    pub(crate) fn protocol(&self) -> &'static str {
        self.protocol
    }

    pub(crate) fn max(&self) -> u64 {
        self.max as u64
    }

    /// Returns the number of connections currently being served.
    pub(crate) fn active(&self) -> u64 {
        self.max.saturating_sub(self.permits.available_permits()) as u64
    }

    /// Returns the total number of connections refused because of the limit.
    pub(crate) fn refused(&self) -> u64 {
        self.refused.lock().count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_connections_are_refused_until_a_permit_is_free() {
        let limiter = ConnectionLimiter::new("gRPC", 2);
        let is_served = |permit: &Option<ConnectionPermit>| permit.as_ref().map(ConnectionPermit::is_served);
        let mut served = vec![limiter.try_acquire(), limiter.try_acquire()];
        assert!(served.iter().all(|permit| is_served(permit) == Some(true)));
        let refused: Vec<_> = (0..EXCESS_CONNECTIONS_MAX).map(|_| limiter.try_acquire()).collect();
        assert!(refused.iter().all(|permit| is_served(permit) == Some(false)));
        assert!(limiter.try_acquire().is_none(), "the number of excess connections is bounded too");
        assert_eq!((limiter.active(), limiter.refused()), (2, EXCESS_CONNECTIONS_MAX as u64 + 1));
        assert!(limiter.refusal().message.contains("limit of 2 connections over gRPC"));
        served.pop();
        assert_eq!(limiter.active(), 1);
        assert_eq!(is_served(&limiter.try_acquire()), Some(true));
    }
}
