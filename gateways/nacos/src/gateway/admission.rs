//! Charges requests to the limits of their namespaces.
//!
//! Only callers who may read a namespace are charged to it, so that others cannot exhaust its limits. Their
//! requests are refused later, by the permission check.

use super::Gateway;
use crate::admission::Slots;
use crate::configs::{ListenedConfig, listened_namespaces};
use crate::connections::Connection;
use crate::refusal::Refusal;
use crate::upstream::Identity;
use nacos_rules::{DEFAULT_NAMESPACE, check_namespace};

impl Gateway {
    /// Checks a permission without asking the cluster.
    pub(crate) fn authorize(
        &self,
        identity: &Identity,
        namespace: &str,
        is_write: bool,
    ) -> Result<(), Refusal> {
        let namespace = if namespace.is_empty() { DEFAULT_NAMESPACE } else { namespace };
        self.configs.for_namespace(namespace).group.authorize(identity, namespace, is_write)
    }

    pub(crate) fn may_read(&self, identity: &Identity, namespace: &str) -> bool {
        self.authorize(identity, namespace, false).is_ok()
    }

    fn charge(&self, identity: &Identity, namespace: &str, slots: Option<&mut Slots>) -> Result<(), Refusal> {
        let namespace = if namespace.is_empty() { DEFAULT_NAMESPACE } else { namespace };
        if check_namespace(namespace).is_err() || !self.may_read(identity, namespace) {
            return Ok(());
        }
        self.configs.for_namespace(namespace).admission.charge(namespace, slots)
    }

    /// Admits an HTTP request. Fails with `OverQuota` above the namespace's rate.
    pub(crate) fn admit(&self, identity: &Identity, namespace: &str) -> Result<(), Refusal> {
        self.charge(identity, namespace, None)
    }

    /// Admits a long poll, which counts as a connection while the result is held.
    pub(crate) fn admit_listener(
        &self,
        identity: &Identity,
        listened: &[ListenedConfig],
    ) -> Result<Slots, Refusal> {
        let mut slots = Slots::default();
        for namespace in listened_namespaces(listened) {
            self.charge(identity, namespace, Some(&mut slots))?;
        }
        Ok(slots)
    }

    /// Admits a gRPC request. Its connection counts toward the namespace until it closes.
    pub(crate) fn admit_call(
        &self,
        identity: &Identity,
        namespace: &str,
        connection: &Connection,
    ) -> Result<(), Refusal> {
        self.charge(identity, namespace, Some(&mut connection.slots.lock()))
    }
}
