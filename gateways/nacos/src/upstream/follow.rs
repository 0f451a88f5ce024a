//! Watches a group to learn which configurations or services changed. To recover from missed events, queries
//! the group's index of changes by revision.

use super::{Group, Identity, Read, parse_reply};
use crate::environment::Event;
use nacos_rules::changes::{ChangeEvent, Changes};
use serde::de::DeserializeOwned;
use serde_json::json;
use std::time::Duration;

/// After this long without an event, the change index is queried in case an event was lost.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The delay before an ended watch is reopened. It avoids a busy loop if a node ends every watch immediately.
const REOPEN_DELAY: Duration = Duration::from_millis(100);

/// A notification of changes in a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChangeNotice<Name> {
    Changed(Vec<Name>),
    /// The changed names are unknown, so any name may have changed.
    All,
}

/// Interprets an event, given that all changes up to revision `seen` are known, and advances `seen`. Returns
/// `None` if the event is malformed, is incomplete or follows a gap.
fn apply_event<Name: DeserializeOwned>(payload: &[u8], seen: &mut u64) -> Option<ChangeNotice<Name>> {
    let event: ChangeEvent<Name> = serde_json::from_slice(payload).ok()?;
    if event.revision <= *seen {
        return Some(ChangeNotice::Changed(Vec::new()));
    }
    if event.revision != *seen + 1 || event.more {
        return None;
    }
    *seen = event.revision;
    Some(ChangeNotice::Changed(event.names))
}

impl Group {
    /// Calls `notify` for every change, with a log index that includes it. Never returns. Events are only hints: anything
    /// that they omit is queried from the change index.
    pub(crate) async fn follow<Name: DeserializeOwned>(
        &self,
        identity: &Identity,
        notify: impl Fn(ChangeNotice<Name>, u64),
    ) {
        let announce = |notice: ChangeNotice<Name>, index, revision| {
            if !matches!(&notice, ChangeNotice::Changed(names) if names.is_empty()) {
                self.record_change(index);
                notify(notice, index);
            }
            self.watermark.lock().record_followed(revision);
        };
        loop {
            let mut events = match identity.link().watch(&self.name).await {
                Ok(events) => events,
                Err(failure) => {
                    tracing::warn!(group = self.name, "failed to watch the group: {}", failure.refusal);
                    self.sleep(RETRY_DELAY).await;
                    continue;
                }
            };
            // The group may have been re-created since the last watch, and reuse revisions for different changes.
            // Querying from a future revision makes it report that anything may have changed.
            let (mut seen, mut must_query) = (u64::MAX, true);
            loop {
                if must_query {
                    let read =
                        self.read(identity, &json!({ "changes": { "since": seen } }), Read::Current).await;
                    match read.and_then(|(reply, origin)| Ok((parse_reply::<Changes<Name>>(&reply)?, origin)))
                    {
                        Ok((Changes { revision, names, all, more }, origin)) => {
                            (seen, must_query) = (revision, more);
                            announce(
                                if all { ChangeNotice::All } else { ChangeNotice::Changed(names) },
                                origin.applied,
                                seen,
                            );
                        }
                        Err(refusal) => {
                            tracing::warn!(group = self.name, "failed to query changes: {refusal}");
                            self.sleep(RETRY_DELAY).await;
                        }
                    }
                    continue;
                }
                match self.environment.timeout(POLL_INTERVAL, events.next()).await {
                    Some(Some(Event::Changed { payload, index })) => match apply_event(&payload, &mut seen) {
                        Some(notice) => announce(notice, index, seen),
                        None => must_query = true,
                    },
                    Some(Some(Event::Missed)) | None => must_query = true,
                    Some(None) => break,
                }
            }
            self.sleep(REOPEN_DELAY).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_event_is_applied_only_if_it_has_next_revision_and_lists_all_changes() {
        let event = |revision: u64, more: bool| {
            format!(r#"{{"revision":{revision},"names":["a"],"more":{more}}}"#).into_bytes()
        };
        let mut seen = 4;
        assert_eq!(
            apply_event(&event(5, false), &mut seen),
            Some(ChangeNotice::Changed(vec!["a".to_owned()]))
        );
        assert_eq!(
            apply_event::<String>(&event(5, false), &mut seen),
            Some(ChangeNotice::Changed(Vec::new())),
            "twice"
        );
        assert_eq!(apply_event::<String>(&event(7, false), &mut seen), None, "revision 6 is missing");
        assert_eq!(apply_event::<String>(&event(6, true), &mut seen), None, "the event omits some names");
        assert_eq!(apply_event::<String>(b"{", &mut seen), None);
        assert_eq!(seen, 5);
    }
}
