//! Exposes routing keys, their positions, and the bounds of a range. Only a plugin that uses these methods
//! imports the `range` interface.

use crate::{Context, Host, backend};
use std::borrow::Cow;

/// The positions that a range owns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bounds {
    /// The lowest position, inclusive.
    pub start: Vec<u8>,
    /// The end, exclusive, or `None` for the last range.
    pub end: Option<Vec<u8>>,
}

impl Bounds {
    /// The bounds of an unsharded group.
    pub const ALL: Self = Self { start: Vec::new(), end: None };

    /// Returns whether `position` is within the bounds.
    #[must_use]
    pub fn contains(&self, position: &[u8]) -> bool {
        *self.start <= *position && self.end.as_deref().is_none_or(|end| position < end)
    }
}

impl Host {
    /// Returns the routing key of the current command or query, if it has one.
    #[must_use]
    pub fn routing_key(&self) -> Option<Vec<u8>> {
        backend::routing_key()
    }

    /// Returns the position of a routing key. In a hashed group, this is eight bytes of the key's hash,
    /// followed by the key. In other groups, it is the key itself, and only an instance's first call reaches
    /// the host.
    #[must_use]
    pub fn position_of<'key>(&self, key: &'key [u8]) -> Cow<'key, [u8]> {
        backend::position(key)
    }

    /// Returns whether the group is hashed, so that positions are not in key order.
    #[must_use]
    pub fn is_hashed(&self) -> bool {
        !backend::position(&[]).is_empty()
    }

    /// Returns the positions that this range owns.
    #[must_use]
    pub fn bounds(&self) -> Bounds {
        backend::bounds()
    }
}

impl Context {
    /// Returns whether this range owns `position`. Only the first call in a log entry reaches the host.
    ///
    /// The host checks only the routing key, so reject commands that name other keys outside the range.
    #[must_use]
    pub fn owns(&self, position: &[u8]) -> bool {
        match self.position().index {
            // `release` and `adopt` have no log index, and change the bounds, so they bypass the cache.
            0 => self.bounds().contains(position),
            entry => backend::owns(entry, position),
        }
    }
}
