//! Handles the limits of a new group whose defaults depend on its plugin, its tenant and the cluster's level.

use super::Groups;
use crate::{CreateGroup, Deadline, RequestError};
use quorate_catalog::Group;
use quorate_types::{GroupId, GroupLimits, Level, MachineKind};
use std::collections::BTreeMap;

/// The limit whose default depends on whether the plugin requests timer retries.
pub(super) const TIMER_RETRY_LIMIT: &str = "timer_retry_ms_max";

impl Groups {
    /// Gives a new store machine the [`GroupLimits::STORE_DEFAULTS`] that its request omits, within its tenant's
    /// caps. Does nothing until the cluster is finalized.
    pub(super) async fn apply_store_defaults(
        &self,
        request: &mut CreateGroup,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        // This waits for a new cluster to reach its level.
        self.cluster.newest_execution(deadline).await;
        // The group keeps these limits, so they must not come from an outdated level or cap.
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        let state = self.cluster.catalog_state();
        if state.level() >= Level::RELEASE_0_4 {
            let (tenant, no_caps) = (state.access().tenant(request.name.tenant()), BTreeMap::new());
            let caps = tenant.map_or(&no_caps, |tenant| &tenant.quotas.limits_max);
            request.limits.apply_store_defaults(&request.omitted_limits, caps);
        }
        Ok(())
    }
}

/// Whether `group` has the limits that `request` asks for. An omitted limit without a fixed default matches any
/// value, because the level or the tenant's cap may have changed since the group was created.
pub(super) fn limits_match(group: &Group, request: &CreateGroup) -> bool {
    let has_variable_default = |name: &str| {
        name == TIMER_RETRY_LIMIT
            || (group.kind == MachineKind::Store && GroupLimits::has_store_default(name))
    };
    GroupLimits::BOUNDS.iter().all(|&(name, _)| {
        group.limits.get(name) == request.limits.get(name)
            || (has_variable_default(name) && request.omitted_limits.contains(&name))
    })
}
