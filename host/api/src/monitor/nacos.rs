//! Detects tenants whose Nacos gateways have all stopped.
//!
//! Every gateway renews its lease with a command to each naming group, so an idle log proves that none is running. This
//! needs no plugin data, and therefore works for operators and with every version of the plugin.

use super::survey::Survey;
use crate::access::matches_tenant;
use quorate_catalog::{CatalogState, Group};
use quorate_runtime::monitor::{Condition, Observations};
use quorate_types::GroupName;
use std::collections::BTreeMap;

/// Six times the interval at which a gateway renews its lease.
const SILENCE_MS_MAX: u64 = 30_000;

/// At most one condition for each tenant that `tenant` selects. A group that is paused or has no leader is left out,
/// because a running gateway cannot write to it either.
pub(super) fn missing_gateways<'a>(
    state: &'a CatalogState,
    tenant: &str,
    survey: &Survey,
    observations: &Observations,
    now_ms: u64,
) -> Vec<Condition<'a>> {
    let is_idle = |group: &Group| {
        let report = observations.status(group).leader.and_then(|leader| survey.reports.get(&leader));
        let replica =
            report.and_then(|report| report.replicas.iter().find(|replica| replica.group == group.id.0));
        replica.is_some_and(|replica| {
            replica.applied_time_ms > 0 && now_ms.saturating_sub(replica.applied_time_ms) > SILENCE_MS_MAX
        })
    };
    let mut conditions = BTreeMap::new();
    for group in state.groups().filter(|group| matches_tenant(group.name.tenant(), tenant)) {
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
