//! Defines the operations, queries and answers of the `naming` plugin.

use crate::clusters::{Checker, ClusterSettings};
use crate::inspection::ServiceSearch;
use crate::names::{
    check_cluster, check_gateway, check_group, check_ip, check_namespace, check_service, default_cluster,
    default_group, default_namespace, is_default_cluster, is_default_group, is_default_namespace,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum total number of characters in the keys and values of an instance's or a service's metadata.
pub const METADATA_CHARACTERS_MAX: usize = 16 * 1024;
/// The maximum number of keys in the metadata of an instance or a service.
pub const METADATA_KEYS_MAX: usize = 1024;
/// The maximum number of instances that one connection may publish for a service.
pub const INSTANCES_MAX: usize = 1000;
/// The maximum load-balancing weight of an instance.
pub const WEIGHT_MAX: f64 = 10_000.0;

/// The fully qualified name of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceName {
    /// The Nacos namespace. Defaults to `public`.
    #[serde(default = "default_namespace", skip_serializing_if = "is_default_namespace")]
    pub namespace: String,
    /// The Nacos group. Defaults to `DEFAULT_GROUP`.
    #[serde(default = "default_group", skip_serializing_if = "is_default_group")]
    pub group: String,
    /// The service's name within its Nacos group.
    pub name: String,
}

impl ServiceName {
    /// Validates the namespace, group and service name.
    ///
    /// # Errors
    /// If a part is empty, too long, or contains invalid characters.
    pub fn check(&self) -> Result<(), String> {
        check_namespace(&self.namespace)?;
        check_group(&self.group)?;
        check_service(&self.name)
    }
}

/// The address of an instance, which identifies it within its service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Address {
    /// The IP address at which the instance listens.
    pub ip: String,
    /// The port at which the instance listens.
    pub port: u16,
    /// The instance's Nacos cluster within the service. Defaults to `DEFAULT`.
    #[serde(default = "default_cluster", skip_serializing_if = "is_default_cluster")]
    pub cluster: String,
}

impl Address {
    /// Validates the IP address and the cluster name.
    ///
    /// # Errors
    /// If either is empty, too long, or contains an invalid character.
    pub fn check(&self) -> Result<(), String> {
        check_ip(&self.ip)?;
        check_cluster(&self.cluster)
    }
}

/// One instance of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Instance {
    /// The IP address at which the instance listens.
    pub ip: String,
    /// The port at which the instance listens.
    pub port: u16,
    /// The instance's Nacos cluster within the service. Defaults to `DEFAULT`.
    #[serde(default = "default_cluster", skip_serializing_if = "is_default_cluster")]
    pub cluster: String,
    /// The instance's relative share of the load. Defaults to 1.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub weight: f64,
    /// Whether the instance was healthy at the last report.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub healthy: bool,
    /// Whether the instance may receive traffic. Subscribers do not see disabled instances.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub enabled: bool,
    /// The metadata that the publisher attached to the instance.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
    /// The heartbeat ID under which gateways report the instance's heartbeats. Assigned by the plugin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
}

impl Instance {
    /// Creates an instance at this address, with default values for all other fields.
    #[must_use]
    pub fn new(ip: &str, port: u16) -> Self {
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

    /// Returns the address that identifies the instance within its service.
    #[must_use]
    pub fn address(&self) -> Address {
        Address { ip: self.ip.clone(), port: self.port, cluster: self.cluster.clone() }
    }

    /// Validates the instance.
    ///
    /// # Errors
    /// If its address, weight or metadata is invalid.
    pub fn check(&self) -> Result<(), String> {
        self.address().check()?;
        check_weight(self.weight)?;
        check_metadata(&self.metadata)
    }
}

/// Validates an instance's weight.
///
/// # Errors
/// If the weight is not between 0 and `WEIGHT_MAX`.
pub fn check_weight(weight: f64) -> Result<(), String> {
    if (0.0..=WEIGHT_MAX).contains(&weight) {
        return Ok(());
    }
    Err(format!("a weight must be from 0 to {WEIGHT_MAX}, not {weight}"))
}

/// Validates the metadata of an instance or a service.
///
/// # Errors
/// If the metadata has too many keys or characters.
pub fn check_metadata(metadata: &BTreeMap<String, String>) -> Result<(), String> {
    if metadata.len() > METADATA_KEYS_MAX {
        return Err(format!("the metadata has {} keys; the limit is {METADATA_KEYS_MAX}", metadata.len()));
    }
    let characters: usize =
        metadata.iter().map(|(key, value)| key.chars().count() + value.chars().count()).sum();
    if characters <= METADATA_CHARACTERS_MAX {
        return Ok(());
    }
    Err(format!("the metadata has {characters} characters; the limit is {METADATA_CHARACTERS_MAX}"))
}

/// Validates the name of a gateway.
///
/// # Errors
/// If the name is empty, too long, or contains an invalid character.
pub fn check_gateway_name(name: &str) -> Result<(), String> {
    check_gateway(name)
}

/// The settings of a service, which are stored independently of its instances.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The protection threshold. If the fraction of healthy instances does not exceed it, subscribers see all
    /// instances as healthy, so that the healthy ones are not overloaded.
    #[serde(default)]
    pub threshold: f64,
    /// The metadata that the service's owner attached to it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

/// An operation of the `naming` plugin. A command has one operation per line.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Operation {
    /// A gateway's keep-alive. It renews the gateway's lease and reports the instance heartbeats received
    /// since the previous keep-alive.
    Alive {
        /// The gateway's name. A gateway must choose a new name at each start.
        gateway: String,
        /// Whether this is the first keep-alive under this name, which creates the lease.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        first: bool,
        /// The heartbeat IDs of the instances that sent a heartbeat, as ranges such as `1-40,57`.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        heard: String,
    },
    /// Sets the address at which clients reach a gateway, for as long as its lease lasts.
    Advertise {
        /// The gateway's name.
        gateway: String,
        /// The gateway's HTTP address, as `HOST:PORT`.
        address: String,
    },
    /// Limits the number of instances in a namespace. Existing instances stay, even above the limit.
    LimitInstances {
        /// The namespace to limit.
        namespace: String,
        /// The limit. `None` removes it.
        instances_max: Option<u32>,
    },
    /// Replaces the instances that a connection publishes for a service.
    Publish {
        /// The gateway that holds the connection.
        gateway: String,
        /// The connection's ID at the gateway.
        connection: u64,
        /// The service that the instances belong to.
        service: ServiceName,
        /// The connection's instances. An empty list removes them all.
        instances: Vec<Instance>,
    },
    /// Removes all instances that a closed connection published.
    Close {
        /// The gateway that held the connection.
        gateway: String,
        /// The connection's ID at the gateway.
        connection: u64,
    },
    /// Removes the instances of all connections under a gateway's former name, and moves those with heartbeats to its new lease.
    TakeOver {
        /// The gateway's current name.
        gateway: String,
        /// Its former name.
        former: String,
    },
    /// Registers an instance by its address, either as persistent or as kept alive by heartbeats.
    Register {
        /// The service that the instance belongs to.
        service: ServiceName,
        /// The instance to register.
        instance: Instance,
        /// The gateway that receives the instance's heartbeats. If `None`, the instance is persistent and
        /// stays until it is deregistered.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        gateway: Option<String>,
        /// The number of seconds without a heartbeat after which the instance is unhealthy.
        #[serde(default = "unhealthy_after", skip_serializing_if = "is_unhealthy_after")]
        unhealthy_after_s: u16,
        /// The number of seconds without a heartbeat after which the instance is removed.
        #[serde(default = "gone_after", skip_serializing_if = "is_gone_after")]
        gone_after_s: u16,
    },
    /// Removes an instance that was registered by its address.
    Deregister {
        /// The service that the instance belongs to.
        service: ServiceName,
        /// The instance's IP address.
        ip: String,
        /// The instance's port.
        port: u16,
    },
    /// Sets an operator's values for an instance, which take precedence over the published ones.
    Override {
        /// The service that the instance belongs to.
        service: ServiceName,
        /// The address of the instance to override.
        address: Address,
        /// Replaces the published weight.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        weight: Option<f64>,
        /// Replaces the published `enabled` flag.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        enabled: Option<bool>,
        /// Metadata entries that replace or add to the published ones.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        metadata: Option<BTreeMap<String, String>>,
        /// Whether to discard the earlier overrides instead of merging with them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        whole: bool,
    },
    /// Records the result of a persistent instance's health check.
    Checked {
        /// The service that the instance belongs to.
        service: ServiceName,
        /// The address of the checked instance.
        address: Address,
        /// Whether the instance passed the check.
        healthy: bool,
    },
    /// Creates a service that is retained even while it has no instances.
    CreateService {
        /// The service to create.
        service: ServiceName,
        /// The service's initial settings.
        #[serde(default)]
        settings: Settings,
        /// Whether the service's instances are removed when the clients that registered them disconnect or
        /// stop sending heartbeats, instead of being persistent.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        ephemeral: bool,
        /// The expression of a [label selector](crate::selector).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        selector: Option<String>,
    },
    /// Changes the settings of a service.
    UpdateService {
        /// The service to update.
        service: ServiceName,
        /// The new settings, which replace the current ones.
        settings: Settings,
        /// The expression of a [label selector](crate::selector). `None` keeps the current selector, and a
        /// blank expression removes it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        selector: Option<String>,
    },
    /// Replaces the settings of one virtual cluster of an existing service.
    UpdateCluster {
        /// The service that the cluster belongs to.
        service: ServiceName,
        /// The cluster's name.
        cluster: String,
        /// The new settings.
        settings: ClusterSettings,
    },
    /// Removes a service that has no instances.
    RemoveService {
        /// The service to remove.
        service: ServiceName,
    },
    /// Applies an operation that may have waited through an outage, unless it is overdue or superseded.
    Timed {
        /// When a gateway accepted the operation, in milliseconds since the Unix epoch. Of the registrations and
        /// deregistrations of an instance with heartbeats, the latest wins.
        accepted_ms: u64,
        /// The log time after which the operation is overdue.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deadline_ms: Option<u64>,
        /// The operation to apply.
        operation: Box<Self>,
    },
}

impl Operation {
    /// Returns the operation without its times.
    #[must_use]
    pub fn untimed(&self) -> &Self {
        match self {
            Self::Timed { operation, .. } => operation.untimed(),
            operation => operation,
        }
    }

    /// Returns the service that this operation creates, or to which it adds instances.
    #[must_use]
    pub fn added_service(&self) -> Option<&ServiceName> {
        match self.untimed() {
            Self::Publish { service, instances, .. } if !instances.is_empty() => Some(service),
            Self::Register { service, .. } | Self::CreateService { service, .. } => Some(service),
            _ => None,
        }
    }
}

/// The answer to one operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// The operation succeeded.
    Done,
    /// The instance was registered.
    Registered {
        /// The heartbeat ID under which gateways report the instance's heartbeats. `None` for a persistent
        /// instance.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        number: Option<u64>,
    },
    /// The answer to a gateway's keep-alive.
    Alive {
        /// Whether the gateway holds a lease. If not, its instances have been or will be removed, and it must
        /// start over under a new name.
        known: bool,
        /// The reported heartbeat IDs that belong to no instance.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        unknown: Vec<u64>,
        /// The names of all gateways that hold a lease.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        gateways: Vec<String>,
    },
    /// A timed operation came after its deadline, and changed nothing.
    Overdue,
    /// A timed operation changed nothing, because the instance was registered or deregistered after it was accepted.
    Superseded,
    /// The operation was refused and changed nothing.
    Refused(Refused),
}

/// The reason why an operation was refused.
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

/// The machine-readable reason for refusing an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// A name, a number or a size is invalid.
    Invalid,
    /// The instance is persistent and the service is ephemeral, or the reverse.
    OtherKind,
    /// The service does not exist.
    NoSuchService,
    /// The service already exists.
    ServiceExists,
    /// The service still has instances.
    ServiceInUse,
    /// The gateway has no lease, or its lease has expired.
    UnknownGateway,
}

impl Refusal {
    /// Combines this reason with a human-readable explanation.
    #[must_use]
    pub fn with_message(self, message: impl Into<String>) -> Refused {
        Refused { reason: self, why: message.into(), over_limit: false }
    }
}

/// A query of the `naming` plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Query {
    /// Returns the plugin's [`VERSION`](crate::version::VERSION).
    Version,
    /// Returns services with all their instances, as [`Services`].
    Services {
        /// The services to return.
        names: Vec<ServiceName>,
    },
    /// Returns the instances of a service that a subscriber sees, as
    /// [`SelectedInstances`](crate::SelectedInstances).
    Instances {
        /// The service whose instances are returned.
        service: ServiceName,
        /// The Nacos clusters to include. An empty list includes all.
        #[serde(default)]
        clusters: Vec<String>,
        /// Whether to omit unhealthy instances.
        #[serde(default)]
        healthy_only: bool,
        /// The subscriber's IP address, for the service's label selector.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        consumer: Option<String>,
    },
    /// Returns a map from IP addresses to [`ConsumerLabels`](crate::selector::ConsumerLabels). Addresses that
    /// did not fit into the answer are absent, but the first always fits.
    Labels {
        /// The namespace whose instances provide the labels.
        #[serde(default = "default_namespace")]
        namespace: String,
        /// The consumers' IP addresses.
        ips: Vec<String>,
    },
    /// Returns a namespace's totals and its instance limit, as [`Usage`](crate::limits::Usage).
    Usage {
        /// The namespace.
        #[serde(default = "default_namespace")]
        namespace: String,
    },
    /// Returns a page of service names, as a [`ServiceList`].
    List {
        /// The namespace to list.
        #[serde(default = "default_namespace")]
        namespace: String,
        /// The Nacos group to list. `None` lists all groups.
        #[serde(default)]
        group: Option<String>,
        /// The number of names to skip.
        #[serde(default)]
        skip: usize,
        /// The maximum number of names to return.
        limit: usize,
    },
    /// Searches for services, and returns them with their instance counts as a
    /// [`ServiceSearchPage`](crate::inspection::ServiceSearchPage).
    Search(ServiceSearch),
    /// Returns a service's publishers and overrides as an [`Inspection`](crate::inspection::Inspection), or
    /// `null` if the service does not exist.
    Inspect {
        /// The service to inspect.
        service: ServiceName,
    },
    /// Returns the namespaces that contain a service, as a sorted list of IDs.
    Namespaces,
    /// Returns the gateways that hold a lease, as [`Gateways`](crate::inspection::Gateways).
    Gateways,
    /// Returns a page of the services whose instances are persistent, as [`Services`].
    Persistent {
        /// The cursor from the previous page. The page starts after this service.
        #[serde(default)]
        after: Option<ServiceName>,
    },
    /// Returns the services that changed since a revision, as [`Changes`](crate::changes::Changes) of
    /// [`ServiceName`].
    Changes {
        /// Only changes after this revision are returned.
        since: u64,
    },
}

/// A service with all its instances.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ServiceView {
    /// The service's name.
    pub service: ServiceName,
    /// Whether the service exists.
    pub exists: bool,
    /// Whether the service's instances stay until they are deregistered.
    pub persistent: bool,
    /// The time of the service's last change, in milliseconds since the Unix epoch. It increases with every
    /// change, so it may be slightly ahead of the clock.
    pub changed_ms: u64,
    /// The service's settings, if any were stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<Settings>,
    /// The expression of the service's [label selector](crate::selector), if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The virtual clusters whose settings differ from the default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clusters: BTreeMap<String, ClusterSettings>,
    /// All instances, ordered by address, with overrides applied.
    pub instances: Vec<Instance>,
}

impl ServiceView {
    /// Returns the health check that applies to a persistent instance, and the port to check.
    #[must_use]
    pub fn health_check(&self, instance: &Instance) -> (&Checker, u16) {
        match self.clusters.get(&instance.cluster) {
            Some(cluster) => (&cluster.checker, cluster.check_port.unwrap_or(instance.port)),
            None => (&Checker::Tcp, instance.port),
        }
    }
}

/// One page of services with their instances.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Services {
    /// The requested services that fit into the answer.
    pub services: Vec<ServiceView>,
    /// For a `services` query, the requested names that did not fit. For a `persistent` query, the last name
    /// that was scanned. Empty on the last page.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<ServiceName>,
}

/// One page of service names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceList {
    /// The total number of matching services.
    pub count: usize,
    /// The names on this page.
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
