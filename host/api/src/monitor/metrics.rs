//! Returns the metrics of nodes and groups as API messages.

use super::Call;
use crate::{ApiError, METRIC_NAMES_MAX, validate};
use quorate_proto::v1::{self, monitor_server::Monitor};
use quorate_runtime::{
    RequestError,
    metrics::{Family, Sample, SampleValue},
};
use quorate_types::NodeId;

pub(super) async fn node_metrics(
    mut call: Call,
    request: v1::GetMetricsRequest,
) -> Result<v1::GetMetricsResponse, ApiError> {
    let v1::GetMetricsRequest { node, names } = request;
    if names.len() > METRIC_NAMES_MAX {
        return Err(validate::invalid("names", format!("at most {METRIC_NAMES_MAX} are allowed")));
    }
    let nodes = if node == call.local_node().0 {
        let _one_at_a_time = call.api.scrape_lock.lock().await;
        let select = move |mut families: Vec<Family>| {
            families.retain(|family| names.is_empty() || names.iter().any(|name| name == family.name));
            families
        };
        let failed = || RequestError::Internal { detail: "failed to collect the metrics".to_owned() };
        vec![to_wire(&call, call.api.node.write_metrics(select).await.ok_or_else(failed)?)]
    } else {
        let (nodes, request) =
            (call.nodes(node, &[])?, |NodeId(node)| v1::GetMetricsRequest { node, names: names.clone() });
        let responses = call.fan_out(&nodes, request, |api, request| api.metrics(request)).await;
        responses.into_values().flat_map(|response| response.nodes).collect()
    };
    Ok(v1::GetMetricsResponse { nodes, coverage: Some(call.coverage()) })
}

pub(super) async fn group_metrics(
    mut call: Call,
    request: v1::GetGroupMetricsRequest,
) -> Result<v1::GetGroupMetricsResponse, ApiError> {
    let groups = call.groups_named(&request.name).await?;
    let nodes = if request.node == call.local_node().0 {
        let _permit = call.admit().await?;
        vec![to_wire(&call, call.api.node.monitor.group_metrics(groups.iter().map(|group| group.id)))]
    } else {
        let nodes = call.nodes(request.node, &groups)?;
        let request = |NodeId(node)| v1::GetGroupMetricsRequest { node, ..request.clone() };
        let responses = call.fan_out(&nodes, request, |api, request| api.group_metrics(request)).await;
        responses.into_values().flat_map(|response| response.nodes).collect()
    };
    Ok(v1::GetGroupMetricsResponse { nodes, coverage: Some(call.coverage()) })
}

fn to_wire(call: &Call, families: Vec<Family>) -> v1::NodeMetrics {
    let all = |Family { name, samples, .. }| samples.into_iter().map(move |sample| series(name, sample));
    let series = families.into_iter().flat_map(all).collect();
    v1::NodeMetrics { node: call.local_node().0, time_ms: call.api.node.authorizer.time_ms(), series }
}

fn series(name: &str, sample: Sample) -> v1::MetricSeries {
    let (value, buckets) = match sample.value {
        SampleValue::Count(count) => (count as f64, Vec::new()),
        SampleValue::Number(number) => (number, Vec::new()),
        SampleValue::Distribution(distribution) => (distribution.sum, distribution.buckets),
    };
    v1::MetricSeries {
        name: name.to_owned(),
        labels: sample.labels.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        value,
        bounds: buckets.iter().map(|(bound, _)| *bound).filter(|bound| bound.is_finite()).collect(),
        counts: buckets.iter().map(|(_, count)| *count).collect(),
    }
}
