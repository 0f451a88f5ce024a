//! Answers DNS requests from the registries.

use super::message::{Request, Transport};
use super::zone::{Target, Zone, address_answer};
use crate::gateway::Gateway;
use crate::guarded::Guarded;
use crate::log_throttle::LogThrottle;
use crate::metrics::Protocol;
use crate::naming::ConsumerView;
use crate::refusal::{Refusal, RefusalKind};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use nacos_rules::{
    naming::{Instance, ServiceName},
    select_for,
};
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::sleep;

/// The interval at which services are listed. DNS names ignore case, so they cannot be looked up directly.
const ZONE_REFRESH_INTERVAL: Duration = Duration::from_secs(3);
/// How long a service's instances are reused, so that DNS traffic does not use up the tenant's rate limit.
const VIEW_TTL: Duration = Duration::from_secs(1);

/// A service, with the client's address if the service has a selector.
type ViewKey = (ServiceName, Option<IpAddr>);

#[derive(Clone, Debug)]
struct Listing {
    zone: Arc<Zone>,
    /// Whether all namespaces were listed, so that an unknown name is known to be absent.
    is_complete: bool,
}

#[derive(Debug)]
pub(super) struct Responder {
    gateway: Arc<Gateway>,
    listing: watch::Sender<Listing>,
    views: Guarded<HashMap<ViewKey, (Instant, Arc<ConsumerView>)>>,
}

impl Responder {
    pub(super) fn new(gateway: Arc<Gateway>, domain: Name) -> Self {
        let listing = Listing { zone: Arc::new(Zone::new(domain, [].iter())), is_complete: false };
        Self { gateway, listing: watch::Sender::new(listing), views: Guarded::default() }
    }

    /// Keeps the names of the services in `namespaces` current. Never returns.
    pub(super) async fn refresh_zone(&self, namespaces: &[String]) {
        let identity = self.gateway.callers.gateway_identity();
        let (mut services, mut log_throttle) = (BTreeMap::new(), LogThrottle::default());
        loop {
            let (mut zone, mut is_complete) = (self.listing.borrow().zone.clone(), true);
            for namespace in namespaces {
                let naming = self.gateway.naming.for_namespace(namespace);
                let names = naming.list_all(identity, namespace).await.unwrap_or_else(|refusal| {
                    is_complete = false;
                    if log_throttle.should_log() {
                        tracing::warn!(namespace, "failed to list the services for DNS: {refusal}");
                    }
                    naming.known_services(namespace)
                });
                if services.get(namespace) != Some(&names) {
                    services.insert(namespace, names);
                    zone = Arc::new(Zone::new(zone.domain.clone(), services.values().flatten()));
                }
            }
            self.listing.send_replace(Listing { zone, is_complete });
            self.views.lock().retain(|_, (read_at, _)| read_at.elapsed() < VIEW_TTL);
            sleep(ZONE_REFRESH_INTERVAL).await;
        }
    }

    /// Returns the encoded response, or `None` if `bytes` is not a DNS request.
    pub(super) async fn respond(
        &self,
        bytes: &[u8],
        client: IpAddr,
        transport: Transport,
    ) -> Option<Vec<u8>> {
        let (start, request) = (Instant::now(), Request::parse(bytes)?);
        let mut response = request.response();
        let error = self.answer(&request, client.to_canonical(), &mut response).await.err();
        response.metadata.response_code = error.unwrap_or(ResponseCode::NoError);
        let refusal = error.map(|code| match code {
            ResponseCode::NXDomain => RefusalKind::NoSuchService,
            ResponseCode::ServFail => RefusalKind::Unavailable,
            ResponseCode::Refused => RefusalKind::Forbidden,
            ResponseCode::NotImp => RefusalKind::Unsupported,
            _ => RefusalKind::Invalid,
        });
        self.gateway.metrics.record_request(Protocol::Dns, "query", refusal, start.elapsed());
        request.encode(response, transport)
    }

    async fn answer(
        &self,
        request: &Request,
        client: IpAddr,
        response: &mut Message,
    ) -> Result<(), ResponseCode> {
        let query = request.question()?;
        let Listing { zone, is_complete } = self.listing.borrow().clone();
        let target = zone.find(&query.name);
        match target {
            Target::Foreign => return Err(ResponseCode::Refused),
            Target::Absent if !is_complete => return Err(ResponseCode::ServFail),
            Target::Parent if query.query_type == RecordType::SOA && query.name == zone.domain => {
                response.answers.push(zone.soa());
            }
            Target::Parent | Target::Absent => {}
            Target::Address(address) => response.answers.extend(address_answer(query, address)),
            Target::Service(service) => {
                let view = self.view(service, client).await.map_err(|_| ResponseCode::ServFail)?;
                zone.add_instances(query, usable_instances(&view), response);
            }
        }
        response.metadata.authoritative = true;
        if response.answers.is_empty() {
            response.authorities.push(zone.soa());
        }
        if target == Target::Absent { Err(ResponseCode::NXDomain) } else { Ok(()) }
    }

    async fn view(&self, service: &ServiceName, client: IpAddr) -> Result<Arc<ConsumerView>, Refusal> {
        let cached = |client| {
            let (read_at, view) = self.views.lock().get(&(service.clone(), client)).cloned()?;
            (read_at.elapsed() < VIEW_TTL).then_some(view)
        };
        if let Some(view) = cached(None).or_else(|| cached(Some(client))) {
            return Ok(view);
        }
        let identity = self.gateway.callers.gateway_identity();
        let naming = self.gateway.naming.for_namespace(&service.namespace);
        let view = Arc::new(naming.view_for(identity, service, &client.to_string()).await?);
        let key = (service.clone(), view.view.selector.is_some().then_some(client));
        self.views.lock().insert(key, (Instant::now(), view.clone()));
        Ok(view)
    }
}

/// Drops the instances without a weight first, so that a selector falls back to others.
fn usable_instances(ConsumerView { view, labels }: &ConsumerView) -> Vec<Instance> {
    let mut view = view.clone();
    if view.instances.iter().any(|instance| instance.weight <= 0.0) {
        Arc::make_mut(&mut view).instances.retain(|instance| instance.weight > 0.0);
    }
    select_for(&view, &[], true, labels).instances
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn selector_passes_over_a_zone_whose_providers_have_no_weight() {
        let instance = |port, zone, weight| json!({ "ip": "::1", "port": port, "weight": weight, "metadata": { "zone": zone } });
        let view = json!({
            "service": { "name": "a" }, "exists": true, "persistent": false, "changed_ms": 0,
            "selector": "CONSUMER.label.zone = PROVIDER.label.zone",
            "instances": [instance(1, "east", 0), instance(2, "west", 1)],
        });
        let labels = [("zone".to_owned(), "east".to_owned())].into();
        let usable =
            usable_instances(&ConsumerView { view: Arc::new(serde_json::from_value(view).unwrap()), labels });
        assert_eq!(Vec::from_iter(usable.iter().map(|instance| instance.port)), [2]);
    }
}
