//! Detects tenants whose Nacos gateways have all stopped.
//!
//! Every gateway renews its lease with a command to each naming group, so an idle log proves that none is running. This
//! needs no plugin data, and therefore works for operators and with every version of the plugin.

use super::{ClusterFacts, Condition};
use quorate_catalog::{CatalogState, Group};
use quorate_types::GroupName;
use std::collections::BTreeMap;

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
    let mut conditions = BTreeMap::new();
    for group in groups {
        if is_registry(state, group) && !state.is_paused(&group.name) && is_idle(group) {
            conditions.entry(group.name.tenant()).or_insert(Condition::NacosGatewayMissing(&group.name));
        }
    }
    conditions.into_values().collect()
}

/// Whether a gateway created the group: `TENANT/naming` or `TENANT/naming-I-of-N`, beside a matching `config` group.
fn is_registry(state: &CatalogState, group: &Group) -> bool {
    let Some(suffix) = group.name.name().strip_prefix("naming") else { return false };
    let tenant = group.name.tenant();
    let config = format!("{tenant}/config{suffix}").parse::<GroupName>();
    group.plugin.to_string().starts_with(&format!("{tenant}/naming@"))
        && config.is_ok_and(|name| state.group_named(&name).is_some())
}
