//! Throttles busy tenants to protect the latency of lightly loaded tenants.

use super::{TenantQuotas, enforcement::weight};
use crate::clock;
use quorate_catalog::catalog_group;
use quorate_consensus::{Input, ThrottledGroups};
use quorate_node::quotas::update_throttling;
use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};
use tokio_util::sync::CancellationToken;

/// The interval between throttling decisions.
const DECISION_INTERVAL: Duration = Duration::from_millis(100);

impl TenantQuotas {
    /// Periodically decides which tenants are throttled and notifies the Raft workers, until the node stops.
    /// The pools read the decision from each tenant's `Load`.
    pub(crate) async fn run_throttling(self: Arc<Self>, stopping: CancellationToken) {
        if self.cluster.config.neighbour_delay_max.is_none() {
            return;
        }
        let decide = async {
            let (mut decided_at, mut reported) = (clock::monotonic(), ThrottledGroups::new());
            loop {
                tokio::time::sleep(DECISION_INTERVAL).await;
                let now = clock::monotonic();
                let groups =
                    self.update_throttled_groups(now.saturating_sub(mem::replace(&mut decided_at, now)));
                if groups != reported {
                    self.inbox.push_feedback([Input::Throttle(groups.clone())]);
                    reported = groups;
                }
            }
        };
        stopping.run_until_cancelled(decide).await;
        // Lift all throttling, so that a stopping node finishes its remaining work quickly.
        self.update_throttled_groups(Duration::MAX);
    }

    fn update_throttled_groups(&self, elapsed: Duration) -> ThrottledGroups {
        let (state, catalog) = (self.cluster.catalog_state(), catalog_group().name);
        let mut meters = self.meters.all();
        meters.retain(|(tenant, _)| tenant != catalog.tenant());
        let loads = meters.iter().map(|(tenant, meter)| (&**meter.load(), weight(&state, tenant)));
        let is_any_throttled = update_throttling(&loads.collect::<Vec<_>>(), elapsed);
        let active = meters.iter().filter(|(_, meter)| meter.load().is_active());
        self.management.record_active(active.map(|(tenant, _)| tenant.as_str()));
        if !is_any_throttled {
            return ThrottledGroups::new();
        }
        let tenants = meters.iter().filter(|(_, meter)| meter.load().is_throttled());
        let tenants: BTreeMap<&str, Arc<str>> =
            tenants.map(|(tenant, _)| (tenant.as_str(), tenant.as_str().into())).collect();
        let replicas = self.registry.filter(|replica| replica.shared.meter.load().is_throttled());
        let groups = replicas.iter().filter_map(|replica| {
            Some((replica.shared.group, tenants.get(replica.shared.info.name.tenant())?.clone()))
        });
        groups.collect()
    }
}
