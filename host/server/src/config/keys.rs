//! Every key of the configuration, with its environment variable and its value.

use super::Config;
use quorate_runtime::{KeyValue, NodeConfig};
use quorate_tls::TlsSettings;
use std::path::Path;

/// The prefix of all variables that set a key.
pub(super) const VARIABLE_PREFIX: &str = "QUORATE_CONFIG_";

/// How the value of an environment variable is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    /// A string, even if it looks like a number.
    Text,
    /// A TOML value, or else a string such as `auto`.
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
    /// The key's section, or an empty string for a top-level key.
    pub(super) section: &'static str,
    pub(super) name: &'static str,
    pub(super) syntax: Syntax,
    /// Whether a reload can change the key on a running node.
    pub(super) is_reloadable: bool,
}

/// A key, and a function that formats its value as TOML.
type Row = (Key, fn(&Config) -> String);

const fn key(section: &'static str, name: &'static str, syntax: Syntax) -> Key {
    Key { section, name, syntax, is_reloadable: false }
}

const fn reloadable(key: Key) -> Key {
    Key { is_reloadable: true, ..key }
}

/// The keys of [`ConfigFile`](super::file::ConfigFile) that are not in [`NodeConfig::KEYS`].
const STRUCTURED_KEYS: [Row; 21] = [
    (key("", "cluster", Syntax::Text), |config| quoted(&config.node.cluster)),
    (key("", "node", Syntax::Scalar), |config| {
        if config.node.is_ordinal { quoted("ordinal") } else { config.node.node.to_string() }
    }),
    (key("", "folder", Syntax::Text), |config| quoted(&config.node.data_directory.to_string_lossy())),
    (key("", "listen", Syntax::Text), |config| quoted(&config.listen)),
    (key("", "advertise", Syntax::Text), |config| quoted(&config.node.address)),
    (key("", "nodes", Syntax::Nodes), |config| {
        let nodes = config.node.initial_nodes.iter();
        array(nodes.map(|(id, address)| format!("{{ id = {id}, address = {} }}", quoted(address))))
    }),
    (key("http", "advertise", Syntax::Text), |config| quoted(&config.node.http_address)),
    (reloadable(key("http", "hosts", Syntax::List)), |config| {
        // The first host is that of `http.advertise`, if it is set.
        let hosts = config.node.http_hosts.iter().skip(usize::from(!config.node.http_address.is_empty()));
        array(hosts.map(|host| quoted(host)))
    }),
    (reloadable(key("http", "origins", Syntax::List)), |config| {
        array(config.node.http_origins.iter().map(|origin| quoted(origin)))
    }),
    (reloadable(key("http", "trusted_proxies", Syntax::List)), |config| {
        array(config.node.http_trusted_proxies.iter().map(|proxy| quoted(&proxy.to_string())))
    }),
    (key("tls", "certificate", Syntax::Text), |config| tls_file(config, |tls| &tls.certificate)),
    (key("tls", "key", Syntax::Text), |config| tls_file(config, |tls| &tls.key)),
    (key("tls", "authorities", Syntax::Text), |config| tls_file(config, |tls| &tls.authorities)),
    (key("tls", "public_certificate", Syntax::Text), |config| {
        tls_file(config, |tls| tls.public.as_ref().map_or(Path::new(""), |public| &public.certificate))
    }),
    (key("tls", "public_certificate_key", Syntax::Text), |config| {
        tls_file(config, |tls| tls.public.as_ref().map_or(Path::new(""), |public| &public.key))
    }),
    (key("tls", "plain", Syntax::Text), |config| {
        let plain = config.node.tls.as_ref().map_or_default(|tls| tls.plain);
        quoted(&format!("{plain:?}").to_lowercase())
    }),
    (key("traces", "collector", Syntax::Text), |config| {
        quoted(config.node.traces_collector.as_deref().unwrap_or_default())
    }),
    (key("traces", "begun_per_million", Syntax::Scalar), |config| {
        config.node.trace_samples_per_million.to_string()
    }),
    (reloadable(key("placement", "labels", Syntax::Scalar)), |config| {
        let labels =
            config.node.labels.iter().map(|label| (label.key.to_string(), label.value.to_string().into()));
        toml::Value::Table(labels.collect()).to_string()
    }),
    (key("placement", "initial_mode", Syntax::Text), |config| {
        quoted(&format!("{:?}", config.node.initial_placement_mode).to_lowercase())
    }),
    (reloadable(key("placement", "disk_capacity_bytes", Syntax::Scalar)), |config| {
        config.node.disk_capacity_bytes.unwrap_or(0).to_string()
    }),
];

fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

fn array(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(", "))
}

fn tls_file(config: &Config, file: fn(&TlsSettings) -> &Path) -> String {
    quoted(&config.node.tls.as_ref().map_or_default(|tls| file(tls).to_string_lossy()))
}

impl Config {
    /// Returns the value of every key, explicit or default, for comparison on a reload.
    pub(crate) fn values(&self) -> Vec<KeyValue> {
        let structured = STRUCTURED_KEYS.iter().map(|(_, value)| value(self));
        let values = structured.chain(NodeConfig::KEYS.iter().map(|key| key.get(&self.node).to_string()));
        let named =
            |(key, value): (Key, _)| KeyValue { key: key.path(), value, is_reloadable: key.is_reloadable };
        Key::all().zip(values).map(named).collect()
    }
}

impl Key {
    /// Returns all keys, in the order of the example file.
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let scalars = NodeConfig::KEYS.iter().map(|known| Self {
            is_reloadable: known.is_reloadable,
            ..key(known.section, known.name, Syntax::Scalar)
        });
        STRUCTURED_KEYS.into_iter().map(|(key, _)| key).chain(scalars)
    }

    /// Returns a top-level key that stands for this key's whole section, or `None` if this key is in no
    /// section.
    pub(super) fn table(self) -> Option<Self> {
        (!self.section.is_empty()).then_some(Self {
            section: "",
            name: self.section,
            syntax: Syntax::Table,
            is_reloadable: false,
        })
    }

    /// Returns the dotted name, such as `limits.apply_threads`.
    pub(super) fn path(self) -> String {
        if self.section.is_empty() { self.name.to_owned() } else { format!("{}.{}", self.section, self.name) }
    }

    /// Returns the environment variable that sets the key, such as `QUORATE_CONFIG_LIMITS__APPLY_THREADS`.
    pub(super) fn variable(self) -> String {
        format!("{VARIABLE_PREFIX}{}", self.path().replace('.', "__").to_uppercase())
    }
}
