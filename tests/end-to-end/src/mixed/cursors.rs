//! Resumes watches from old cursors, in the tracked group and in its copies.

use super::{MixedRun, model::Bookmark, workload::TrackedGroup};
use crate::wait;
use quorate_client::{WatchOptions, WatchStart};
use quorate_proto::reason;

impl MixedRun {
    pub(super) async fn is_sharded(&self, group: &str) -> bool {
        !self.admin.ok(&format!("group describe {group}")).await["sharding"].is_null()
    }

    /// Checks that old cursors of the tracked group still lead to all later events.
    pub(super) async fn check_cursors(&self, tracked: &TrackedGroup) {
        let _exclusive = self.quiesce(tracked).await;
        let (bookmarks, values) = (tracked.model.borrow().bookmarks(), tracked.values());
        self.resume_some(tracked, tracked.name, &bookmarks, &values).await;
    }

    /// Like `check_cursors`, for a fork or a restored group whose keys have these `values`.
    pub(super) async fn check_inherited_cursors(
        &self,
        tracked: &TrackedGroup,
        group: &str,
        values: &[usize],
    ) {
        let is_sharded = self.is_sharded(group).await;
        let mut bookmarks = tracked.model.borrow().bookmarks();
        bookmarks.retain(|bookmark| bookmark.is_inherited(values, is_sharded));
        self.resume_some(tracked, group, &bookmarks, values).await;
    }

    /// Resumes from the oldest bookmark, and from one that is less likely to precede a merge.
    async fn resume_some(
        &self,
        tracked: &TrackedGroup,
        group: &str,
        bookmarks: &[Bookmark],
        values: &[usize],
    ) {
        for bookmark in bookmarks.iter().step_by(bookmarks.len().div_ceil(2).max(1)) {
            let is_complete = self.resume(tracked, group, bookmark.clone(), values).await;
            // Only the deletion of a range invalidates a cursor during the retention period.
            assert!(
                is_complete || self.is_sharded(group).await,
                "{group} lost the events after {bookmark:?}"
            );
            self.record(if is_complete { "resumed a cursor" } else { "cursor of a deleted range" }, group);
        }
    }

    /// Checks the events from `bookmark` up to the writes that gave the keys their `values`. Returns `false` if the
    /// group reports that they are gone.
    async fn resume(
        &self,
        tracked: &TrackedGroup,
        group: &str,
        mut bookmark: Bookmark,
        values: &[usize],
    ) -> bool {
        wait::until(&format!("{group} delivers the events after an old cursor"), async || {
            let options = WatchOptions::default().start(WatchStart::After(bookmark.cursor.clone()));
            let events = match self.receive(group, options).await {
                Ok(events) => events,
                Err(error) if error.reason == reason::EVENTS_GONE => return Ok(false),
                Err(error) => panic!("{group} refuses {bookmark:?}: {error:?}"),
            };
            // The timers of a copy fire on their own, so their events are not compared.
            for event in events.iter().filter(|event| tracked.plugin.timer_of(event).is_none()) {
                tracked.model.borrow_mut().advance(group, &mut bookmark, event);
            }
            if bookmark.has_reached(values) {
                Ok(true)
            } else {
                Err(format!("{bookmark:?} is before {values:?}"))
            }
        })
        .await
    }
}
