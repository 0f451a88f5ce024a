//! Decides when a profiled call's stack is sampled. It depends only on fuel, so a profile is the same on every machine.
//!
//! The engine calls back at every function entry and loop header. The fuel that it reports there is only as recent as the
//! last call or return, so a loop without calls seems free until it ends. The sampler therefore reads the stack inside
//! such a loop as soon as a sample may be due, and uses it once the loop's fuel shows.

use super::Frame;

/// The fuel between two samples, at the start of a call. They are primes, so that they do not match a loop's cost.
const COMPILED_INTERVAL_FUEL: u64 = 503;
const INTERPRETED_INTERVAL_FUEL: u64 = 5_003;
/// The interval grows by the call's fuel divided by this number, which keeps the samples of any call below 100,000.
const INTERVAL_GROWTH_DIVISOR: u64 = 5_000;
/// The interval also doubles, triples and so on with each such number of frames, because deep stacks are slow to read.
const FRAMES_PER_INTERVAL: usize = 64;
/// The assumed maximum cost of one iteration of a loop without calls.
const ITERATION_FUEL_MAX: u64 = 256;
/// A loop's stack is read again after this multiple of its iterations, because an interpreter can enter a function without
/// making a call.
const REREAD_FACTOR: u64 = 8;

/// What the sampler needs at a callback.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// The stack of a loop whose fuel does not show yet.
    Loop,
    /// The stack of the code that has just used fuel.
    Sample,
}

/// Collects the samples of one call.
pub(super) struct Sampler {
    interval: u64,
    /// The call's fuel at the last callback, and the number of callbacks since it changed.
    used: u64,
    iterations: u64,
    /// The loop's stack, and the iteration in which it was read.
    loop_stack: Option<(Vec<Frame>, u64)>,
    /// The call's fuel at the last sample, and at the next.
    sampled: u64,
    due: u64,
    samples: Vec<(Vec<Frame>, u64)>,
}

impl Sampler {
    pub(super) fn new(is_interpreted: bool) -> Self {
        let interval = if is_interpreted { INTERPRETED_INTERVAL_FUEL } else { COMPILED_INTERVAL_FUEL };
        Self {
            interval,
            used: 0,
            iterations: 0,
            loop_stack: None,
            sampled: 0,
            due: interval,
            samples: Vec::new(),
        }
    }

    /// Handles a callback, given the fuel that the call has used. A need must be met with [`Self::supply`].
    pub(super) fn observe(&mut self, used: u64) -> Option<Need> {
        if used == self.used {
            self.iterations += 1;
            let may_be_due = used.saturating_add(self.iterations * ITERATION_FUEL_MAX) >= self.due;
            let is_recent =
                self.loop_stack.as_ref().is_some_and(|(_, read)| self.iterations < read * REREAD_FACTOR);
            return (may_be_due && !is_recent).then_some(Need::Loop);
        }
        (self.used, self.iterations) = (used, 0);
        match self.loop_stack.take() {
            _ if used < self.due => None,
            Some((stack, _)) => {
                self.supply(Need::Sample, stack);
                None
            }
            None => Some(Need::Sample),
        }
    }

    pub(super) fn supply(&mut self, need: Need, stack: Vec<Frame>) {
        if need == Need::Loop {
            self.loop_stack = Some((stack, self.iterations));
            return;
        }
        let (previous, factor) = (self.sampled, 1 + (stack.len() / FRAMES_PER_INTERVAL) as u64);
        // The schedule ignores where the callbacks are, or else it could fall into step with a loop.
        while self.due <= self.used {
            self.sampled = self.due;
            self.due += (self.interval + self.due / INTERVAL_GROWTH_DIVISOR) * factor;
        }
        self.samples.push((stack, self.sampled - previous));
    }

    /// Returns the stacks, each with its innermost frame first, and their fuel, whose sum is `used`. The fuel since the last
    /// sample goes to `last_stack`, unless a loop has used it.
    pub(super) fn finish(mut self, used: u64, last_stack: Vec<Frame>) -> Vec<(Vec<Frame>, u64)> {
        self.samples.push((
            self.loop_stack.map_or(last_stack, |(stack, _)| stack),
            used.saturating_sub(self.sampled),
        ));
        self.samples
    }
}
