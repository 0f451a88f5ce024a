//! Holds each read until its index has been applied, and then passes it to an observer.

use super::{ApplyEffect, NotServed, effect::Effects};
use quorate_replica::Replica;
use std::mem;

/// A read that may be answered once `index` is applied.
pub(super) struct Read<W> {
    pub(super) index: u64,
    pub(super) who: W,
    pub(super) wants_state: bool,
}

/// The reads whose index has not been applied yet.
pub(super) struct Reads<W>(Vec<Read<W>>);

impl<W> Default for Reads<W> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<W> Reads<W> {
    /// Serves the read if its index has been applied, and queues it otherwise.
    pub(super) fn take(&mut self, replica: &Replica, read: Read<W>, effects: &mut Effects<W>) {
        if replica.applied().index < read.index {
            self.0.push(read);
            return;
        }
        let who = read.who;
        effects.push(if !read.wants_state {
            ApplyEffect::Reached(who)
        } else {
            match replica.read_point() {
                Ok(point) => ApplyEffect::Query { point, who },
                Err(fault) => {
                    ApplyEffect::Refused { who, why: NotServed::Unreadable { why: fault.to_string() } }
                }
            }
        });
    }

    /// Serves all queued reads whose index has been applied.
    pub(super) fn flush(&mut self, replica: &Replica, effects: &mut Effects<W>) {
        let applied = replica.applied().index;
        if self.0.iter().all(|read| read.index > applied) {
            return;
        }
        for read in mem::take(&mut self.0) {
            // A read that is not ready yet is queued again.
            self.take(replica, read, effects);
        }
    }

    /// Fails all queued reads.
    pub(super) fn refuse_all(&mut self, why: &NotServed, effects: &mut Effects<W>) {
        let refused = mem::take(&mut self.0).into_iter();
        effects.extend(refused.map(|read| ApplyEffect::Refused { who: read.who, why: why.clone() }));
    }
}
