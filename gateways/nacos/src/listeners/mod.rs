//! Reports this gateway's listeners and subscribers to a `config` group, where the console reads them.

mod reported;

use crate::configs::Configs;
use crate::log_throttle::LogThrottle;
use crate::naming::Naming;
use crate::refusal::RefusalKind;
use nacos_rules::listeners::{LEASE_MS, Report, SUBJECTS_MAX, Subject};
use reported::ReportedSummaries;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const RENEWAL_INTERVAL: Duration = Duration::from_millis(LEASE_MS / 3);

/// Returns the address that identifies this gateway in reports. A wildcard address is replaced by the host
/// name.
pub(crate) fn display_address(listen: SocketAddr) -> String {
    match quorate_os::host_name() {
        Some(host) if listen.ip().is_unspecified() => format!("{host}:{}", listen.port()),
        _ => listen.to_string(),
    }
}

/// Reports listeners periodically, until the future is dropped. A gateway without listeners or subscribers
/// writes nothing.
pub(crate) async fn report(configs: Arc<Configs>, naming: Arc<Naming>, address: String) {
    let (gateway, mut log_throttle) = (configs.group.environment.random_id(), LogThrottle::default());
    let (mut reported, mut sequence, mut renewed) = (ReportedSummaries::default(), 0, configs.group.now());
    loop {
        configs.group.sleep(REPORT_INTERVAL).await;
        let mut revisions = BTreeMap::new();
        revisions.extend(configs.listener_index().revisions(Subject::Config));
        revisions.extend(naming.listener_index().revisions(Subject::Service));
        let summaries = reported.update(&revisions, |subject| match subject {
            Subject::Config(config) => configs.listener_index().listener_infos(config),
            Subject::Service(service) => naming.listener_index().listener_infos(service),
        });
        if summaries.is_empty() && (revisions.is_empty() || configs.group.now() < renewed + RENEWAL_INTERVAL)
        {
            continue;
        }
        let partial = revisions.len() > SUBJECTS_MAX;
        let report =
            Report { gateway: gateway.clone(), address: address.clone(), sequence, partial, summaries };
        let Err(refusal) = configs.report_listeners(report).await else {
            (sequence, renewed) = (sequence + 1, configs.group.now());
            continue;
        };
        (reported, sequence) = (ReportedSummaries::default(), 0);
        // A conflict means that the lease expired or the group was restored, which starting over resolves.
        if refusal.kind != RefusalKind::Conflict {
            // An outdated plugin was already logged at startup.
            if !refusal.needs_upgrade() && log_throttle.should_log() {
                tracing::warn!("failed to report listeners: {refusal}");
            }
            configs.group.sleep(RENEWAL_INTERVAL).await;
        }
    }
}
