//! Limits the concurrent connections of a protocol. A bounded number of excess connections receive an error,
//! and the rest are closed.

use crate::guarded::Guarded;
use crate::log_throttle::LogThrottle;
use crate::refusal::{Kind, Refusal};
use std::mem;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of excess connections that are kept open to receive an error. Further ones are closed
/// immediately.
pub(crate) const REFUSED_AT_ONCE_MAX: usize = 64;
/// How long an excess connection stays open to send a request and receive the error.
pub(crate) const REFUSED_PATIENCE: Duration = Duration::from_secs(3);

/// Enforces the connection limit of one protocol.
#[derive(Debug)]
pub(crate) struct Places {
    protocol: &'static str,
    max: usize,
    free: Arc<Semaphore>,
    /// The permits for excess connections, which only receive an error.
    refusing: Arc<Semaphore>,
    refused: Guarded<Refused>,
}

/// Counts and logs the connections refused because of the limit.
#[derive(Debug, Default)]
struct Refused {
    count: u64,
    /// The value of `count` at the last log message.
    logged: u64,
    log_interval: LogThrottle,
}

/// A permit that a connection holds for its lifetime.
#[derive(Debug)]
pub(crate) struct Place {
    is_served: bool,
    _permit: OwnedSemaphorePermit,
}

impl Place {
    /// Returns whether the connection is within the limit. Otherwise it only receives an error.
    pub(crate) fn is_served(&self) -> bool {
        self.is_served
    }
}

impl Places {
    pub(crate) fn new(protocol: &'static str, max: usize) -> Self {
        Self {
            protocol,
            max,
            free: Arc::new(Semaphore::new(max)),
            refusing: Arc::new(Semaphore::new(REFUSED_AT_ONCE_MAX)),
            refused: Guarded::default(),
        }
    }

    /// Acquires a permit for a new connection. Returns `None` if the connection must be closed immediately.
    pub(crate) fn take(&self) -> Option<Place> {
        if let Ok(permit) = self.free.clone().try_acquire_owned() {
            return Some(Place { is_served: true, _permit: permit });
        }
        self.note_refused();
        let permit = self.refusing.clone().try_acquire_owned().ok()?;
        Some(Place { is_served: false, _permit: permit })
    }

    fn note_refused(&self) {
        let refused = &mut *self.refused.lock();
        refused.count += 1;
        if refused.log_interval.should_log() {
            let since = refused.count - mem::replace(&mut refused.logged, refused.count);
            tracing::warn!(protocol = self.protocol, refused = since, "{}", self.refusal());
        }
    }

    /// Returns the error for a connection that exceeds the limit.
    pub(crate) fn refusal(&self) -> Refusal {
        let Self { protocol, max, .. } = self;
        Kind::Unavailable.because(format!(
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
    pub(crate) fn taken(&self) -> u64 {
        self.max.saturating_sub(self.free.available_permits()) as u64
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
    fn one_too_many_is_told_so_until_a_place_is_free() {
        let places = Places::new("gRPC", 2);
        let is_served = |place: &Option<Place>| place.as_ref().map(Place::is_served);
        let mut served = vec![places.take(), places.take()];
        assert!(served.iter().all(|place| is_served(place) == Some(true)));
        let refused: Vec<_> = (0..REFUSED_AT_ONCE_MAX).map(|_| places.take()).collect();
        assert!(refused.iter().all(|place| is_served(place) == Some(false)));
        assert!(places.take().is_none(), "the number of excess connections is bounded too");
        assert_eq!((places.taken(), places.refused()), (2, REFUSED_AT_ONCE_MAX as u64 + 1));
        assert!(places.refusal().message.contains("limit of 2 connections over gRPC"));
        served.pop();
        assert_eq!(places.taken(), 1);
        assert_eq!(is_served(&places.take()), Some(true));
    }
}
