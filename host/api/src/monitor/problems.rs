//! Collects the conditions that need attention.

use super::{
    Call, backups, nacos,
    paging::{count, page},
    survey::Survey,
};
use crate::{ApiError, access::matches_tenant, convert};
use quorate_proto::v1;
use quorate_runtime::{
    NodeView,
    monitor::{Condition, Problem, quota_conditions},
};
use quorate_types::Level;

pub(super) async fn list(
    mut call: Call,
    request: v1::ListProblemsRequest,
) -> Result<v1::ListProblemsResponse, ApiError> {
    let (state, usage) = (call.catalog().await?, call.usage().await.unwrap_or_default());
    let survey = Survey::collect(&mut call, &request.tenant, false).await;
    let _permit = call.admit().await?;
    let (coverage, observations) = (call.coverage(), survey.observations());
    let sees_cluster = call.auth.visible_tenant().is_none();

    let mut conditions = Vec::new();
    conditions.extend(coverage.stale.then_some(Condition::NoQuorum(call.local_node())));
    conditions
        .extend((sees_cluster && state.level() < Level::SUPPORTED_MAX).then_some(Condition::Unfinalized));
    let scopes = backups::visible(&state, &request.tenant).map(|record| &record.scope);
    conditions.extend(
        scopes.filter(|scope| state.is_backup_overdue(scope, coverage.time_ms)).map(Condition::BackupOverdue),
    );
    let issuers =
        state.access().issuers().filter(|issuer| matches_tenant(issuer.name.owner(), &request.tenant));
    let stale = issuers.filter(|issuer| issuer.has_stale_keys(coverage.time_ms));
    conditions.extend(stale.map(|issuer| Condition::IssuerKeysStale(&issuer.name)));
    for tenant in
        state.access().tenants().filter(|tenant| matches_tenant(tenant.name.as_str(), &request.tenant))
    {
        let (name, share) = (tenant.name.as_str(), usage.get(&tenant.name).copied().unwrap_or_default());
        conditions.extend(quota_conditions(name, &tenant.quotas, state.tenant_usage(name), share));
    }
    for group in state.groups().filter(|group| matches_tenant(group.name.tenant(), &request.tenant)) {
        let issues = observations.status(group).issues;
        let (name, kind, level) = (&group.name, group.kind, state.level());
        conditions.extend(issues.into_iter().map(|issue| Condition::Group { name, kind, level, issue }));
    }
    conditions.extend(nacos::missing_gateways(
        &state,
        &request.tenant,
        &survey,
        &observations,
        coverage.time_ms,
    ));
    let mut problems: Vec<_> = conditions.into_iter().filter_map(Condition::problem).collect();
    for node in &survey.nodes {
        problems.extend(node_problems(node, survey.reports.get(&node.id), sees_cluster));
    }

    let critical = count(problems.iter().filter(|problem| problem.is_critical).count());
    let keyed = problems.into_iter().map(|problem| (problem.sort_key(), problem));
    let (problems, next_page_token, total) = page(keyed, request.page_size, &request.page_token)?;
    let problems = problems.into_iter().map(to_wire).collect();
    Ok(v1::ListProblemsResponse { problems, next_page_token, total, coverage: Some(coverage), critical })
}

/// Returns the problems of one node. Without `with_details`, as for tenants, it reports only that the node is
/// unreachable.
fn node_problems(
    node: &NodeView,
    report: Option<&v1::NodeReportResponse>,
    with_details: bool,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    if let Some(failure) = node.failure.as_ref().filter(|_| with_details) {
        let (message, remedy) = (&failure.to_string(), &failure.remedy());
        problems.extend(Condition::NodeFailed { node: node.id, message, remedy }.problem());
    } else if !node.reachable {
        let time = node.last_contact.map(humantime::format_rfc3339_seconds);
        let problem = Condition::NodeUnreachable(node.id).problem();
        problems.extend(problem.map(|problem| problem.with_last_contact(time)));
    }
    // Merge the node's own alarms with those that others raised: only the node knows about its files, and
    // only its peers can detect a copy of it. Both measure its clock, with different results, so alarms are
    // deduplicated by subject.
    let own = report.and_then(|report| report.status.as_ref()).map_or(&[][..], |status| &status.alarms);
    let subject = |alarm: &str| alarm.split(' ').take(3).collect::<String>();
    let observed = node.alarms.iter().filter(|alarm| own.iter().all(|own| subject(own) != subject(alarm)));
    for alarm in own.iter().chain(observed).filter(|_| with_details) {
        let is_certificate = report.is_some_and(|report| report.certificate_alarms.contains(alarm));
        let condition = if is_certificate { Condition::CertificateAlarm } else { Condition::NodeAlarm };
        problems.extend(condition(node.id, alarm).problem());
    }
    problems
}

fn to_wire(Problem { kind, is_critical, text, remedy, node, group, tenant }: Problem) -> v1::Problem {
    v1::Problem {
        kind: kind.to_owned(),
        critical: is_critical,
        text,
        remedy,
        node: convert::node_or_zero(node),
        group: group.map(|name| name.to_string()).unwrap_or_default(),
        tenant: tenant.unwrap_or_default(),
    }
}
