//! Simulates range splits and merges in the test harnesses.

use super::harness::Harness;
use super::host::{Phase, run_with_host};
use super::outcome::panic_message;
use crate::resharding::{run_adopt, run_release};
use crate::{Bounds, Context, Release, SnapshotReader};
use std::panic::{self, AssertUnwindSafe};
use std::{io, mem};

/// The state that one range has released during a split or merge, for another range to adopt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slice {
    /// The positions that the slice covers. The start is the new border.
    pub bounds: Bounds,
    /// The log time of the release, in milliseconds.
    pub time_ms: u64,
    /// The bytes that the machine wrote.
    pub bytes: Vec<u8>,
}

impl Harness {
    pub(super) fn release(
        &mut self,
        floor: &[u8],
        bytes: u32,
        release: impl FnOnce(&Context, &mut Release) -> io::Result<Vec<u8>>,
    ) -> Result<Slice, String> {
        assert!(self.host.bounds.contains(floor), "the floor is outside the range");
        self.atomically(|harness| {
            let host = &mut harness.host;
            let time_ms = host.position.time_ms;
            host.snapshot.clear();
            let start =
                run_with_host(host, Phase::Release, || run_release(time_ms, floor.to_vec(), bytes, release))?;
            if *start < *floor || !host.bounds.contains(&start) {
                return Err(format!(
                    "the border \"{}\" is below the floor or outside the range",
                    start.escape_ascii()
                ));
            }
            let end = host.bounds.end.replace(start.clone());
            Ok(Slice { bounds: Bounds { start, end }, time_ms, bytes: mem::take(&mut host.snapshot) })
        })
    }

    pub(super) fn adopt(
        &mut self,
        slice: &Slice,
        adopt: impl FnOnce(&Context, &mut SnapshotReader) -> io::Result<()>,
    ) -> Result<(), String> {
        let (own, added) = (self.host.bounds.clone(), slice.bounds.clone());
        let bounds = if own == Bounds::ALL {
            added
        } else if added.end.as_ref() == Some(&own.start) {
            Bounds { start: added.start, ..own }
        } else {
            assert!(own.end == Some(added.start), "the slice is not adjacent to the range");
            Bounds { end: added.end, ..own }
        };
        self.atomically(|harness| {
            let host = &mut harness.host;
            let time_ms = host.position.time_ms.max(slice.time_ms);
            (host.bounds, host.position.time_ms) = (bounds, time_ms);
            (host.snapshot, host.snapshot_read) = (slice.bytes.clone(), 0);
            run_with_host(host, Phase::Adopt, || run_adopt(time_ms, adopt))
        })
    }

    /// Runs one log entry, and undoes it after an error or a panic.
    fn atomically<T>(&mut self, entry: impl FnOnce(&mut Self) -> Result<T, String>) -> Result<T, String> {
        self.next_entry();
        let before = self.host.clone();
        panic::catch_unwind(AssertUnwindSafe(|| entry(self)))
            .unwrap_or_else(|payload| Err(format!("panicked: {}", panic_message(payload.as_ref()))))
            .inspect_err(|_| self.host = before)
    }
}

/// Defines `split_off` and `merge_into` for both harnesses, in terms of their `release` and `adopt`.
macro_rules! resharding_methods {
    () => {
        /// Moves the state from `position` upwards to a new range, one position at a time.
        ///
        /// # Errors
        /// Returns the first error of [`release`](Self::release) or [`adopt`](Self::adopt).
        pub fn split_off(&mut self, position: impl AsRef<[u8]>) -> Result<Self, String> {
            let mut upper = Self::new();
            upper.harness.host.is_hashed = self.harness.host.is_hashed;
            self.move_to(&mut upper, position.as_ref())?;
            Ok(upper)
        }

        /// Moves all state to the upper neighbor, one position at a time.
        ///
        /// # Errors
        /// Returns the first error of [`release`](Self::release) or [`adopt`](Self::adopt).
        pub fn merge_into(&mut self, upper: &mut Self) -> Result<(), String> {
            self.move_to(upper, &self.bounds().start.clone())
        }

        fn move_to(&mut self, upper: &mut Self, floor: &[u8]) -> Result<(), String> {
            while self.bounds().end.as_deref() != Some(floor) {
                upper.adopt(&self.release(floor, 1)?)?;
            }
            Ok(())
        }
    };
}
pub(super) use resharding_methods;
