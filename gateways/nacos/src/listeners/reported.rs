//! Decides which summaries go into the next report, within the limits on its size and on stored data.

use crate::listener_index::ListenerInfo;
use nacos_rules::listeners::{CLIENTS_MAX, Client, Counts, SUBJECTS_MAX, Subject, Summary, VERSIONS_MAX};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

/// No further summary is added to a report once it has reached this size.
const REPORT_BYTES_MAX: usize = 128 * 1024;
/// Once a gateway's summaries in a group have reached this total size, further summaries count their clients
/// without listing them.
const STORED_BYTES_MAX: usize = 8 * 1024 * 1024;

#[derive(Debug)]
struct SentSummary {
    revision: u64,
    hash: u64,
    bytes: usize,
}

/// The summaries that the group has, provided that every report succeeded.
#[derive(Debug, Default)]
pub(super) struct ReportedSummaries {
    sent: BTreeMap<Subject, SentSummary>,
    stored_bytes: usize,
    hasher: RandomState,
}

impl ReportedSummaries {
    /// Returns the summaries to send, and records them as sent. Changes that do not fit are left for the next call.
    pub(super) fn update(
        &mut self,
        revisions: &BTreeMap<Subject, u64>,
        listeners: impl Fn(&Subject) -> Vec<ListenerInfo>,
    ) -> Vec<Summary> {
        let sent_revision = |subject: &Subject| self.sent.get(subject).map(|sent| sent.revision);
        let removed = self.sent.keys().filter(|subject| !revisions.contains_key(subject));
        let changed =
            revisions.keys().filter(|subject| sent_revision(subject) != revisions.get(subject).copied());
        let mut due: Vec<Subject> = removed.chain(changed).cloned().collect();
        // Oldest first, so that busy subjects cannot starve the others.
        due.sort_by_cached_key(sent_revision);
        let (mut summaries, mut report_bytes) = (Vec::new(), 0);
        for subject in due {
            if report_bytes >= REPORT_BYTES_MAX {
                break;
            }
            let previous = self.sent.remove(&subject);
            if self.sent.len() >= SUBJECTS_MAX {
                continue;
            }
            self.stored_bytes -= previous.as_ref().map_or(0, |sent| sent.bytes);
            let listed_max = if self.stored_bytes < STORED_BYTES_MAX { CLIENTS_MAX } else { 0 };
            let summary = summarize(subject.clone(), &listeners(&subject), listed_max);
            let encoded = serde_json::to_vec(&summary).unwrap_or_default();
            let (hash, bytes) = (self.hasher.hash_one(&encoded), encoded.len());
            if summary.counts.total > 0 {
                let revision = revisions.get(&subject).copied().unwrap_or_default();
                self.sent.insert(subject, SentSummary { revision, hash, bytes });
                self.stored_bytes += bytes;
            }
            // A renewed long poll changes the revision, but not the summary.
            if previous.is_none_or(|sent| sent.hash != hash) {
                report_bytes += bytes;
                summaries.push(summary);
            }
        }
        summaries
    }
}

/// Summarizes a subject's listeners. Clients are picked round-robin across content versions, so that a few
/// outdated ones are visible among thousands.
fn summarize(subject: Subject, listeners: &[ListenerInfo], listed_max: usize) -> Summary {
    let mut sorted: Vec<&ListenerInfo> = listeners.iter().collect();
    sorted.sort_unstable_by_key(|listener| (&listener.md5, &listener.profile));
    let mut versions: Vec<_> = sorted.chunk_by(|left, right| left.md5 == right.md5).collect();
    versions.sort_by_key(|clients| Reverse(clients.len()));
    let count = |length: usize| u32::try_from(length).unwrap_or(u32::MAX);
    let md5s =
        versions.iter().take(VERSIONS_MAX).map(|clients| (clients[0].md5.clone(), count(clients.len())));
    let clients = (0..listed_max)
        .flat_map(|round| versions.iter().filter_map(move |clients| clients.get(round)))
        .take(listed_max)
        .map(|listener| Client { profile: (*listener.profile).clone(), md5: listener.md5.clone() })
        .collect();
    Summary { subject, counts: Counts { total: count(listeners.len()), md5s: md5s.collect() }, clients }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacos_rules::config::ConfigName;
    use std::sync::Arc;

    fn subject(number: usize) -> Subject {
        Subject::Config(ConfigName { namespace: "n".into(), group: "g".into(), data_id: number.to_string() })
    }

    fn clients(count: usize, md5: &str) -> Vec<ListenerInfo> {
        vec![ListenerInfo::new(&Arc::default(), md5); count]
    }

    #[test]
    fn truncated_client_list_still_includes_the_only_client_with_outdated_config() {
        let summary = summarize(subject(0), &[clients(999, "new"), clients(1, "old")].concat(), CLIENTS_MAX);
        assert_eq!((summary.counts.total, summary.counts.md5s["new"]), (1000, 999));
        assert_eq!(summary.clients.len(), CLIENTS_MAX);
        assert!(summary.clients.iter().any(|client| client.md5 == "old"));
    }

    #[test]
    fn only_changed_listener_summaries_are_reported() {
        let mut reported = ReportedSummaries::default();
        for (revision, count, expected) in [
            (Some(1), 1, Some(1)),
            (Some(2), 1, None),
            (Some(3), 2, Some(2)),
            (None, 0, Some(0)),
            (None, 0, None),
        ] {
            let revisions = revision.map(|revision| (subject(0), revision)).into_iter().collect();
            let summaries = reported.update(&revisions, |_| clients(count, "a"));
            assert_eq!(summaries.first().map(|summary| summary.counts.total), expected, "{revision:?}");
        }
        assert_eq!(reported.stored_bytes, 0);
    }

    #[test]
    fn listener_reports_are_limited_in_size_and_summary_count_and_total_stored_bytes() {
        let mut reported =
            ReportedSummaries { stored_bytes: STORED_BYTES_MAX - 1, ..ReportedSummaries::default() };
        let revisions = (0..=SUBJECTS_MAX).map(|number| (subject(number), 1)).collect();
        let reports = std::iter::repeat_with(|| reported.update(&revisions, |_| clients(1, "a")));
        let reports: Vec<_> = reports.take_while(|report| !report.is_empty()).collect();
        assert!(
            reports.iter().all(|report| serde_json::to_vec(report).unwrap().len() < 2 * REPORT_BYTES_MAX)
        );
        assert_eq!(reports.concat().len(), SUBJECTS_MAX);
        assert_eq!(reports.iter().flatten().flat_map(|summary| &summary.clients).count(), 1);
    }
}
