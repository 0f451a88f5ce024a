//! Implements the `quorate.v1.Monitor` service: views of the whole cluster, assembled from the catalog and
//! from calls to the other nodes.

mod access;
mod backups;
mod call;
mod diagnostics;
mod groups;
mod history;
mod log_filter;
mod logs;
mod metrics;
mod paging;
mod problems;
mod survey;

pub(crate) use call::Call;

use crate::{
    api::Api,
    api_request::{impl_api_request, impl_list_request},
    service::service,
};
use quorate_proto::v1;
use tonic::{Request, Response, Status};

impl_api_request! {
    v1::MonitorNodesRequest => MonitorNodes;
    v1::ListReplicasRequest => ListReplicas, name by authorize_group;
    v1::GetMetricsRequest => GetMetrics;
    v1::GetHistoryRequest => GetHistory;
    v1::GetDiagnosticsRequest => GetDiagnostics;
    v1::GetGroupMetricsRequest => GetGroupMetrics, name by authorize_group;
    v1::GetGroupLogsRequest => GetGroupLogs, name by authorize_group;
    // A tenant also sees the shared plugins of others.
    v1::SearchPluginsRequest => SearchPlugins;
    v1::GetPermissionsRequest => GetPermissions;
    // The handler authorizes the backup's scope.
    v1::RecordBackupRequest => RecordBackup;
}

impl_list_request! {
    v1::ListProblemsRequest => ListProblems, tenant;
    v1::GetTimelineRequest => GetTimeline, tenant;
    v1::SearchGroupsRequest => SearchGroups, tenant;
    v1::SearchConsumersRequest => SearchConsumers, tenant;
    v1::ListBackupsRequest => ListBackups, tenant;
    v1::SearchTenantsRequest => SearchTenants, tenant;
    v1::SearchTokensRequest => SearchTokens, tenant;
    v1::SearchAuditRequest => SearchAudit, tenant;
    v1::NodeReportRequest => NodeReport, tenant;
}

/// Implements the service from rows of the form `method(Request) -> Response = handler`.
macro_rules! methods {
    ($($method:ident($request:ident) -> $response:ident = $handler:path;)+) => {
        service!(impl v1::monitor_server::Monitor for Api {
            $(async fn $method(&self, request: Request<v1::$request>) -> Result<Response<v1::$response>, Status> {
                Call::serve(self, request, $handler).await
            })+
        });
    };
}

methods! {
    problems(ListProblemsRequest) -> ListProblemsResponse = problems::list;
    nodes(MonitorNodesRequest) -> MonitorNodesResponse = survey::nodes;
    groups(SearchGroupsRequest) -> SearchGroupsResponse = groups::search;
    replicas(ListReplicasRequest) -> ListReplicasResponse = groups::replicas;
    metrics(GetMetricsRequest) -> GetMetricsResponse = metrics::node_metrics;
    group_metrics(GetGroupMetricsRequest) -> GetGroupMetricsResponse = metrics::group_metrics;
    logs(GetGroupLogsRequest) -> GetGroupLogsResponse = logs::recent;
    history(GetHistoryRequest) -> GetHistoryResponse = history::samples;
    timeline(GetTimelineRequest) -> GetTimelineResponse = history::timeline;
    diagnostics(GetDiagnosticsRequest) -> GetDiagnosticsResponse = diagnostics::collect;
    set_log_filter(SetLogFilterRequest) -> SetLogFilterResponse = log_filter::set;
    consumers(SearchConsumersRequest) -> SearchConsumersResponse = groups::consumers;
    backups(ListBackupsRequest) -> ListBackupsResponse = backups::list;
    record_backup(RecordBackupRequest) -> RecordBackupResponse = backups::record;
    plugins(SearchPluginsRequest) -> SearchPluginsResponse = groups::plugins;
    tenants(SearchTenantsRequest) -> SearchTenantsResponse = access::tenants;
    tokens(SearchTokensRequest) -> SearchTokensResponse = access::tokens;
    audit(SearchAuditRequest) -> SearchAuditResponse = access::audit;
    permissions(GetPermissionsRequest) -> GetPermissionsResponse = access::permissions;
    report(NodeReportRequest) -> NodeReportResponse = survey::report;
}
