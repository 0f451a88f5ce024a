//! Chooses among the cached versions of a configuration, as the plugin does among the stored ones.

use crate::last_known::Weigh;
use nacos_rules::config::Head;
use nacos_rules::gray::{GrayName, Labels};
use serde::{Deserialize, Serialize};

/// A version's metadata and content.
pub type Version = (Head, String);

/// Asks for the named gray release, or else the version for the client, or else the published version.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wanted<'request> {
    pub gray: Option<&'request GrayName>,
    pub client: Option<&'request Labels>,
}

impl Wanted<'_> {
    fn accepts(self, head: &Head) -> bool {
        match (self.gray, &head.gray) {
            (Some(name), rule) => rule.as_ref().is_some_and(|rule| rule.name() == *name),
            (None, Some(rule)) => self.client.is_some_and(|client| rule.matches(client)),
            (None, None) => true,
        }
    }
}

/// Orders the beta release before tags, and those before the published version.
fn precedence(head: &Head) -> (bool, Option<String>) {
    (head.gray.is_none(), head.gray.as_ref().map(|rule| rule.name().to_string()))
}

/// The known versions of one configuration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Versions {
    pub all: Vec<Version>,
    /// Whether no other version exists.
    pub is_complete: bool,
}

impl Weigh for Versions {
    fn bytes(&self) -> usize {
        let bytes =
            |(head, content): &Version| serde_json::to_vec(head).map_or(0, |head| head.len()) + content.len();
        self.all.iter().map(bytes).sum()
    }
}

impl Versions {
    /// Returns `Some(None)` if the wanted version is known to be absent, and `None` if that is unknown.
    pub fn select(&self, wanted: Wanted<'_>) -> Option<Option<&Version>> {
        let found =
            self.all.iter().filter(|(head, _)| wanted.accepts(head)).min_by_key(|(head, _)| precedence(head));
        (found.is_some() || self.is_complete).then_some(found)
    }

    /// Like `select`, but a doubtful copy does not prove absence.
    #[must_use]
    pub fn answer(&self, wanted: Wanted<'_>, is_doubtful: bool) -> Option<Option<&Version>> {
        self.select(wanted).filter(|found| found.is_some() || !is_doubtful)
    }

    /// Whether to store what a replica that may be behind has read, provided that its log index is no lower. Equal versions
    /// would only lose their completeness.
    #[must_use]
    pub fn is_improved_by(&self, read: &[Version]) -> bool {
        !self.is_complete
            || self.all.len() != read.len()
            || read.iter().any(|version| !self.all.contains(version))
    }

    /// Returns a copy that agrees with the plugin's answer `found`.
    pub fn corrected(&self, wanted: Wanted<'_>, found: Option<&Version>) -> Self {
        let rank = found.map(|(head, _)| precedence(head));
        let is_outdated = |head: &Head| match &rank {
            Some(rank) => precedence(head) == *rank || wanted.accepts(head) && precedence(head) < *rank,
            None => wanted.accepts(head),
        };
        let all = self.all.iter().filter(|(head, _)| !is_outdated(head)).chain(found).cloned().collect();
        Self { all, is_complete: self.is_complete }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacos_rules::gray::Rule;
    use serde_json::json;

    fn version(revision: u64, gray: Option<Rule>) -> Version {
        let head = json!({
            "config": { "data_id": "a" }, "id": 1, "md5": "", "bytes": 0,
            "created_ms": 0, "modified_ms": 0, "revision": revision,
        });
        (Head { gray, ..serde_json::from_value(head).unwrap() }, String::new())
    }

    #[test]
    fn complete_copy_yields_only_to_other_versions() {
        let cached = Versions { all: vec![version(1, None)], is_complete: true };
        let read = [vec![version(1, None)], vec![version(2, None)], Vec::new()];
        assert_eq!(read.map(|read| cached.is_improved_by(&read)), [false, true, true]);
    }

    #[test]
    fn cache_repeats_the_last_answer_and_keeps_gray_releases_from_other_clients() {
        let client = Labels { ip: "::1".to_owned(), tag: "blue".to_owned() };
        let (canary, other) = (Wanted { gray: None, client: Some(&client) }, Wanted::default());
        let (published, tagged) = (version(1, None), version(2, Some(Rule::Tag(client.tag.clone()))));
        let beta = version(3, Some(Rule::Beta(vec![client.ip.clone()])));
        assert_eq!(Versions::default().corrected(canary, Some(&beta)).select(other), None, "unknown");
        let mut versions = Versions { all: vec![published.clone()], is_complete: true };
        for answer in [&tagged, &beta, &tagged, &published] {
            versions = versions.corrected(canary, Some(answer));
            assert_eq!(versions.select(canary), Some(Some(answer)));
            assert_eq!(versions.select(other), Some(Some(&published)));
        }
        assert_eq!(versions.select(Wanted { gray: Some(&GrayName::Beta), client: None }), Some(None));
        assert_eq!(versions.corrected(canary, None).select(other), Some(None));
    }
}
