//! Sends the placement driver's surveys to nodes, and encodes and decodes their reports.

use crate::{CallError, PeersHandle};
use quorate_proto::peer::v1::{self, Hello, ReportReply, ReportRequest};
use quorate_types::{
    DirectoryId, GroupId, GroupReport, LeaderTransfer, NodeId, NodeReport, NodeVitals, RangeReport,
    ReportSequence, Survey,
};
use std::{sync::PoisonError, time::Duration};

impl PeersHandle {
    /// Requests a node's report. The connection is reused until a call fails or the node's address changes.
    ///
    /// # Errors
    /// If the node is unreachable, or does not reply within `timeout`. It may have started the survey's
    /// leadership transfers anyway.
    pub async fn survey(
        &self,
        node: NodeId,
        survey: &Survey,
        timeout: Duration,
    ) -> Result<NodeReport, CallError> {
        let target = self.inner.target(node)?;
        let peer = self.inner.peer(node).ok_or(CallError::UnknownNode { node })?;
        let call = async {
            let cached = peer.survey_client.lock().unwrap_or_else(PoisonError::into_inner).take();
            let mut client = match cached {
                Some((connected, client)) if connected == target => client,
                _ => target.connect(&self.inner.config).await?,
            };
            let request = encode_survey(self.inner.identity.hello(node), survey);
            let reply = client.report(request).await.map_err(|status| target.status_error(&status))?;
            *peer.survey_client.lock().unwrap_or_else(PoisonError::into_inner) =
                Some((target.clone(), client));
            Ok(decode_report(reply.into_inner()))
        };
        tokio::select! {
            biased;
            () = self.inner.shutdown.cancelled() => Err(CallError::Closed),
            report = call => report,
            () = tokio::time::sleep(timeout) => Err(CallError::TimedOut { node, waited: timeout }),
        }
    }
}

fn encode_survey(hello: Hello, Survey { seen, transfers, full_nodes }: &Survey) -> ReportRequest {
    let transfer =
        |&LeaderTransfer { group, term, to }| v1::LeaderTransfer { group: group.0, term, to: to.0 };
    ReportRequest {
        hello: Some(hello),
        seen_run: seen.incarnation,
        seen_number: seen.number,
        transfers: transfers.iter().map(transfer).collect(),
        full_nodes: full_nodes.iter().map(|node| node.0).collect(),
    }
}

pub(crate) fn decode_survey(request: ReportRequest) -> Survey {
    let transfer = |v1::LeaderTransfer { group, term, to }| LeaderTransfer {
        group: GroupId(group),
        term,
        to: NodeId(to),
    };
    Survey {
        seen: ReportSequence { incarnation: request.seen_run, number: request.seen_number },
        transfers: request.transfers.into_iter().map(transfer).collect(),
        full_nodes: request.full_nodes.into_iter().map(NodeId).collect(),
    }
}

pub(crate) fn encode_report(report: NodeReport) -> ReportReply {
    let NodeReport { vitals, sequence, is_reset, has_more, led_groups, resigned_groups, manual_transfers } =
        report;
    let priority = |(NodeId(node), priority)| v1::NodePriority { node, priority };
    let group = |GroupReport { group, term, bytes, command_load, query_load, priorities, range }| {
        let priorities = priorities.into_iter().map(priority).collect();
        let range = range.map(|range| {
            let RangeReport { bounds, bytes, can_reshard, median, is_ascending, keys_crowded_until_ms } =
                *range;
            v1::RangeReport {
                bounds: Some((&bounds).into()),
                bytes,
                can_reshard,
                median,
                is_ascending,
                keys_crowded_until_ms,
            }
        });
        v1::GroupReport { group: group.0, term, bytes, command_load, query_load, priorities, range }
    };
    let manual = |(GroupId(group), age_ms)| v1::ManualTransfer { group, age_ms };
    ReportReply {
        folder: vitals.directory.0,
        uptime_ms: vitals.uptime_ms,
        disk_total_bytes: vitals.disk_total_bytes,
        disk_used_bytes: vitals.disk_used_bytes,
        is_failed: vitals.is_failed,
        is_ready: vitals.is_ready,
        is_clock_wrong: vitals.is_clock_wrong,
        hears: vitals.reachable_peers.iter().map(|node| node.0).collect(),
        run: sequence.incarnation,
        number: sequence.number,
        is_reset,
        has_more,
        led: led_groups.into_iter().map(group).collect(),
        resigned: resigned_groups.iter().map(|group| group.0).collect(),
        manual_transfers: manual_transfers.into_iter().map(manual).collect(),
    }
}

fn decode_report(reply: ReportReply) -> NodeReport {
    let priority = |v1::NodePriority { node, priority }| (NodeId(node), priority);
    let group = |v1::GroupReport { group, term, bytes, command_load, query_load, priorities, range }| {
        let priorities = priorities.into_iter().map(priority).collect();
        let range = range.map(
            |v1::RangeReport { bounds, bytes, can_reshard, median, is_ascending, keys_crowded_until_ms }| {
                Box::new(RangeReport {
                    bounds: bounds.unwrap_or_default().into(),
                    bytes,
                    can_reshard,
                    median,
                    is_ascending,
                    keys_crowded_until_ms,
                })
            },
        );
        GroupReport { group: GroupId(group), term, bytes, command_load, query_load, priorities, range }
    };
    let manual = |v1::ManualTransfer { group, age_ms }| (GroupId(group), age_ms);
    NodeReport {
        vitals: NodeVitals {
            directory: DirectoryId(reply.folder),
            uptime_ms: reply.uptime_ms,
            disk_total_bytes: reply.disk_total_bytes,
            disk_used_bytes: reply.disk_used_bytes,
            is_failed: reply.is_failed,
            is_ready: reply.is_ready,
            is_clock_wrong: reply.is_clock_wrong,
            reachable_peers: reply.hears.into_iter().map(NodeId).collect(),
        },
        sequence: ReportSequence { incarnation: reply.run, number: reply.number },
        is_reset: reply.is_reset,
        has_more: reply.has_more,
        led_groups: reply.led.into_iter().map(group).collect(),
        resigned_groups: reply.resigned.into_iter().map(GroupId).collect(),
        manual_transfers: reply.manual_transfers.into_iter().map(manual).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_reports_and_the_requests_for_them_round_trip() {
        let sequence = ReportSequence { incarnation: 1, number: 2 };
        let transfers = vec![LeaderTransfer { group: GroupId(3), term: 4, to: NodeId(5) }];
        let survey = Survey { seen: sequence, transfers, full_nodes: vec![NodeId(6)] };
        assert_eq!(decode_survey(encode_survey(Hello::default(), &survey)), survey);

        for flag in 0..5 {
            let priorities = vec![(NodeId(1), 0)];
            let report = NodeReport {
                vitals: NodeVitals {
                    directory: DirectoryId(3),
                    uptime_ms: 4,
                    disk_total_bytes: 6,
                    disk_used_bytes: 5,
                    is_failed: flag == 0,
                    is_ready: flag == 1,
                    is_clock_wrong: flag == 2,
                    reachable_peers: vec![NodeId(7)],
                },
                sequence,
                is_reset: flag == 3,
                has_more: flag == 4,
                led_groups: vec![GroupReport {
                    group: GroupId(8),
                    term: 9,
                    bytes: 10,
                    command_load: 11,
                    query_load: 12,
                    range: Some(Box::new(RangeReport {
                        bounds: quorate_types::Bounds::empty(),
                        bytes: 16,
                        can_reshard: true,
                        median: Some("m".into()),
                        keys_crowded_until_ms: 17,
                        is_ascending: true,
                    })),
                    priorities,
                }],
                resigned_groups: vec![GroupId(13)],
                manual_transfers: vec![(GroupId(14), 15)],
            };
            assert_eq!(decode_report(encode_report(report.clone())), report);
        }
    }
}
