//! What `config` is told and answers. Commands and answers are a line of JSON; a content stands behind it, as it
//! is.

use crate::gray::{GrayName, Labels, Rule};
use crate::listeners::{Report, Subject};
use crate::names::{
    check_data_id, check_group, check_namespace, default_group, default_namespace, is_default_group,
    is_default_namespace,
};
use crate::search::Search;
use serde::{Deserialize, Serialize};

/// The largest content.
pub const CONTENT_BYTES_MAX: usize = 1024 * 1024;
/// So many bytes may stand around a content.
pub const LINE_BYTES_MAX: usize = 64 * 1024;

/// Which configuration is meant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigName {
    /// Its namespace, `public` unless given.
    #[serde(default = "default_namespace", skip_serializing_if = "is_default_namespace")]
    pub namespace: String,
    /// Its group, `DEFAULT_GROUP` unless given.
    #[serde(default = "default_group", skip_serializing_if = "is_default_group")]
    pub group: String,
    /// Its own name.
    pub data_id: String,
}

impl ConfigName {
    /// Whether it may be a name.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self) -> Result<(), String> {
        check_namespace(&self.namespace)?;
        check_group(&self.group)?;
        check_data_id(&self.data_id)
    }
}

/// What whoever publishes a configuration says of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct About {
    /// `text`, `json`, `xml`, `yaml`, `html`, `properties` or `toml`; anything else becomes `text`.
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// The application it is for; none: as it was.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// Its tags, separated by commas; none: as they were.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<String>,
    /// What it is.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// What it is used for.
    #[serde(rename = "use", skip_serializing_if = "String::is_empty")]
    pub purpose: String,
    /// What it brings about.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub effect: String,
    /// What its content must be like.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub schema: String,
    /// The key that clients encrypted the content with, itself encrypted.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub encrypted_data_key: String,
}

/// Who changes something.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct By {
    /// The user's name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// The address it came from.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub ip: String,
}

/// The token that made a change. Unlike [`By`], it is verified by the cluster.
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

/// The state that a command requires. Unlike `cas_md5`, it also detects removals and changes of metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Expected {
    /// The configuration or gray release does not exist.
    Absent,
    /// It has not been published or removed since the [`Head`] with these values was read.
    Version {
        /// [`Head::id`].
        id: u64,
        /// [`Head::modified_ms`].
        modified_ms: u64,
    },
}

/// A command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Command {
    /// Publishes the content behind this line.
    Publish {
        /// The configuration.
        config: ConfigName,
        /// Only if what is there has this md5. One that does not exist is published all the same.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cas_md5: Option<String>,
        /// The required state.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expect: Option<Expected>,
        /// Publishes a gray release, to which the conditions then apply.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        gray: Option<Rule>,
        /// What is said of it.
        #[serde(default)]
        about: About,
        /// Who publishes it.
        #[serde(default)]
        by: By,
    },
    /// Removes a configuration and its gray releases; its history stays.
    Remove {
        /// The configuration.
        config: ConfigName,
        /// The MD5 hash that the content must have, if it exists.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cas_md5: Option<String>,
        /// The required state.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expect: Option<Expected>,
        /// Removes only this gray release, to which the conditions then apply.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        gray: Option<GrayName>,
        /// Who removes it.
        #[serde(default)]
        by: By,
    },
    /// Publishes a gray release's content and type to all clients, and removes the release.
    Promote {
        /// The configuration.
        config: ConfigName,
        /// The release.
        gray: GrayName,
        /// The required state of the configuration.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expect: Option<Expected>,
        /// The required state of the release.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expect_gray: Option<Expected>,
        /// The publisher.
        #[serde(default)]
        by: By,
    },
    /// Updates a gateway's summaries of listeners and subscribers.
    ReportListeners(Report),
    /// Gives a namespace a name for people.
    DescribeNamespace {
        /// The namespace.
        namespace: Namespace,
        /// Only if there is none.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        new: bool,
    },
    /// Forgets the name of a namespace that has no configurations.
    RemoveNamespace {
        /// Its id.
        id: String,
    },
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// It was done.
    Done,
    /// The content is published.
    Published {
        /// Of the content.
        md5: String,
    },
    /// It was refused, and changed nothing.
    Refused(Refused),
}

/// Why a command was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// For programs.
    pub reason: Refusal,
    /// For people.
    pub why: String,
}

/// The kinds of refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// A name or a content cannot be.
    Invalid,
    /// The content is too large.
    TooLarge,
    /// What is there has another md5.
    OtherMd5,
    /// The state is not the expected one.
    Conflict,
    /// There is such a namespace.
    NamespaceExists,
    /// There is no such namespace.
    NoSuchNamespace,
    /// The namespace has configurations.
    NamespaceInUse,
}

impl Refusal {
    /// The refusal with its words.
    #[must_use]
    pub fn because(self, why: impl Into<String>) -> Refused {
        Refused { reason: self, why: why.into() }
    }
}

/// A namespace, as people know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Namespace {
    /// What names of configurations and services contain.
    pub id: String,
    /// What people call it.
    #[serde(default)]
    pub name: String,
    /// What it is for.
    #[serde(default)]
    pub description: String,
    /// How many configurations it has. Given by the plugin.
    #[serde(default)]
    pub configs: u64,
}

impl Namespace {
    /// Whether it may be a namespace.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self) -> Result<(), String> {
        check_namespace(&self.id)
    }
}

/// What may be asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Query {
    /// A configuration: the line is [`Head`] or `null`, and the content stands behind it.
    Get {
        /// The configuration.
        config: ConfigName,
        /// Returns the gray release that selects this client, if there is one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<Labels>,
    },
    /// One gray release, in the format of `Get`.
    GetGray {
        /// The configuration.
        config: ConfigName,
        /// The release.
        gray: GrayName,
    },
    /// A list of [`Gray`](crate::gray::Gray), in order of precedence.
    Grays {
        /// The configuration.
        config: ConfigName,
    },
    /// The reported clients: [`Listeners`](crate::listeners::Listeners).
    Listeners(Subject),
    /// The md5 of each content, as a list; an empty one for what does not exist.
    Md5s {
        /// The configurations.
        configs: Vec<ConfigName>,
        /// Uses the gray releases that select this client.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<Labels>,
    },
    /// Configurations of a namespace: [`Found`]. In the patterns `*` stands for any text.
    Search(Search),
    /// What a configuration was, the newest first: [`History`].
    Past {
        /// The configuration.
        config: ConfigName,
        /// How many to leave out.
        #[serde(default)]
        skip: usize,
        /// How many to name.
        limit: usize,
    },
    /// One entry of the history: the line is [`Past`] or `null`, and the content stands behind it.
    PastContent {
        /// The configuration.
        config: ConfigName,
        /// The entry's.
        id: u64,
    },
    /// All namespaces: a list of [`Namespace`].
    Namespaces,
    /// What changed: [`Changes`](crate::changes::Changes) of [`ConfigName`].
    Changes {
        /// Behind this revision.
        since: u64,
    },
}

/// A configuration without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Its name.
    pub config: ConfigName,
    /// A number that no other has.
    pub id: u64,
    /// Of the content, in lower-case hex.
    pub md5: String,
    /// The length of the content.
    pub bytes: u64,
    /// When it was first published: milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// When it was last published. Increases with every publication, even within a millisecond.
    pub modified_ms: u64,
    /// The revision in which the content last changed.
    pub revision: u64,
    /// What was said of it.
    #[serde(default)]
    pub about: About,
    /// The rule, if this is a gray release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gray: Option<Rule>,
}

/// Some configurations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// Those that match, in the order of their names.
    pub configs: Vec<Head>,
    /// The last name that was looked at; none: that was all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<ConfigName>,
    /// The IDs of the published configurations on this page that have gray releases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with_gray: Vec<u64>,
}

/// Some of what a configuration was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// How many entries there are in all.
    pub count: usize,
    /// Those that were asked for.
    pub entries: Vec<Past>,
}

/// An entry of a configuration's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Past {
    /// Rises with every entry.
    pub id: u64,
    /// What was done then.
    pub change: Change,
    /// When it was done: milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Who did it, according to the client.
    #[serde(default)]
    pub by: By,
    /// The verified caller. Absent without a token, and in entries from earlier plugin versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<Author>,
    /// What was published by that, if it was new; otherwise what was there before.
    pub head: Head,
}

impl Past {
    /// The user that the client named, or else the name of the author's token. Empty if there is neither.
    #[must_use]
    pub fn user(&self) -> &str {
        self.author.as_ref().filter(|_| self.by.user.is_empty()).map_or(&self.by.user, |author| &author.name)
    }
}

/// What was done to a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// It was published for the first time.
    Created,
    /// It was published again.
    Updated,
    /// It was removed.
    Removed,
}

/// Whether a text is like a pattern, in which `*` stands for any text.
#[must_use]
pub fn is_like(text: &str, pattern: &str) -> bool {
    let Some((begin, rest)) = pattern.split_once('*') else { return text == pattern };
    let Some(mut text) = text.strip_prefix(begin) else { return false };
    let mut parts: Vec<&str> = rest.split('*').collect();
    let end = parts.pop().unwrap_or_default();
    for part in parts {
        // The first place is as good as any later one.
        let Some((_, behind)) = text.split_once(part) else { return false };
        text = behind;
    }
    text.ends_with(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for (text, pattern, like) in [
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
            assert_eq!(is_like(text, pattern), like, "{text} {pattern}");
        }
    }
}
