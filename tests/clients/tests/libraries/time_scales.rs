//! The time scales of the scripted scenarios. Each is far from the next, so that delays do not change a result.

use std::time::Duration;

/// The timeout of a call that has the same result however far it gets.
pub(crate) const SHORT_TIMEOUT_MS: u64 = 1_000;

/// How long every library waits for a response before it tries another node. A library cannot distinguish its own
/// delay from a silent node, so this is the time that a driver has for one round trip.
pub(crate) const SILENCE_MS: u64 = 2_000;

/// Well above [`SILENCE_MS`], and above several of the longest retry delays.
pub(crate) const SLOW: Duration = Duration::from_secs(5);

/// The timeout of a call that must reach a node before it expires. Libraries wait for a response for at most a quarter
/// of the timeout, so a shorter one would leave less than [`SILENCE_MS`] for a round trip.
pub(crate) const EXPIRING_TIMEOUT_MS: u64 = 4 * SILENCE_MS;

/// How late a library may act on one of its timers. A library that leaves a frozen node only when a keep-alive ping
/// fails takes 10 s, which must exceed the sum of this and [`SILENCE_MS`].
pub(crate) const LATENESS_MAX: Duration = Duration::from_secs(7);
