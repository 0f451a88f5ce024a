//! What `naming` is told and answers.

use crate::inspection::ServiceSearch;
use crate::names::{
    check_cluster, check_gateway, check_group, check_ip, check_namespace, check_service, default_cluster,
    default_group, default_namespace, is_default_cluster, is_default_group, is_default_namespace,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The keys and values of an instance's metadata may have so many characters together.
pub const METADATA_CHARACTERS_MAX: usize = 16 * 1024;
/// The maximum number of keys in the metadata of an instance or a service.
pub const METADATA_KEYS_MAX: usize = 1024;
/// So many instances may be published as one entry.
pub const INSTANCES_MAX: usize = 1000;
/// The largest weight.
pub const WEIGHT_MAX: f64 = 10_000.0;

/// Which service is meant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceName {
    /// Its namespace, `public` unless given.
    #[serde(default = "default_namespace", skip_serializing_if = "is_default_namespace")]
    pub namespace: String,
    /// Its group, `DEFAULT_GROUP` unless given.
    #[serde(default = "default_group", skip_serializing_if = "is_default_group")]
    pub group: String,
    /// Its own name.
    pub name: String,
}

impl ServiceName {
    /// Whether it may be a name.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self) -> Result<(), String> {
        check_namespace(&self.namespace)?;
        check_group(&self.group)?;
        check_service(&self.name)
    }
}

/// Where an instance is, which tells it from others of its service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Address {
    /// Where it listens.
    pub ip: String,
    /// Its port.
    pub port: u16,
    /// Its cluster within the service, `DEFAULT` unless given.
    #[serde(default = "default_cluster", skip_serializing_if = "is_default_cluster")]
    pub cluster: String,
}

impl Address {
    /// Whether it may be an address.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self) -> Result<(), String> {
        check_ip(&self.ip)?;
        check_cluster(&self.cluster)
    }
}

/// One instance of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Instance {
    /// Where it listens.
    pub ip: String,
    /// Its port.
    pub port: u16,
    /// Its cluster within the service, `DEFAULT` unless given.
    #[serde(default = "default_cluster", skip_serializing_if = "is_default_cluster")]
    pub cluster: String,
    /// How much of the load it should get, 1 unless given.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub weight: f64,
    /// Whether it works, as far as is known.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub healthy: bool,
    /// Whether it should be used at all.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub enabled: bool,
    /// What its owner says of it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
    /// The number under which its gateway says that it was heard. Given by the plugin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
}

impl Instance {
    /// An instance at this address, with nothing special.
    #[must_use]
    pub fn at(ip: &str, port: u16) -> Self {
        Self {
            ip: ip.to_owned(),
            port,
            cluster: default_cluster(),
            weight: one(),
            healthy: true,
            enabled: true,
            metadata: BTreeMap::new(),
            number: None,
        }
    }

    /// What tells it from others.
    #[must_use]
    pub fn address(&self) -> Address {
        Address { ip: self.ip.clone(), port: self.port, cluster: self.cluster.clone() }
    }

    /// Whether it may be an instance.
    ///
    /// # Errors
    /// Why not.
    pub fn check(&self) -> Result<(), String> {
        self.address().check()?;
        check_weight(self.weight)?;
        check_metadata(&self.metadata)
    }
}

/// Whether it may be a weight.
///
/// # Errors
/// Why not.
pub fn check_weight(weight: f64) -> Result<(), String> {
    if (0.0..=WEIGHT_MAX).contains(&weight) {
        return Ok(());
    }
    Err(format!("a weight is from 0 to {WEIGHT_MAX}, not {weight}"))
}

/// Whether it may be the metadata of an instance or a service.
///
/// # Errors
/// Why not.
pub fn check_metadata(metadata: &BTreeMap<String, String>) -> Result<(), String> {
    if metadata.len() > METADATA_KEYS_MAX {
        return Err(format!("the metadata has {} keys; the limit is {METADATA_KEYS_MAX}", metadata.len()));
    }
    let characters: usize =
        metadata.iter().map(|(key, value)| key.chars().count() + value.chars().count()).sum();
    if characters <= METADATA_CHARACTERS_MAX {
        return Ok(());
    }
    Err(format!("the metadata has {characters} characters; the most is {METADATA_CHARACTERS_MAX}"))
}

/// Whether it may be the name of a gateway.
///
/// # Errors
/// Why not.
pub fn check_gateway_name(name: &str) -> Result<(), String> {
    check_gateway(name)
}

/// What is kept of a service beside its instances.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// When no larger part than this is healthy, subscribers see all as healthy, so that the rest does not
    /// break down under the load.
    #[serde(default)]
    pub threshold: f64,
    /// What its owner says of it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

/// One line of a command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Operation {
    /// A gateway is there, and has heard these instances since it last said so.
    Alive {
        /// Its name, which must be new when it begins.
        gateway: String,
        /// Whether it begins.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        first: bool,
        /// Numbers of instances, such as `1-40,57`.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        heard: String,
    },
    /// All that a connection publishes of a service from now on.
    Publish {
        /// The gateway that has the connection.
        gateway: String,
        /// The connection's number at the gateway.
        connection: u64,
        /// The service.
        service: ServiceName,
        /// None: it publishes nothing of it any more.
        instances: Vec<Instance>,
    },
    /// A connection has ended, and what it published goes.
    Close {
        /// The gateway that had the connection.
        gateway: String,
        /// The connection's number at the gateway.
        connection: u64,
    },
    /// An instance by its address: persistent, or kept by being heard at a gateway.
    Register {
        /// The service.
        service: ServiceName,
        /// The instance.
        instance: Instance,
        /// The gateway that hears it; none: it stays until it is removed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        gateway: Option<String>,
        /// It counts as unhealthy after so many seconds of silence.
        #[serde(default = "unhealthy_after", skip_serializing_if = "is_unhealthy_after")]
        unhealthy_after_s: u16,
        /// It goes after so many seconds of silence.
        #[serde(default = "gone_after", skip_serializing_if = "is_gone_after")]
        gone_after_s: u16,
    },
    /// Removes an instance that was registered by its address.
    Deregister {
        /// The service.
        service: ServiceName,
        /// Where it listens.
        ip: String,
        /// Its port.
        port: u16,
    },
    /// What operators want of an instance, whatever it publishes itself.
    Override {
        /// The service.
        service: ServiceName,
        /// The instance.
        address: Address,
        /// Another weight.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        weight: Option<f64>,
        /// Whether it should be used.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        enabled: Option<bool>,
        /// Metadata that goes before its own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        metadata: Option<BTreeMap<String, String>>,
        /// Whether what was overridden before is forgotten.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        whole: bool,
    },
    /// The result of a health check of a persistent instance.
    Checked {
        /// The service.
        service: ServiceName,
        /// The instance.
        address: Address,
        /// Whether it works.
        healthy: bool,
    },
    /// Creates a service that stays without instances.
    CreateService {
        /// The service.
        service: ServiceName,
        /// What is kept of it.
        #[serde(default)]
        settings: Settings,
        /// Whether its instances go with their owners.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        ephemeral: bool,
    },
    /// Changes the settings of a service.
    UpdateService {
        /// The service.
        service: ServiceName,
        /// What is kept of it.
        settings: Settings,
    },
    /// Removes a service that has no instances.
    RemoveService {
        /// The service.
        service: ServiceName,
    },
}

/// The answer to one operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// It was done.
    Done,
    /// The instance is registered.
    Registered {
        /// Under which its gateway says that it was heard.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        number: Option<u64>,
    },
    /// What a gateway is told that is there.
    Alive {
        /// False: what it published is gone, or will be, and it has to begin anew under another name.
        known: bool,
        /// Numbers that it heard and that no instance has.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        unknown: Vec<u64>,
        /// All gateways that are there.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        gateways: Vec<String>,
    },
    /// It was refused, and changed nothing.
    Refused(Refused),
}

/// Why an operation was refused.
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
    /// A name, a number or a size cannot be.
    Invalid,
    /// The service has instances of the other kind, persistent or ephemeral.
    OtherKind,
    /// There is no such service.
    NoSuchService,
    /// The service exists.
    ServiceExists,
    /// The service has instances.
    ServiceInUse,
    /// The gateway is not known, or no longer.
    UnknownGateway,
}

impl Refusal {
    /// The refusal with its words.
    #[must_use]
    pub fn because(self, why: impl Into<String>) -> Refused {
        Refused { reason: self, why: why.into() }
    }
}

/// What may be asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Query {
    /// Whole services: [`Services`].
    Services {
        /// Which.
        names: Vec<ServiceName>,
    },
    /// What a subscriber sees of a service: [`Selected`](crate::Selected).
    Instances {
        /// The service.
        service: ServiceName,
        /// Only of these clusters; none: of all.
        #[serde(default)]
        clusters: Vec<String>,
        /// Only those that work.
        #[serde(default)]
        healthy_only: bool,
    },
    /// The names of services: [`Listed`].
    List {
        /// Of this namespace.
        #[serde(default = "default_namespace")]
        namespace: String,
        /// Of this group; none: of all.
        #[serde(default)]
        group: Option<String>,
        /// How many to leave out.
        #[serde(default)]
        skip: usize,
        /// How many to name.
        limit: usize,
    },
    /// Services with instance counts: [`FoundServices`](crate::inspection::FoundServices).
    Search(ServiceSearch),
    /// A service's publishers and overrides: [`Inspection`](crate::inspection::Inspection), or `null`.
    Inspect {
        /// The service.
        service: ServiceName,
    },
    /// The namespaces that contain a service, as a sorted list of IDs.
    Namespaces,
    /// The gateways that hold a lease: [`Gateways`](crate::inspection::Gateways).
    Gateways,
    /// Services whose instances are persistent, some at a time: [`Services`].
    Persistent {
        /// Those behind this one.
        #[serde(default)]
        after: Option<ServiceName>,
    },
    /// What changed: [`Changes`](crate::changes::Changes) of [`ServiceName`].
    Changes {
        /// Behind this revision.
        since: u64,
    },
}

/// A service with all its instances.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct View {
    /// Its name.
    pub service: ServiceName,
    /// Whether there is such a service.
    pub exists: bool,
    /// Whether its instances stay until they are removed.
    pub persistent: bool,
    /// Rises with every change of the service: milliseconds since the Unix epoch, or somewhat more.
    pub changed_ms: u64,
    /// What was set for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<Settings>,
    /// All of them, in the order of their addresses, overrides applied.
    pub instances: Vec<Instance>,
}

/// Some services.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Services {
    /// What was asked for, as far as there is room.
    pub services: Vec<View>,
    /// Of `services`: what to ask for next. Of `persistent`: the last name that was looked at; none: that was
    /// all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<ServiceName>,
}

/// Some names of services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// How many there are in all.
    pub count: usize,
    /// Those that were asked for.
    pub services: Vec<ServiceName>,
}

fn one() -> f64 {
    1.0
}

fn is_one(weight: &f64) -> bool {
    *weight == one()
}

fn yes() -> bool {
    true
}

fn is_yes(value: &bool) -> bool {
    *value
}

fn unhealthy_after() -> u16 {
    15
}

fn is_unhealthy_after(seconds: &u16) -> bool {
    *seconds == unhealthy_after()
}

fn gone_after() -> u16 {
    30
}

fn is_gone_after(seconds: &u16) -> bool {
    *seconds == gone_after()
}
