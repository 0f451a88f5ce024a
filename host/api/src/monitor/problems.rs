//! Collects the conditions that need attention.

use super::{
    Call,
    paging::{count, page},
    survey::Survey,
};
use crate::{ApiError, access::matches_tenant};
use quorate_proto::v1;
use quorate_runtime::{
    NodeView,
    monitor::{ClusterFacts, Condition, Problem},
};
use quorate_types::{GroupId, Level, NodeId};

pub(super) async fn list(
    mut call: Call,
    request: v1::ListProblemsRequest,
) -> Result<v1::ListProblemsResponse, ApiError> {
    let (state, usage) = (call.catalog().await?, call.usage().await.unwrap_or_default());
    let survey = Survey::collect(&mut call, &request.tenant, false).await;
    let _permit = call.admit().await?;
    let (coverage, observations) = (call.coverage(), survey.observations());
    let sees_cluster = call.auth.visible_tenant().is_none();

    let applied_time_ms = |node: NodeId, group: GroupId| {
        let mut replicas = survey.reports.get(&node).into_iter().flat_map(|report| &report.replicas);
        replicas.find(|replica| replica.group == group.0).map_or(0, |replica| replica.applied_time_ms)
    };
    let facts = ClusterFacts {
        state: &state,
        usage: &usage,
        observations: &observations,
        applied_time_ms: &applied_time_ms,
        now_ms: coverage.time_ms,
    };
    let mut conditions = facts.conditions(|tenant| matches_tenant(tenant, &request.tenant));
    conditions.extend(coverage.stale.then_some(Condition::NoQuorum(call.local_node())));
    conditions
        .extend((sees_cluster && state.level() < Level::SUPPORTED_MAX).then_some(Condition::Unfinalized));
    let mut problems: Vec<_> = conditions.into_iter().filter_map(Condition::problem).collect();
    for node in &survey.nodes {
        problems.extend(node_problems(node, survey.reports.get(&node.id), sees_cluster));
    }

    let critical = count(problems.iter().filter(|problem| problem.is_critical).count());
    let keyed = problems.into_iter().map(|problem| (problem.sort_key(), problem));
    let (problems, next_page_token, total) = page(keyed, request.page_size, &request.page_token)?;
    let problems = problems.into_iter().map(v1::Problem::from).collect();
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
    if node.is_excluded && with_details {
        return Vec::from_iter(
            Condition::NodeExcluded { node: node.id, is_reachable: node.reachable }.problem(),
        );
    } else if let Some(failure) = node.failure.as_ref().filter(|_| with_details) {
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
