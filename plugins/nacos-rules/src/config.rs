//! Defines the commands, queries and answers of the `config` plugin. Each is one line of JSON. If a message
//! carries a configuration's content, the raw bytes follow that line.

use crate::gray::{GrayName, Labels, Rule};
use crate::limits::{LimitName, Limits};
use crate::listeners::{Report, Subject};
use crate::names::{
    check_data_id, check_group, check_namespace, default_group, default_namespace, is_default_group,
    is_default_namespace,
};
use crate::pushes::Push;
use crate::search::Search;
use serde::{Deserialize, Serialize};

/// The maximum size of a configuration's content.
pub const CONTENT_BYTES_MAX: usize = 1024 * 1024;
/// The maximum size of the JSON line that precedes the content.
pub const LINE_BYTES_MAX: usize = 64 * 1024;

/// The fully qualified name of a configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigName {
    /// The Nacos namespace. Defaults to `public`.
    #[serde(default = "default_namespace", skip_serializing_if = "is_default_namespace")]
    pub namespace: String,
    /// The Nacos group. Defaults to `DEFAULT_GROUP`.
    #[serde(default = "default_group", skip_serializing_if = "is_default_group")]
    pub group: String,
    /// The configuration's name within its Nacos group.
    pub data_id: String,
}

impl ConfigName {
    /// Validates the namespace, group and data ID.
    ///
    /// # Errors
    /// If a part is empty, too long, or contains an invalid character.
    pub fn check(&self) -> Result<(), String> {
        check_namespace(&self.namespace)?;
        check_group(&self.group)?;
        check_data_id(&self.data_id)
    }
}

/// The metadata that a publisher attaches to a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct About {
    /// The content's format: `text`, `json`, `xml`, `yaml`, `html`, `properties` or `toml`. Anything else
    /// becomes `text`.
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// The application that uses the configuration. `None` keeps the current value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// Comma-separated tags. `None` keeps the current tags.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<String>,
    /// A free-text description of the configuration.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// A free-text note on the configuration's purpose (`use` in Nacos).
    #[serde(rename = "use", skip_serializing_if = "String::is_empty")]
    pub purpose: String,
    /// A free-text note on the configuration's effect.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub effect: String,
    /// A description of the content's expected structure.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub schema: String,
    /// The encrypted form of the key with which the client encrypted the content.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub encrypted_data_key: String,
}

/// The origin of a change, as the client reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct By {
    /// The name of the user who made the change.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// The IP address from which the change was requested.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub ip: String,
}

/// The authentication token with which a change was made. Unlike [`By`], it is verified by the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    /// The token's tenant. Absent for a token of the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The token's name.
    pub name: String,
    /// The token's role at the time.
    pub role: String,
}

/// The state that a configuration must be in for a command to succeed. Unlike `cas_md5`, this check also
/// detects removals and changes of metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Expected {
    /// The configuration or gray release does not exist.
    Absent,
    /// The configuration or gray release has not been published or removed since the [`Head`] with these
    /// values was read.
    Version {
        /// The expected [`Head::id`].
        id: u64,
        /// The expected [`Head::modified_ms`].
        modified_ms: u64,
    },
}

/// A command of the `config` plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Command {
    /// Publishes the content that follows the command's JSON line.
    Publish {
        /// The configuration to publish.
        config: ConfigName,
        /// The MD5 hash that the current content must have. Ignored if the configuration does not exist.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cas_md5: Option<String>,
        /// The state that the configuration must be in.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expect: Option<Expected>,
        /// If set, publishes a gray (canary) release for the clients that this rule selects. `cas_md5` and
        /// `expect` then apply to that release.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        gray: Option<Rule>,
        /// The configuration's metadata.
        #[serde(default)]
        about: About,
        /// The publisher, according to the client.
        #[serde(default)]
        by: By,
    },
    /// Removes a configuration and its gray releases; its history stays.
    Remove {
        /// The configuration to remove.
        config: ConfigName,
        /// The MD5 hash that the content must have, if it exists.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cas_md5: Option<String>,
        /// The state that the configuration must be in.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expect: Option<Expected>,
        /// If set, removes only this gray (canary) release. `cas_md5` and `expect` then apply to that
        /// release.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        gray: Option<GrayName>,
        /// The user who removes the configuration, according to the client.
        #[serde(default)]
        by: By,
    },
    /// Publishes the content and type of a gray (canary) release to all clients, and removes the release.
    Promote {
        /// The configuration that the gray release belongs to.
        config: ConfigName,
        /// The gray release to promote.
        gray: GrayName,
        /// The required state of the configuration.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expect: Option<Expected>,
        /// The required state of the gray (canary) release.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expect_gray: Option<Expected>,
        /// The publisher, according to the client.
        #[serde(default)]
        by: By,
    },
    /// Updates a gateway's summaries of which of its clients listen to each configuration or subscribe to
    /// each service.
    ReportListeners(Report),
    /// Adds to the push traces. It is idempotent, and skips versions that are no longer traced.
    ReportPushes {
        /// The gateway's address, for display.
        gateway: String,
        /// At most [`PUSHES_PER_REPORT_MAX`](crate::pushes::PUSHES_PER_REPORT_MAX) pushes.
        pushes: Vec<Push>,
    },
    /// Replaces a namespace's limits. Existing configurations stay, even above the limit.
    SetLimits {
        /// The namespace to limit.
        namespace: String,
        /// The new limits.
        limits: Limits,
        /// The limits to change, so that a concurrent change of another one is not lost. `None` changes all.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        only: Option<Vec<LimitName>>,
    },
    /// Limits the size of the history of a namespace's configurations.
    LimitHistory {
        /// The namespace to limit.
        namespace: String,
        /// The limit. `None` restores the default.
        bytes_max: Option<u64>,
    },
    /// Sets the display name and description of a namespace.
    DescribeNamespace {
        /// The namespace's ID, display name and description.
        namespace: Namespace,
        /// Whether to refuse the command if the namespace already has a description.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        new: bool,
    },
    /// Removes the display name and description of a namespace that has no configurations.
    RemoveNamespace {
        /// The ID of the namespace to remove.
        id: String,
    },
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// The command succeeded.
    Done,
    /// The content was published.
    Published {
        /// The MD5 hash of the published content.
        md5: String,
    },
    /// The command was refused and changed nothing.
    Refused(Refused),
}

/// The reason why a command was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// The machine-readable reason.
    pub reason: Refusal,
    /// The human-readable explanation.
    pub why: String,
    /// Whether the namespace has reached a limit. `reason` is then `Invalid`, because gateways of Quorate 0.3
    /// cannot parse a new reason.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub over_limit: bool,
}

/// The machine-readable reason for refusing a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// A name or the content is invalid.
    Invalid,
    /// The content exceeds `CONTENT_BYTES_MAX`.
    TooLarge,
    /// The current content's MD5 hash differs from `cas_md5`.
    OtherMd5,
    /// The state is not the expected one.
    Conflict,
    /// The namespace already exists.
    NamespaceExists,
    /// The namespace does not exist.
    NoSuchNamespace,
    /// The namespace still contains configurations.
    NamespaceInUse,
}

impl Refusal {
    /// Combines this reason with a human-readable explanation.
    #[must_use]
    pub fn with_message(self, message: impl Into<String>) -> Refused {
        Refused { reason: self, why: message.into(), over_limit: false }
    }
}

/// A namespace with its display name and description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Namespace {
    /// The ID by which the names of configurations and services refer to the namespace.
    pub id: String,
    /// The display name.
    #[serde(default)]
    pub name: String,
    /// A free-text description of the namespace.
    #[serde(default)]
    pub description: String,
    /// The number of configurations in the namespace. Set by the plugin.
    #[serde(default)]
    pub configs: u64,
}

impl Namespace {
    /// Validates the namespace's ID.
    ///
    /// # Errors
    /// If the ID is empty, too long, or contains an invalid character.
    pub fn check(&self) -> Result<(), String> {
        check_namespace(&self.id)
    }
}

/// A query of the `config` plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Query {
    /// Returns the plugin's [`VERSION`](crate::version::VERSION).
    Version,
    /// Reads a configuration. The answer is a JSON line with a [`Head`] or `null`, followed by the content.
    Get {
        /// The configuration to read.
        config: ConfigName,
        /// The client's labels. If a gray (canary) release selects this client, that release is returned
        /// instead.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<Labels>,
    },
    /// Reads one gray release. The answer has the same format as for `Get`.
    GetGray {
        /// The configuration that the gray release belongs to.
        config: ConfigName,
        /// The gray release to read.
        gray: GrayName,
    },
    /// Lists a configuration's gray releases as [`Gray`](crate::gray::Gray) values, in order of precedence.
    Grays {
        /// The configuration whose gray releases are listed.
        config: ConfigName,
    },
    /// Returns the clients that follow a configuration or service, as gateways have reported them, in a
    /// [`Listeners`](crate::listeners::Listeners).
    Listeners(Subject),
    /// Returns the configurations that the clients at an IP address listen to, as a
    /// [`ClientListeners`](crate::listeners::ClientListeners).
    ClientListeners {
        /// The namespace to search.
        #[serde(default = "default_namespace")]
        namespace: String,
        /// The clients' IP address.
        ip: String,
        /// The cursor (`after`) that the previous page returned.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<String>,
    },
    /// Returns the clients that received a version of a configuration, as a [`Trace`](crate::pushes::Trace).
    Pushes {
        /// The configuration.
        config: ConfigName,
        /// The version's [`Head::revision`]. Defaults to the newest traced version.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        revision: Option<u64>,
    },
    /// Returns a map from the namespaces that have limits to their [`Limits`].
    Limits,
    /// Returns a namespace's [`HistoryUsage`](crate::limits::HistoryUsage).
    HistoryUsage {
        /// The namespace.
        namespace: String,
    },
    /// Returns a list with the MD5 hash of each configuration's content, or an empty string for a missing
    /// configuration.
    Md5s {
        /// The configurations whose hashes are returned.
        configs: Vec<ConfigName>,
        /// The client's labels. If a gray (canary) release selects this client, that release's hash is
        /// returned instead.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<Labels>,
    },
    /// Searches the configurations of a namespace, and returns a [`SearchPage`]. `*` in a pattern matches any
    /// text.
    Search(Search),
    /// Returns a page of a configuration's history, newest first, as a [`HistoryPage`].
    Past {
        /// The configuration whose history is read.
        config: ConfigName,
        /// The number of entries to skip.
        #[serde(default)]
        skip: usize,
        /// The maximum number of entries to return.
        limit: usize,
    },
    /// Like `Past`, for the separate history of a configuration's gray releases.
    GrayPast {
        /// The configuration whose history is read.
        config: ConfigName,
        /// The number of entries to skip.
        #[serde(default)]
        skip: usize,
        /// The maximum number of entries to return.
        limit: usize,
    },
    /// Reads one entry of either history. The answer is a JSON line with a [`HistoryEntry`] or `null`,
    /// followed by the content.
    PastContent {
        /// The configuration that the history entry belongs to.
        config: ConfigName,
        /// The ID of the history entry.
        id: u64,
    },
    /// Returns all namespaces, as a list of [`Namespace`].
    Namespaces,
    /// Returns the configurations that changed since a revision, as [`Changes`](crate::changes::Changes) of
    /// [`ConfigName`].
    Changes {
        /// Only changes after this revision are returned.
        since: u64,
    },
}

/// The metadata of a stored configuration, without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The configuration's name.
    pub config: ConfigName,
    /// A unique ID that the plugin assigns.
    pub id: u64,
    /// The MD5 hash of the content, in lowercase hexadecimal.
    pub md5: String,
    /// The length of the content, in bytes.
    pub bytes: u64,
    /// When the configuration was first published, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// When the configuration was last published. Increases with every publication, even within a
    /// millisecond.
    pub modified_ms: u64,
    /// The revision in which the content last changed.
    pub revision: u64,
    /// The metadata that the publisher attached.
    #[serde(default)]
    pub about: About,
    /// If this is a gray (canary) release, the rule that selects the clients that receive it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gray: Option<Rule>,
}

/// One page of search results.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchPage {
    /// The matching configurations, ordered by name.
    pub configs: Vec<Head>,
    /// The last name that was scanned, from which the search continues. `None` on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<ConfigName>,
    /// The IDs of the published configurations on this page that have gray releases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with_gray: Vec<u64>,
}

/// One page of a configuration's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryPage {
    /// The total number of entries in the history.
    pub count: usize,
    /// The entries on this page.
    pub entries: Vec<HistoryEntry>,
}

/// An entry of a configuration's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryEntry {
    /// The entry's ID. Later entries have higher IDs.
    pub id: u64,
    /// The kind of change that the entry records.
    pub change: Change,
    /// The time of the change, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The user who made the change, according to the client.
    #[serde(default)]
    pub by: By,
    /// The verified caller. Absent without a token, and in entries from earlier plugin versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<Author>,
    /// The new version if the change created the configuration, and otherwise the version before the change.
    pub head: Head,
    /// Whether a gray release was removed because it was published to all clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub promoted: bool,
}

impl HistoryEntry {
    /// Returns the user that the client named, or else the name of the author's token. Empty if there is
    /// neither.
    #[must_use]
    pub fn user(&self) -> &str {
        self.author.as_ref().filter(|_| self.by.user.is_empty()).map_or(&self.by.user, |author| &author.name)
    }
}

/// The kind of change that a history entry records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// The configuration was published for the first time.
    Created,
    /// An existing configuration was published again.
    Updated,
    /// The configuration was removed.
    Removed,
}

/// Returns whether `text` matches `pattern`, in which `*` matches any text.
#[must_use]
pub fn matches_pattern(text: &str, pattern: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else { return text == pattern };
    let Some(mut text) = text.strip_prefix(prefix) else { return false };
    let mut parts: Vec<&str> = rest.split('*').collect();
    let suffix = parts.pop().unwrap_or_default();
    for part in parts {
        // The earliest match leaves the most text for the remaining parts, so no backtracking is needed.
        let Some((_, remainder)) = text.split_once(part) else { return false };
        text = remainder;
    }
    text.ends_with(suffix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_matches_any_text() {
        for (text, pattern, expected) in [
            ("app.yaml", "app.yaml", true),
            ("app.yaml", "*", true),
            ("app.yaml", "app*", true),
            ("app.yaml", "*yaml", true),
            ("app.yaml", "*p.y*", true),
            ("app.yaml", "a*.*l", true),
            ("app.yaml", "app", false),
            ("app.yaml", "*json", false),
            ("aa", "aa*a", false),
            ("", "*", true),
            ("abab", "*ab", true),
        ] {
            assert_eq!(matches_pattern(text, pattern), expected, "{text} {pattern}");
        }
    }
}
