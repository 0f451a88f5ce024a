//! Shares one view of a store machine's state among all reads at the same applied index.

use crate::ports::{AppliedPoint, HostFault, StoreView};
use std::{
    ptr,
    sync::{Arc, Mutex, PoisonError, Weak},
};

/// The maximum number of read points that share a view. While a view is held, the store retains the
/// overwritten and deleted values of all groups, so a group that only serves reads must not reuse one view
/// forever.
pub(crate) const READ_POINTS_PER_VIEW_MAX: u32 = 64;

/// Caches the most recent view of the store, for as long as a `ReadPoint` holds it.
#[derive(Default)]
pub(super) struct SharedView(Mutex<Option<CachedView>>);

struct CachedView {
    /// The `AppliedPoint` at which the view was created. Each applied entry allocates a new one, so pointer
    /// equality shows that the view is current.
    applied: Weak<AppliedPoint>,
    view: Weak<dyn StoreView>,
    read_points: u32,
}

impl SharedView {
    /// Returns a view of the state at `applied`, which must be the current point. Reuses the cached view if
    /// possible, and otherwise calls `create`.
    pub(super) fn get_or_create(
        &self,
        applied: &Arc<AppliedPoint>,
        create: impl FnOnce() -> Result<Arc<dyn StoreView>, HostFault>,
    ) -> Result<Arc<dyn StoreView>, HostFault> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = last.as_mut()
            && cached.read_points < READ_POINTS_PER_VIEW_MAX
            && ptr::eq(cached.applied.as_ptr(), Arc::as_ptr(applied))
            && let Some(view) = cached.view.upgrade()
        {
            cached.read_points += 1;
            return Ok(view);
        }
        let view = create()?;
        *last = Some(CachedView {
            applied: Arc::downgrade(applied),
            view: Arc::downgrade(&view),
            read_points: 1,
        });
        Ok(view)
    }
}
