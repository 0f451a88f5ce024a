//! Every key of the configuration, with its environment variable.

use quorate_runtime::NodeConfig;

/// The prefix of all variables that set a key.
pub(super) const VARIABLE_PREFIX: &str = "QUORATE_CONFIG_";

/// How the value of an environment variable is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    /// A string, even if it looks like a number.
    Text,
    /// A number, a boolean or a word such as `auto`.
    Scalar,
    /// Comma-separated strings, or a TOML array.
    List,
    /// Comma-separated `ID=ADDRESS` pairs, or a TOML array of inline tables.
    Nodes,
    /// A TOML inline table with keys of one section.
    Table,
}

/// A key of the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Key {
    /// Its section; empty for a top-level key.
    pub(super) section: &'static str,
    pub(super) name: &'static str,
    pub(super) syntax: Syntax,
}

/// The keys of [`ConfigFile`](super::file::ConfigFile) that are not in [`NodeConfig::KEYS`].
const STRUCTURED: [(&str, &str, Syntax); 15] = [
    ("", "cluster", Syntax::Text),
    ("", "node", Syntax::Scalar),
    ("", "folder", Syntax::Text),
    ("", "listen", Syntax::Text),
    ("", "advertise", Syntax::Text),
    ("", "nodes", Syntax::Nodes),
    ("http", "advertise", Syntax::Text),
    ("http", "hosts", Syntax::List),
    ("http", "origins", Syntax::List),
    ("tls", "certificate", Syntax::Text),
    ("tls", "key", Syntax::Text),
    ("tls", "authorities", Syntax::Text),
    ("tls", "plain", Syntax::Text),
    ("traces", "collector", Syntax::Text),
    ("traces", "begun_per_million", Syntax::Scalar),
];

impl Key {
    /// All keys, in the order of the example file.
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let scalars = NodeConfig::KEYS.iter().map(|key| (key.section, key.name, Syntax::Scalar));
        STRUCTURED.into_iter().chain(scalars).map(|(section, name, syntax)| Self { section, name, syntax })
    }

    /// The key's section as a top-level key of its own.
    pub(super) fn table(self) -> Option<Self> {
        (!self.section.is_empty()).then_some(Self { section: "", name: self.section, syntax: Syntax::Table })
    }

    /// The dotted name, such as `limits.apply_threads`.
    pub(super) fn path(self) -> String {
        if self.section.is_empty() { self.name.to_owned() } else { format!("{}.{}", self.section, self.name) }
    }

    /// The variable that sets it, such as `QUORATE_CONFIG_LIMITS__APPLY_THREADS`.
    pub(super) fn variable(self) -> String {
        format!("{VARIABLE_PREFIX}{}", self.path().replace('.', "__").to_uppercase())
    }
}
