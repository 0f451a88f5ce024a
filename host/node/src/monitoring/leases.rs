//! Detects tenants whose gateways have all stopped.
//!
//! Every gateway renews its lease with a command to each group that holds leases, so an idle log proves that none is
//! running. This needs no plugin data, and therefore works for operators too.

use super::{ClusterFacts, Condition};
use quorate_catalog::Group;
use std::collections::{BTreeMap, BTreeSet};

/// Six times the interval at which a gateway renews its lease.
const SILENCE_MS_MAX: u64 = 30_000;

/// At most one condition for each tenant of `groups`. A group that is paused or has no leader is left out, because a
/// running gateway cannot write to it either.
pub(super) fn missing_gateways<'a>(
    facts: &ClusterFacts<'a>,
    groups: impl Iterator<Item = &'a Group>,
) -> Vec<Condition<'a>> {
    let ClusterFacts { state, observations, applied_time_ms, now_ms, .. } = *facts;
    let is_idle = |group: &Group| {
        let time_ms = observations.status(group).leader.map_or(0, |leader| applied_time_ms(leader, group.id));
        time_ms > 0 && now_ms.saturating_sub(time_ms) > SILENCE_MS_MAX
    };
    let (mut conditions, mut served_tenants) = (BTreeMap::new(), BTreeSet::new());
    for group in groups {
        let declarations = state.declarations(&group.name);
        if !declarations.holds_leases {
            served_tenants.extend(declarations.enforces_namespaces.then(|| group.name.tenant()));
        } else if !state.is_paused(&group.name) && is_idle(group) {
            conditions.entry(group.name.tenant()).or_insert(Condition::GatewayMissing(&group.name));
        }
    }
    // A gateway also creates groups without leases. A tenant that has none uses the plugin directly.
    conditions.retain(|tenant, _| served_tenants.contains(tenant));
    conditions.into_values().collect()
}
