//! Watches a group to learn which configurations or services changed. To recover from missed events, queries
//! the group's index of changes by revision.

use super::{parse_reply, query_group};
use crate::refusal::Refusal;
use nacos_rules::changes::{ChangeEvent, Changes, TOPIC};
use quorate_client::{Client, Watched};
use serde::de::DeserializeOwned;
use serde_json::json;
use std::time::Duration;
use tokio::time::{sleep, timeout};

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

async fn query_changes<Name: DeserializeOwned>(
    client: &Client,
    group: &str,
    since: u64,
) -> Result<Changes<Name>, Refusal> {
    parse_reply(&query_group(client, group, &json!({ "changes": { "since": since } })).await?)
}

/// Calls `notify` for every change in a group. Never returns. Events are only hints: anything that they omit
/// is queried from the change index.
pub(crate) async fn watch_changes<Name: DeserializeOwned>(
    client: Client,
    group: String,
    notify: impl Fn(ChangeNotice<Name>),
) {
    loop {
        let mut watch = match client.watch(&group, [TOPIC]).await {
            Ok(watch) => watch,
            Err(error) => {
                tracing::warn!(group, "failed to watch the group: {error}");
                sleep(RETRY_DELAY).await;
                continue;
            }
        };
        // The group may have been re-created since the last watch, and reuse revisions for different changes.
        // Querying from a future revision makes it report that anything may have changed.
        let mut seen = u64::MAX;
        let mut must_query = true;
        loop {
            if must_query {
                match query_changes::<Name>(&client, &group, seen).await {
                    Ok(changes) => {
                        seen = changes.revision;
                        must_query = changes.more;
                        notify(if changes.all {
                            ChangeNotice::All
                        } else {
                            ChangeNotice::Changed(changes.names)
                        });
                    }
                    Err(refusal) => {
                        tracing::warn!(group, "failed to query changes: {refusal}");
                        sleep(RETRY_DELAY).await;
                    }
                }
                continue;
            }
            match timeout(POLL_INTERVAL, watch.next()).await {
                Ok(Some(Ok(Watched::Event(event)))) => match apply_event(&event.payload, &mut seen) {
                    Some(notice) => notify(notice),
                    None => must_query = true,
                },
                Ok(Some(Ok(Watched::Missed(_)))) | Err(_) => must_query = true,
                Ok(Some(Err(_)) | None) => break,
            }
        }
        sleep(REOPEN_DELAY).await;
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
