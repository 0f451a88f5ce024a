//! Watches a group for changed names, and queries its change index to recover from missed events.

use super::{ask, read};
use crate::refusal::Refusal;
use nacos_rules::changes::{Changed, Changes, TOPIC};
use quorate_client::{Client, Watched};
use serde::de::DeserializeOwned;
use serde_json::json;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// After this long without an event, the change index is queried in case an event was lost.
const QUIET: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_secs(1);
/// Avoids a busy loop on a node that ends every watch immediately.
const REOPEN_DELAY: Duration = Duration::from_millis(100);

/// A notification of changes in a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum News<Name> {
    Changed(Vec<Name>),
    /// The changed names are unknown, so any name may have changed.
    Anything,
}

/// Interprets an event, given that all changes up to revision `seen` are known, and advances `seen`. Returns
/// `None` if the event is malformed, is incomplete or follows a gap.
fn understand<Name: DeserializeOwned>(payload: &[u8], seen: &mut u64) -> Option<News<Name>> {
    let event: Changed<Name> = serde_json::from_slice(payload).ok()?;
    if event.revision <= *seen {
        return Some(News::Changed(Vec::new()));
    }
    if event.revision != *seen + 1 || event.more {
        return None;
    }
    *seen = event.revision;
    Some(News::Changed(event.names))
}

async fn missed<Name: DeserializeOwned>(
    client: &Client,
    group: &str,
    since: u64,
) -> Result<Changes<Name>, Refusal> {
    read(&ask(client, group, &json!({ "changes": { "since": since } })).await?)
}

/// Calls `notify` for every change in a group. Never returns. Events are only hints: anything that they omit
/// is queried from the change index.
pub(crate) async fn follow<Name: DeserializeOwned>(client: Client, group: String, tell: impl Fn(News<Name>)) {
    loop {
        let mut watch = match client.watch(&group, [TOPIC]).await {
            Ok(watch) => watch,
            Err(error) => {
                tracing::warn!(group, "failed to watch the group: {error}");
                sleep(PAUSE).await;
                continue;
            }
        };
        // The group may have been re-created since the last watch, and reuse revisions for different changes.
        // Querying from a future revision makes it report that anything may have changed.
        let mut seen = u64::MAX;
        let mut must_ask = true;
        loop {
            if must_ask {
                match missed::<Name>(&client, &group, seen).await {
                    Ok(changes) => {
                        seen = changes.revision;
                        must_ask = changes.more;
                        tell(if changes.all { News::Anything } else { News::Changed(changes.names) });
                    }
                    Err(refusal) => {
                        tracing::warn!(group, "failed to query changes: {refusal}");
                        sleep(PAUSE).await;
                    }
                }
                continue;
            }
            match timeout(QUIET, watch.next()).await {
                Ok(Some(Ok(Watched::Event(event)))) => match understand(&event.payload, &mut seen) {
                    Some(news) => tell(news),
                    None => must_ask = true,
                },
                Ok(Some(Ok(Watched::Missed(_)))) | Err(_) => must_ask = true,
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
    fn only_the_next_event_is_taken_at_its_word() {
        let event = |revision: u64, more: bool| {
            format!(r#"{{"revision":{revision},"names":["a"],"more":{more}}}"#).into_bytes()
        };
        let mut seen = 4;
        assert_eq!(understand(&event(5, false), &mut seen), Some(News::Changed(vec!["a".to_owned()])));
        assert_eq!(
            understand::<String>(&event(5, false), &mut seen),
            Some(News::Changed(Vec::new())),
            "twice"
        );
        assert_eq!(understand::<String>(&event(7, false), &mut seen), None, "revision 6 is missing");
        assert_eq!(understand::<String>(&event(6, true), &mut seen), None, "the event omits some names");
        assert_eq!(understand::<String>(b"{", &mut seen), None);
        assert_eq!(seen, 5);
    }
}
