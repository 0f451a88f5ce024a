//! Limits the cleanup in one call, so that a mass expiry cannot exhaust the call's fuel.
//!
//! Counting instances is not enough, because their cost depends on their metadata. The unit of work is the cost of
//! parsing one byte in the worst case, a string full of escapes.

/// The cleanup budget of one call. It leaves most of the default `fuel_per_command` for the rest of the call.
const WORK_PER_CALL_MAX: usize = 600_000;
const WORK_PER_LOOKUP: usize = 600;
const WORK_PER_METADATA_KEY: usize = 50;

/// The estimated work of the current call.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    spent: usize,
}

impl Budget {
    pub(crate) fn charge_lookup(&mut self) {
        self.spent = self.spent.saturating_add(WORK_PER_LOOKUP);
    }

    pub(crate) fn charge_record(&mut self, bytes: usize, metadata_keys: usize) {
        self.spent = self.spent.saturating_add(bytes + metadata_keys * WORK_PER_METADATA_KEY);
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.spent >= WORK_PER_CALL_MAX
    }
}
