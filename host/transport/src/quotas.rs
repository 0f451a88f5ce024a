//! Reports the tenants' usage on this node to the catalog leader, which replies with their quota shares.

use crate::{
    CallError, PeersHandle,
    connection::{Client, Target},
    outbound::Inner,
};
use quorate_proto::peer::v1::{self, ShareQuotasReply, ShareQuotasRequest};
use quorate_types::{
    NodeId, PerNode, RateUse, Rates, StoredBytes, TenantName, TenantShare, TenantShares, TenantUse,
    TenantUses,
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
        uses: Option<&TenantUses>,
        deadline: Duration,
    ) -> Result<TenantShares, CallError> {
        let target = self.inner.target(node)?;
        let call = async {
            let mut client = match self.inner.quotas_client(&target) {
                Some(client) => client,
                None => target.connect(&self.inner.config).await?,
            };
            let request = ShareQuotasRequest {
                hello: Some(self.inner.identity.hello(target.node)),
                is_question: uses.is_none(),
                uses: uses
                    .into_iter()
                    .flatten()
                    .map(|(tenant, uses)| to_wire(tenant.as_str(), uses))
                    .collect(),
            };
            let reply = client.share_quotas(request).await.map_err(|status| target.ended(&status))?;
            self.inner.keep_quotas_client(&target, client);
            Ok(shares(reply.into_inner()))
        };
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed),
            () = tokio::time::sleep(deadline) => Err(CallError::TimedOut { node, waited: deadline }),
            answer = call => answer,
        }
    }
}

impl Inner {
    /// Takes the cached connection if it leads to `target`. The caller puts it back only after a successful
    /// call.
    fn quotas_client(&self, target: &Target) -> Option<Client> {
        let kept = self.quotas.lock().unwrap_or_else(PoisonError::into_inner).take();
        kept.filter(|(place, _)| place == target).map(|(_, client)| client)
    }

    fn keep_quotas_client(&self, target: &Target, client: Client) {
        *self.quotas.lock().unwrap_or_else(PoisonError::into_inner) = Some((target.clone(), client));
    }
}

fn to_wire(tenant: &str, TenantUse { rates, stored, held }: &TenantUse) -> v1::TenantUse {
    let one = |one: RateUse| Some(v1::RateUse { used: one.used, is_short: one.is_short });
    v1::TenantUse {
        tenant: tenant.to_owned(),
        commands: one(rates.commands),
        fuel: one(rates.fuel),
        stored_bytes: stored.measured,
        bytes_since: stored.since,
        watches: held.watches,
        connections: held.connections,
        plugin_memory_bytes: held.memory_bytes,
    }
}

/// Decodes the usage that a node reports, skipping invalid tenant names. Returns `None` if the request is
/// only a query.
pub(crate) fn uses(request: ShareQuotasRequest) -> Option<TenantUses> {
    let one = |one: Option<v1::RateUse>| {
        let v1::RateUse { used, is_short } = one.unwrap_or_default();
        RateUse { used, is_short }
    };
    let uses = request.uses.into_iter().filter_map(|uses| {
        let rates = Rates { commands: one(uses.commands), fuel: one(uses.fuel) };
        let stored = StoredBytes { measured: uses.stored_bytes, since: uses.bytes_since };
        let held = PerNode {
            watches: uses.watches,
            connections: uses.connections,
            memory_bytes: uses.plugin_memory_bytes,
        };
        Some((uses.tenant.parse().ok()?, TenantUse { rates, stored, held }))
    });
    (!request.is_question).then(|| uses.collect())
}

pub(crate) fn reply(shares: TenantShares) -> ShareQuotasReply {
    let share = |(tenant, share): (TenantName, TenantShare)| v1::TenantShare {
        tenant: tenant.to_string(),
        commands: share.used.commands,
        fuel: share.used.fuel,
        commands_part: share.parts.commands,
        fuel_part: share.parts.fuel,
        stored_bytes: share.stored.measured,
        bytes_since: share.stored.since,
        watches: share.held.watches,
        connections: share.held.connections,
        plugin_memory_bytes: share.held.memory_bytes,
    };
    ShareQuotasReply { shares: shares.into_iter().map(share).collect() }
}

fn shares(reply: ShareQuotasReply) -> TenantShares {
    let shares = reply.shares.into_iter().filter_map(|share| {
        let used = Rates { commands: share.commands, fuel: share.fuel };
        let parts = Rates { commands: share.commands_part, fuel: share.fuel_part };
        let stored = StoredBytes { measured: share.stored_bytes, since: share.bytes_since };
        let held = PerNode {
            watches: share.watches,
            connections: share.connections,
            memory_bytes: share.plugin_memory_bytes,
        };
        Some((share.tenant.parse().ok()?, TenantShare { used, stored, held, parts }))
    });
    shares.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_and_shares_survive_the_wire() {
        let acme = || "acme".parse().expect("a name");
        let stored = StoredBytes { measured: 5, since: 6 };
        let rates = Rates { commands: RateUse { used: 7, is_short: true }, fuel: RateUse::default() };
        let held = PerNode { watches: 3, connections: 4, memory_bytes: 5 };
        let told = TenantUse { rates, stored, held };
        let request = ShareQuotasRequest {
            uses: vec![to_wire("acme", &told), to_wire("-", &told)],
            ..ShareQuotasRequest::default()
        };
        assert_eq!(uses(request), Some([(acme(), told)].into()));
        let question = ShareQuotasRequest { is_question: true, ..ShareQuotasRequest::default() };
        assert_eq!(uses(question), None);
        let said = TenantShare {
            used: Rates { commands: 9, fuel: 1 },
            stored,
            held,
            parts: Rates { commands: Some(0), fuel: None },
        };
        let told: TenantShares = [(acme(), said)].into();
        assert_eq!(shares(reply(told.clone())), told);
    }
}
