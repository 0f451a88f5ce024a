//! Reports the tenants' usage on this node to the catalog leader, which replies with the part of each
//! tenant's cluster-wide rate limits that this node may use.

use crate::{
    CallError, PeersHandle,
    connection::{Client, Target},
    outbound::PeersInner,
};
use quorate_proto::peer::v1::{self, ShareQuotasReply, ShareQuotasRequest};
use quorate_types::{
    GroupId, NodeId, PerNodeResources, RateUsage, Rates, StoredBytes, TenantName, TenantShare, TenantShares,
    TenantUsage, UsageByTenant,
};
use std::{sync::PoisonError, time::Duration};

impl PeersHandle {
    /// Reports the tenants' local usage to `node`, the catalog leader, and returns their quota shares for
    /// this node. If `usage` is `None`, only queries the cluster-wide usage.
    ///
    /// # Errors
    /// If the node is unreachable, does not reply within `timeout`, or is not the catalog leader.
    pub async fn share_quotas(
        &self,
        node: NodeId,
        usage: Option<&UsageByTenant>,
        timeout: Duration,
    ) -> Result<TenantShares, CallError> {
        let target = self.inner.target(node)?;
        let call = async {
            let mut client = match self.inner.take_quota_client(&target) {
                Some(client) => client,
                None => target.connect(&self.inner.config).await?,
            };
            let request = ShareQuotasRequest {
                hello: Some(self.inner.identity.hello(target.node)),
                is_question: usage.is_none(),
                uses: usage
                    .into_iter()
                    .flatten()
                    .map(|(tenant, usage)| encode_usage(tenant.as_str(), usage))
                    .collect(),
            };
            let reply = client.share_quotas(request).await.map_err(|status| target.status_error(&status))?;
            self.inner.cache_quota_client(&target, client);
            Ok(decode_shares(reply.into_inner()))
        };
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed),
            () = tokio::time::sleep(timeout) => Err(CallError::TimedOut { node, waited: timeout }),
            result = call => result,
        }
    }
}

impl PeersInner {
    /// Takes the cached connection if it leads to `target`. The caller puts it back only after a successful
    /// call.
    fn take_quota_client(&self, target: &Target) -> Option<Client> {
        let cached = self.quota_client.lock().unwrap_or_else(PoisonError::into_inner).take();
        cached.filter(|(cached_target, _)| cached_target == target).map(|(_, client)| client)
    }

    fn cache_quota_client(&self, target: &Target, client: Client) {
        *self.quota_client.lock().unwrap_or_else(PoisonError::into_inner) = Some((target.clone(), client));
    }
}

fn encode_usage(
    tenant: &str,
    TenantUsage { rates, stored, group_bytes, resources }: &TenantUsage,
) -> v1::TenantUse {
    let rate = |rate: RateUsage| Some(v1::RateUse { used: rate.used, is_short: rate.was_limited });
    v1::TenantUse {
        tenant: tenant.to_owned(),
        commands: rate(rates.commands),
        fuel: rate(rates.fuel),
        stored_bytes: stored.counted,
        bytes_since: stored.unverified,
        outdated_bytes: stored.outdated,
        is_full: stored.is_full,
        group_bytes: group_bytes.iter().map(|(group, bytes)| (group.0, *bytes)).collect(),
        watches: resources.watches,
        connections: resources.connections,
        plugin_memory_bytes: resources.memory_bytes,
    }
}

/// Decodes the usage that a node reports, skipping invalid tenant names. Returns `None` if the request is
/// only a query.
pub(crate) fn decode_usage(request: ShareQuotasRequest) -> Option<UsageByTenant> {
    let rate = |rate: Option<v1::RateUse>| {
        let v1::RateUse { used, is_short: was_limited } = rate.unwrap_or_default();
        RateUsage { used, was_limited }
    };
    let usage = request.uses.into_iter().filter_map(|usage| {
        let rates = Rates { commands: rate(usage.commands), fuel: rate(usage.fuel) };
        let stored = StoredBytes {
            counted: usage.stored_bytes,
            unverified: usage.bytes_since,
            outdated: usage.outdated_bytes,
            is_full: usage.is_full,
            ..StoredBytes::default()
        };
        let resources = PerNodeResources {
            watches: usage.watches,
            connections: usage.connections,
            memory_bytes: usage.plugin_memory_bytes,
        };
        let group_bytes =
            usage.group_bytes.into_iter().map(|(group, bytes)| (GroupId(group), bytes)).collect();
        Some((usage.tenant.parse().ok()?, TenantUsage { rates, stored, group_bytes, resources }))
    });
    (!request.is_question).then(|| usage.collect())
}

pub(crate) fn encode_shares(shares: TenantShares) -> ShareQuotasReply {
    let share = |(tenant, share): (TenantName, TenantShare)| v1::TenantShare {
        tenant: tenant.to_string(),
        commands: share.used.commands,
        fuel: share.used.fuel,
        commands_part: share.local_shares.commands,
        fuel_part: share.local_shares.fuel,
        stored_bytes: share.stored.counted,
        bytes_since: share.stored.unverified,
        outdated_bytes: Some(share.stored.outdated),
        leaderless_bytes: share.stored.leaderless,
        is_partial: share.stored.is_partial,
        is_full: share.stored.is_full,
        watches: share.peak_resources.watches,
        connections: share.peak_resources.connections,
        plugin_memory_bytes: share.peak_resources.memory_bytes,
    };
    ShareQuotasReply { shares: shares.into_iter().map(share).collect() }
}

fn decode_shares(reply: ShareQuotasReply) -> TenantShares {
    let shares = reply.shares.into_iter().filter_map(|share| {
        let used = Rates { commands: share.commands, fuel: share.fuel };
        let local_shares = Rates { commands: share.commands_part, fuel: share.fuel_part };
        let stored = StoredBytes {
            counted: share.stored_bytes,
            unverified: share.bytes_since,
            outdated: share.outdated_bytes.unwrap_or(share.bytes_since),
            leaderless: share.leaderless_bytes,
            is_partial: share.is_partial,
            is_full: share.is_full,
        };
        let peak_resources = PerNodeResources {
            watches: share.watches,
            connections: share.connections,
            memory_bytes: share.plugin_memory_bytes,
        };
        Some((share.tenant.parse().ok()?, TenantShare { used, stored, peak_resources, local_shares }))
    });
    shares.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenant_usage_and_quota_shares_round_trip() {
        let acme = || "acme".parse().expect("a name");
        let stored =
            StoredBytes { counted: 5, unverified: 6, outdated: 4, is_full: true, ..StoredBytes::default() };
        let rates = Rates { commands: RateUsage { used: 7, was_limited: true }, fuel: RateUsage::default() };
        let held = PerNodeResources { watches: 3, connections: 4, memory_bytes: 5 };
        let expected = TenantUsage { rates, stored, group_bytes: [(GroupId(8), 5)].into(), resources: held };
        let request = ShareQuotasRequest {
            uses: vec![encode_usage("acme", &expected), encode_usage("-", &expected)],
            ..ShareQuotasRequest::default()
        };
        assert_eq!(decode_usage(request), Some([(acme(), expected)].into()));
        let query = ShareQuotasRequest { is_question: true, ..ShareQuotasRequest::default() };
        assert_eq!(decode_usage(query), None);
        let share = TenantShare {
            used: Rates { commands: 9, fuel: 1 },
            stored: StoredBytes { leaderless: 2, is_partial: true, ..stored },
            peak_resources: held,
            local_shares: Rates { commands: Some(0), fuel: None },
        };
        let expected: TenantShares = [(acme(), share)].into();
        assert_eq!(decode_shares(encode_shares(expected.clone())), expected);
        let mut from_old_leader = encode_shares(expected);
        from_old_leader.shares[0].outdated_bytes = None;
        assert_eq!(decode_shares(from_old_leader)["acme"].stored.outdated, stored.unverified);
    }
}
