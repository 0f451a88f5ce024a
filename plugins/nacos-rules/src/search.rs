//! Defines the `search` query of the `config` plugin.

use crate::config::{ConfigName, Head, matches_pattern};
use crate::names::default_namespace;
use serde::{Deserialize, Serialize};

/// A search in one namespace. All filters must match, and `*` in a pattern matches any text.
///
/// Unset options are not serialized, because version 1 of the plugin rejects them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Search {
    /// The namespace to search.
    pub namespace: String,
    /// A pattern for the data ID.
    pub data_id: String,
    /// A pattern for the group.
    pub group: String,
    /// The cursor (`after`) that the previous page returned.
    pub after: Option<ConfigName>,
    /// A pattern for the application.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// A pattern for any one of the tags.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// A pattern for the content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
    /// The set to search instead of the published configurations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<Scope>,
    /// The maximum page size. A shorter page is the last only if it has no `after`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

/// An alternative set of configurations to search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scope {
    /// The last versions of removed configurations that still have history. `modified_ms` is the time of removal.
    Removed,
    /// Gray releases. A page holds all matching releases of a configuration, even if that exceeds the limit.
    Gray,
}

impl Default for Search {
    fn default() -> Self {
        Self {
            namespace: default_namespace(),
            data_id: "*".to_owned(),
            group: "*".to_owned(),
            after: None,
            app: None,
            tag: None,
            content: None,
            scope: None,
            limit: None,
        }
    }
}

impl Search {
    /// Returns whether a configuration passes the application and tag filters.
    #[must_use]
    pub fn matches_metadata(&self, Head { about, .. }: &Head) -> bool {
        let mut tags = about.tags.as_deref().unwrap_or_default().split(',');
        self.app.as_ref().is_none_or(|app| matches_pattern(about.app.as_deref().unwrap_or_default(), app))
            && self
                .tag
                .as_ref()
                .is_none_or(|tag| tags.any(|candidate| matches_pattern(candidate.trim(), tag)))
    }
}
