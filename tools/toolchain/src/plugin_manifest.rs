//! Parses `quorate.toml`, the manifest of a plugin in any language other than Rust. Rust plugins use
//! Cargo.toml instead.

use crate::{error::BuildError, sdk_imports, text};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The manifest's file name.
pub(crate) const FILE_NAME: &str = "quorate.toml";

/// The languages that `quorate.toml` can specify.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Language {
    C,
    Go,
    JavaScript,
    Python,
    TypeScript,
}

/// The kind of state machine, which determines where the plugin keeps its state.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Store,
    Memory,
    /// A store machine that is written with the typed SDK.
    Typed,
}

/// An optional interface that a plugin imports. Nodes that predate the interface refuse such a plugin.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Import {
    Caller,
    EventKey,
    Outbox,
    Range,
    /// Only the typed JavaScript SDK uses it, so a manifest cannot list it.
    #[serde(skip)]
    StoreText,
    /// Opens the plugin to end users.
    User,
}

impl Import {
    /// Returns the interface's name in quorate.toml and in `machine.wit`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Caller => "caller",
            Self::EventKey => "event-key",
            Self::Outbox => "outbox",
            Self::Range => "range",
            Self::StoreText => "store-text",
            Self::User => "user",
        }
    }
}

/// An optional interface that a plugin exports, in addition to those that its kind requires.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Export {
    Answers,
    Lifecycle,
    Resharding,
    Timers,
    Upgrade,
}

impl Export {
    /// Returns the interface's name in quorate.toml and in `machine.wit`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Answers => "answers",
            Self::Lifecycle => "lifecycle",
            Self::Resharding => "resharding",
            Self::Timers => "timers",
            Self::Upgrade => "upgrade",
        }
    }
}

/// The validated `quorate.toml` of a plugin in a language other than Rust.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PluginManifest {
    pub(crate) name: String,
    pub(crate) language: Language,
    /// `None` for C and Go, where the source code determines the kind.
    pub(crate) kind: Option<Kind>,
    /// The optional imports, including those that [`Kind::Typed`] implies.
    pub(crate) imports: BTreeSet<Import>,
    /// The optional exports, including those that [`Kind::Typed`] implies.
    pub(crate) exports: BTreeSet<Export>,
    /// Whether the plugin asks the host to retry a timer whose handler trapped.
    pub(crate) retry_timers: bool,
    /// The canonical path of the plugin's directory.
    pub(crate) directory: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    plugin: PluginTable,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PluginTable {
    name: String,
    language: Language,
    kind: Option<Kind>,
    imports: Option<BTreeSet<Import>>,
    exports: Option<BTreeSet<Export>>,
    #[serde(default)]
    retry_timers: bool,
}

pub(crate) fn read(directory: &Path) -> Result<PluginManifest, BuildError> {
    let resolved = directory.canonicalize().map_err(|source| BuildError::Io {
        operation: "resolve",
        path: directory.to_path_buf(),
        source,
    })?;
    let path = resolved.join(FILE_NAME);
    let text = text::read(&path)?;
    parse(&text, resolved).map_err(|problem| BuildError::PluginManifest { path, problem })
}

fn parse(text: &str, directory: PathBuf) -> Result<PluginManifest, String> {
    let File { plugin } = toml::from_str(text).map_err(|error| error.to_string())?;
    let PluginTable { name, language, kind, imports, exports, retry_timers } = plugin;
    let is_valid_name =
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if !is_valid_name {
        return Err(format!("invalid name {name:?}: use only letters, digits, - and _"));
    }
    let kind = match language {
        Language::C | Language::Go if kind.is_some() || imports.is_some() || exports.is_some() => {
            return Err("in this language, the source code determines `kind`, `imports` and `exports`; \
                        remove these keys"
                .into());
        }
        Language::JavaScript | Language::Python if kind.is_none() => {
            return Err("missing `kind`, which selects where the plugin keeps its state; add kind = \
                        \"store\", kind = \"memory\" or kind = \"typed\""
                .into());
        }
        Language::TypeScript => kind.or(Some(Kind::Typed)),
        _ => kind,
    };
    let (mut imports, mut exports) = (imports.unwrap_or_default(), exports.unwrap_or_default());
    if kind == Some(Kind::Typed) {
        if exports.contains(&Export::Lifecycle) {
            return Err(
                "a typed plugin has no lifecycle callbacks; remove \"lifecycle\" from `exports`, or \
                        use kind = \"store\""
                    .into(),
            );
        }
        if imports.contains(&Import::User) {
            return Err(
                "a typed plugin declares `access` for each method; remove \"user\" from `imports`".into()
            );
        }
        imports.extend(sdk_imports::of_typed_sdk(language, &directory));
        imports.extend([Import::Caller, Import::EventKey, Import::Outbox]);
        exports.extend([Export::Answers, Export::Resharding, Export::Timers, Export::Upgrade]);
    }
    if imports.contains(&Import::User) {
        imports.insert(Import::Caller);
    }
    if exports.contains(&Export::Resharding) {
        imports.insert(Import::Range);
    }
    Ok(PluginManifest { name, language, kind, imports, exports, retry_timers, directory })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;

    fn parse_table(text: &str) -> Result<PluginManifest, String> {
        parse(&format!("[plugin]\n{text}"), "/p".into())
    }

    #[test]
    fn minimal_manifests_are_parsed() {
        let c = parse_table("name = 'ballot'\nlanguage = 'c'").unwrap();
        assert_eq!((c.name.as_str(), c.language, c.kind), ("ballot", Language::C, None));
        let js = parse_table("name = 'b'\nlanguage = 'javascript'\nkind = 'memory'\nexports = ['timers']")
            .unwrap();
        assert_eq!((js.kind, js.exports), (Some(Kind::Memory), BTreeSet::from([Export::Timers])));
    }

    #[test]
    fn only_typed_plugins_have_optional_imports_by_default() {
        let world = |text: &str| {
            let world = World::from_manifest(&parse_table(&format!("name = 'b'\n{text}")).unwrap());
            [world.imports, world.exports].map(|names| Vec::from_iter(names).join(" "))
        };
        let typed = [
            "caller event-key host outbox range snapshot-stream store",
            "answers machine resharding timers upgrade",
        ];
        assert_eq!(world("language = 'typescript'"), typed);
        assert_eq!(world("language = 'python'\nkind = 'typed'"), typed);
        assert_eq!(world("language = 'typescript'\nkind = 'store'"), ["host store", "machine"]);
        assert_eq!(
            world("language = 'javascript'\nkind = 'store'\nimports = ['caller', 'event-key']"),
            ["caller event-key host store", "machine"]
        );
        assert_eq!(
            world("language = 'python'\nkind = 'store'\nimports = ['outbox']\nexports = ['answers']"),
            ["host outbox store", "answers machine"]
        );
    }

    #[test]
    fn invalid_manifest_error_names_the_problem() {
        for (text, expected) in [
            ("name = 'b'", "missing field `language`"),
            ("name = 'b'\nlanguage = 'cobol'", "unknown variant `cobol`"),
            ("name = 'b'\nlanguage = 'c'\nkind = 'store'", "remove these keys"),
            ("name = 'b'\nlanguage = 'javascript'", "add kind"),
            ("name = 'b'\nlanguage = 'go'\nimports = ['caller']", "remove these keys"),
            ("name = 'b'\nlanguage = 'typescript'\nimports = ['net']", "expected one of `caller`"),
            ("name = 'b'\nlanguage = 'typescript'\nexports = ['lifecycle']", "no lifecycle callbacks"),
            ("name = 'b'\nlanguage = 'typescript'\nimports = ['user']", "declares `access`"),
            ("name = '../b'\nlanguage = 'c'", "invalid name"),
            ("name = 'b'\nlanguage = 'c'\nsources = 1", "unknown field `sources`"),
        ] {
            let error = parse_table(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
