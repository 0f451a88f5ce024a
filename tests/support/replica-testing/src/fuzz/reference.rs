//! Records the expected result of each entry, against which all replicas are checked.

use quorate_replica::{EntryResult, ports::AppliedPoint};
use std::collections::BTreeMap;

/// The result of each entry on the first replica that applied it. Every later execution of the entry, on any
/// replica, must match.
#[derive(Default)]
pub(super) struct Reference(BTreeMap<u64, (EntryResult, AppliedPoint)>);

impl Reference {
    pub(super) fn check(
        &mut self,
        replica_index: usize,
        result: &EntryResult,
        applied: &AppliedPoint,
    ) -> Result<(), String> {
        let index = result.index;
        let (first, point) = self.0.entry(index).or_insert_with(|| (result.clone(), applied.clone()));
        if (&*first, &*point) != (result, applied) {
            return Err(format!(
                "replica {replica_index} diverged at entry {index}: got {result:?} at {applied:?}, but the \
                 first execution got {first:?} at {point:?}"
            ));
        }
        Ok(())
    }

    /// Returns the `AppliedPoint` that every replica must have after the entry at `index`, or `None` if no
    /// replica has applied that entry yet.
    pub(super) fn point(&self, index: u64) -> Option<&AppliedPoint> {
        self.0.get(&index).map(|(_, point)| point)
    }

    pub(super) fn into_results(self) -> BTreeMap<u64, EntryResult> {
        self.0.into_iter().map(|(index, (result, _))| (index, result)).collect()
    }
}
