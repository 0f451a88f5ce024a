//! Reads and validates an application file.

use super::{
    Application, GatewayEntry, GroupSpec, PluginEntry, RETENTION_SIZE_LIMIT, RETENTION_TIME_LIMIT, Source,
    Target,
};
use quorate_catalog::limits::{GROUP_REPLICAS_MAX, RANGES_MAX, RESHARDING_DELAY_MS_MAX, SPLIT_BYTES_MIN};
use quorate_client::{Partitioning, ShardingOptions, ShardingPolicy};
use quorate_command::{failure::Failure, limits::parse_size, lines::read_text};
use quorate_replica::tables::CONSUMERS_MAX;
use quorate_server::{
    config::{ConfigError, SourceLocation},
    quotes::quotes_remedy,
};
use quorate_types::{
    CheckpointMode, ConsumerName, GroupLimits, GroupName, PluginName, ROUTING_KEY_BYTES_MAX, TenantName,
};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU64,
    ops::{Range, RangeInclusive},
    path::{Path, PathBuf},
};
use toml::Spanned;

/// The name of the application file in a directory.
pub const FILE_NAME: &str = "quorate-app.toml";
const FILE_BYTES_MAX: usize = 1024 * 1024;

const REPLICAS: RangeInclusive<u64> = 1..=GROUP_REPLICAS_MAX as u64;
const RANGES: RangeInclusive<u64> = 1..=RANGES_MAX as u64;
// These exclude 0, which selects the default. A node reports the default's value, so 0 would never match.
const SPLIT_BYTES: RangeInclusive<u64> = SPLIT_BYTES_MIN..=u64::MAX;
const RESHARDING_DELAY_MS: RangeInclusive<u64> = 1..=RESHARDING_DELAY_MS_MAX;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    tenant: TenantName,
    gateway: Option<PathBuf>,
    #[serde(default)]
    plugins: BTreeMap<Spanned<String>, PluginTable>,
    #[serde(default)]
    groups: BTreeMap<Spanned<String>, GroupTable>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PluginTable {
    source: Option<PathBuf>,
    component: Option<PathBuf>,
    #[serde(default)]
    clients: Vec<PathBuf>,
    #[serde(default)]
    stubs: Vec<PathBuf>,
    sends_to: Option<Vec<Spanned<String>>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GroupTable {
    plugin: Spanned<String>,
    replicas: Option<Spanned<u32>>,
    checkpoints: Option<CheckpointMode>,
    #[serde(default)]
    ordered: bool,
    split_at: Option<Spanned<Vec<String>>>,
    hashed: Option<Spanned<u32>>,
    fixed: Option<bool>,
    split_size: Option<Spanned<String>>,
    split_load: Option<NonZeroU64>,
    split_after: Option<Spanned<String>>,
    merge_after: Option<Spanned<String>>,
    keep_events: Option<RetentionTable>,
    #[serde(default)]
    consumers: Vec<Spanned<String>>,
    #[serde(default)]
    limits: BTreeMap<Spanned<String>, Spanned<u64>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RetentionTable {
    #[serde(rename = "for")]
    time: Spanned<String>,
    bytes: Option<Spanned<String>>,
}

/// Whether `path` names an application, rather than a plugin's source directory.
pub fn is_application(path: &Path) -> bool {
    if path.is_dir() {
        path.join(FILE_NAME).exists()
    } else {
        path.extension().is_some_and(|extension| extension == "toml")
    }
}

/// Returns the application file that `path` names: the file in a directory, or else `path` itself.
pub fn locate(path: &Path) -> PathBuf {
    if path.is_dir() { path.join(FILE_NAME) } else { path.to_owned() }
}

/// Reads an application file, but none of the files that it names. `tenant` overrides the file's tenant.
///
/// # Errors
/// Fails if the file cannot be read, or is invalid. The message then shows the line.
pub fn read(path: &Path, tenant: Option<&TenantName>) -> Result<Application, Failure> {
    parse(path, &read_text(path, FILE_BYTES_MAX)?, tenant)
}

pub fn parse(path: &Path, text: &str, tenant: Option<&TenantName>) -> Result<Application, Failure> {
    let parser = Parser { path, text };
    let document: Document = toml::from_str(text).map_err(|error| {
        let remedy = quotes_remedy(text, &error)
            .unwrap_or("correct the file; `quorate deploy --help` shows an example");
        parser.error(error.span().unwrap_or_default(), error.message(), remedy)
    })?;
    let tenant = tenant.unwrap_or(&document.tenant);
    let mut plugins = BTreeMap::new();
    for (key, table) in &document.plugins {
        if let Some(name) = table.sends_to.iter().flatten().find(|name| !document.plugins.contains_key(*name))
        {
            return Err(parser.unknown_plugin(name));
        }
        plugins.insert(key.get_ref().as_str(), parser.plugin(tenant, key, table)?);
    }
    for (key, table) in &document.groups {
        let name = parser.group_name(tenant, key)?;
        let Some(plugin) = plugins.get_mut(table.plugin.get_ref().as_str()) else {
            return Err(parser.unknown_plugin(&table.plugin));
        };
        plugin.target.groups.insert(name, parser.group(key, table)?);
    }
    let is_unused = |key: &&Spanned<String>| plugins[key.get_ref().as_str()].target.groups.is_empty();
    if let Some(key) = document.plugins.keys().find(is_unused) {
        let remedy =
            format!("add a [groups.NAME] table with plugin = {:?}, or remove the plugin", key.get_ref());
        return Err(parser.error(key.span(), "no group runs this plugin", &remedy));
    }
    if plugins.is_empty() {
        return Err(parser.error(0..0, "the file has no plugins", "add a [plugins.NAME] table"));
    }
    let plugins: Vec<PluginEntry> = plugins.into_values().collect();
    let gateway = document.gateway.as_ref().map(|file| {
        let groups = plugins.iter().flat_map(|plugin| &plugin.target.groups);
        GatewayEntry {
            file: parser.directory().join(file),
            file_tenant: document.tenant.clone(),
            tenant: tenant.clone(),
            consumers: groups.map(|(name, group)| (name.to_string(), group.consumers.clone())).collect(),
        }
    });
    Ok(Application { plugins, gateway })
}

struct Parser<'a> {
    path: &'a Path,
    text: &'a str,
}

impl Parser<'_> {
    /// Returns the directory at which relative paths start.
    fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    fn error(&self, span: Range<usize>, message: &str, remedy: &str) -> Failure {
        let location = SourceLocation::new(self.text, span);
        let error = ConfigError::InFile { path: self.path.to_owned(), location, reason: message.to_owned() };
        Failure::usage(error.to_string()).remedy(remedy)
    }

    fn unknown_plugin(&self, name: &Spanned<String>) -> Failure {
        let message = format!("the file has no plugin {:?}", name.get_ref());
        self.error(name.span(), &message, "use the NAME of a [plugins.NAME] table")
    }

    fn plugin_name(&self, tenant: &TenantName, key: &Spanned<String>) -> Result<PluginName, Failure> {
        format!("{tenant}/{}", key.get_ref())
            .parse::<PluginName>()
            .map_err(|error| self.error(key.span(), &error.to_string(), "rename the table, without a tenant"))
    }

    fn group_name(&self, tenant: &TenantName, key: &Spanned<String>) -> Result<GroupName, Failure> {
        // Unlike a plugin's name, a `GroupName` could denote a range or a deleted group.
        let name = self.plugin_name(tenant, key)?;
        Ok(name.to_string().parse().expect("every plugin name is a valid group name"))
    }

    fn plugin(
        &self,
        tenant: &TenantName,
        key: &Spanned<String>,
        table: &PluginTable,
    ) -> Result<PluginEntry, Failure> {
        let base = self.directory();
        let source = match (&table.source, &table.component) {
            (Some(directory), None) => Source::Directory(base.join(directory)),
            (None, Some(file)) => Source::Component(base.join(file)),
            _ => {
                return Err(self.error(
                    key.span(),
                    "a plugin needs exactly one of `source` and `component`",
                    "set `source` to a directory to build, or `component` to a .wasm file",
                ));
            }
        };
        let sends_to = table
            .sends_to
            .as_ref()
            .map(|names| names.iter().map(|name| self.plugin_name(tenant, name)).collect());
        Ok(PluginEntry {
            source,
            clients: table.clients.iter().map(|file| base.join(file)).collect(),
            stubs: table.stubs.iter().map(|file| base.join(file)).collect(),
            sends_to: sends_to.transpose()?,
            target: Target { plugin: self.plugin_name(tenant, key)?, groups: BTreeMap::new() },
        })
    }

    fn group(&self, key: &Spanned<String>, table: &GroupTable) -> Result<GroupSpec, Failure> {
        if let Some(replicas) = &table.replicas {
            self.bounded("replicas", replicas.span(), u64::from(*replicas.get_ref()), &REPLICAS)?;
        }
        let limits = self.limits(table)?;
        let retains_events = limits.get(RETENTION_TIME_LIMIT).is_some_and(|time_ms| *time_ms > 0);
        Ok(GroupSpec {
            replicas: table.replicas.as_ref().map(|replicas| *replicas.get_ref()),
            checkpoints: table.checkpoints,
            sharding: self.sharding(key, table)?,
            allows_any_sharding: false,
            consumers: self.consumers(&table.consumers, retains_events)?,
            limits,
        })
    }

    fn limits(&self, table: &GroupTable) -> Result<BTreeMap<&'static str, u64>, Failure> {
        let mut given = Vec::new();
        if let Some(RetentionTable { time, bytes }) = &table.keep_events {
            given.push((RETENTION_TIME_LIMIT, time.span(), time.span(), self.time_ms(time)?));
            if let Some(bytes) = bytes {
                given.push((RETENTION_SIZE_LIMIT, bytes.span(), bytes.span(), self.size(bytes)?));
            }
        }
        for (name, value) in &table.limits {
            given.push((name.get_ref().as_str(), name.span(), value.span(), *value.get_ref()));
        }
        let mut limits = BTreeMap::new();
        for (name, name_span, span, value) in given {
            let Some((known, bounds)) = GroupLimits::BOUNDS.iter().find(|(known, _)| *known == name) else {
                let remedy = format!("use one of: {}", quorate_command::limits::NAMES.join(", "));
                return Err(self.error(name_span, &format!("unknown limit {name:?}"), &remedy));
            };
            if limits.insert(*known, self.bounded(name, span, value, bounds)?).is_some() {
                let message = format!("`keep_events` already sets {name}");
                return Err(self.error(name_span, &message, "remove one of the two"));
            }
        }
        Ok(limits)
    }

    fn consumers(
        &self,
        names: &[Spanned<String>],
        retains_events: bool,
    ) -> Result<BTreeSet<String>, Failure> {
        let mut consumers = BTreeSet::new();
        for name in names {
            if !retains_events {
                let remedy = "add keep_events = { for = \"24h\" } to the group";
                return Err(self.error(name.span(), "a consumer needs retained events", remedy));
            }
            if let Err(error) = name.get_ref().parse::<ConsumerName>() {
                return Err(self.error(name.span(), &error.to_string(), "rename the consumer"));
            }
            consumers.insert(name.get_ref().clone());
            if consumers.len() > CONSUMERS_MAX {
                let message = format!("a group has at most {CONSUMERS_MAX} consumers");
                return Err(self.error(name.span(), &message, "remove some consumers"));
            }
        }
        Ok(consumers)
    }

    fn sharding(
        &self,
        key: &Spanned<String>,
        table: &GroupTable,
    ) -> Result<Option<ShardingOptions>, Failure> {
        let policy = self.policy(table)?;
        let mut options = ShardingOptions { policy: Some(policy), ..ShardingOptions::default() };
        if let Some(keys) = &table.split_at {
            self.check_borders(keys, table.ordered)?;
            options.split_at = keys.get_ref().iter().cloned().map(Into::into).collect();
        }
        match &table.hashed {
            Some(ranges) if table.ordered => {
                let message = "a group cannot be both `ordered` and `hashed`";
                return Err(self.error(ranges.span(), message, "remove one of the two"));
            }
            Some(ranges) => {
                options.ranges = *ranges.get_ref();
                self.bounded("hashed", ranges.span(), u64::from(options.ranges), &RANGES)?;
                options.partitioning = Partitioning::Hashed.into();
            }
            None if table.ordered => options.partitioning = Partitioning::Ordered.into(),
            None if policy == ShardingPolicy::default() => return Ok(None),
            None => {
                let message = "split and merge settings need a sharded group";
                return Err(self.error(key.span(), message, "add ordered = true or hashed = RANGES"));
            }
        }
        Ok(Some(options))
    }

    fn check_borders(&self, keys: &Spanned<Vec<String>>, is_ordered: bool) -> Result<(), Failure> {
        if !is_ordered {
            return Err(self.error(keys.span(), "`split_at` needs an ordered group", "add ordered = true"));
        }
        let has_valid_length = |key: &&String| (1..=ROUTING_KEY_BYTES_MAX).contains(&key.len());
        let valid: BTreeSet<&String> = keys.get_ref().iter().filter(has_valid_length).collect();
        if valid.len() == keys.get_ref().len() && valid.len() < RANGES_MAX {
            return Ok(());
        }
        let remedy =
            format!("use fewer than {RANGES_MAX} distinct keys of 1 to {ROUTING_KEY_BYTES_MAX} bytes");
        Err(self.error(keys.span(), "invalid keys in `split_at`", &remedy))
    }

    fn policy(&self, table: &GroupTable) -> Result<ShardingPolicy, Failure> {
        let mut policy = ShardingPolicy { fixed: table.fixed, ..ShardingPolicy::default() };
        if let Some(size) = &table.split_size {
            policy.split_bytes =
                Some(self.bounded("split_size in bytes", size.span(), self.size(size)?, &SPLIT_BYTES)?);
        }
        policy.split_millicores = table.split_load.map(NonZeroU64::get);
        let delay_ms = |time: &Spanned<String>| {
            self.bounded("the time in milliseconds", time.span(), self.time_ms(time)?, &RESHARDING_DELAY_MS)
        };
        policy.split_after_ms = table.split_after.as_ref().map(delay_ms).transpose()?;
        policy.merge_after_ms = table.merge_after.as_ref().map(delay_ms).transpose()?;
        Ok(policy)
    }

    fn size(&self, text: &Spanned<String>) -> Result<u64, Failure> {
        parse_size(text.get_ref()).map_err(|error| self.error(text.span(), &error, "correct the size"))
    }

    /// Rounds up, so that a short time does not disable retention.
    fn time_ms(&self, text: &Spanned<String>) -> Result<u64, Failure> {
        let time = humantime::parse_duration(text.get_ref()).map_err(|error| {
            self.error(text.span(), &error.to_string(), "use a time such as \"30min\", \"24h\" or \"7d\"")
        })?;
        Ok(u64::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX))
    }

    fn bounded(
        &self,
        name: &str,
        span: Range<usize>,
        value: u64,
        bounds: &RangeInclusive<u64>,
    ) -> Result<u64, Failure> {
        if bounds.contains(&value) {
            return Ok(value);
        }
        let remedy = match (bounds.start(), *bounds.end()) {
            (min, u64::MAX) => format!("use at least {min}"),
            (min, max) => format!("use a value from {min} to {max}"),
        };
        Err(self.error(span, &format!("{name} is {value}, which is out of range"), &remedy))
    }
}

#[cfg(test)]
mod tests;
