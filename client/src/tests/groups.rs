//! Tests of the calls that manage groups and nodes.

use super::support::{FakeNode, GROUP, client, node_error, not_leader, wait_for};
use crate::{Client, CreateGroupRequest, Group, GroupLimits, Plugin, reason};
use quorate_proto::v1::{
    self, ChangeMembersRequest, ChangeMembersResponse, CreateGroupResponse, DeleteGroupResponse,
    DescribeGroupResponse, ListGroupsResponse, ListNodesResponse, ListPluginsResponse, NodeStatusResponse,
    NodeUse, RecoverGroupResponse, ReplicaStatus, SetNodeUseResponse, SetPriorityResponse,
    SnapshotGroupResponse, TransferGroupResponse,
};
use tonic::Code;

fn group(name: &str) -> Group {
    Group { name: name.to_owned(), ..Group::default() }
}

#[tokio::test]
async fn create_group_passes_request_fields() {
    let node = FakeNode::start().await;
    node.create.respond_with(|request| {
        let group =
            Group { name: request.name, plugin: request.plugin, limits: request.limits, ..Group::default() };
        Ok(CreateGroupResponse { group: Some(group), warnings: Vec::new() })
    });
    let limits = GroupLimits { fuel_per_command: Some(5), ..GroupLimits::default() };
    let request = CreateGroupRequest {
        name: GROUP.to_owned(),
        plugin: "acme/counter@1".to_owned(),
        limits: Some(limits),
        ..CreateGroupRequest::default()
    };
    let created = client([&node]).create_group(request).await.expect("created");
    assert_eq!((created.name.as_str(), created.plugin.as_str()), (GROUP, "acme/counter@1"));
    assert_eq!(created.limits, Some(limits));
}

#[tokio::test]
async fn placement_preferences_are_not_sent_to_node_that_would_ignore_them() {
    let node = FakeNode::start().await;
    node.list_nodes.respond_with(|_| Ok(ListNodesResponse::default()));
    let request = CreateGroupRequest { lead: "zone=a".to_owned(), ..CreateGroupRequest::default() };
    let error = client([&node]).create_group(request).await.expect_err("no driver");
    assert_eq!((error.reason.as_str(), node.create.call_count()), (reason::NOT_FINALIZED, 0));
}

#[tokio::test]
async fn name_taken_error_is_not_retried() {
    let node = FakeNode::start().await;
    node.create.respond_with(|_| Err(node_error(Code::AlreadyExists, reason::NAME_TAKEN, &[])));
    let error = client([&node]).create_group(CreateGroupRequest::default()).await.expect_err("taken");
    assert_eq!(error.reason, reason::NAME_TAKEN);
    assert_eq!(node.create.call_count(), 1);
}

#[tokio::test]
async fn node_status_fetches_all_pages_from_same_node() {
    let [one, other] = [FakeNode::start().await, FakeNode::start().await];
    let address = one.address.clone();
    one.status.respond_with(move |request| {
        let (group, next) = match request.page_token.as_str() {
            "" => (0, "0"),
            "0" => (4, "4"),
            _ => (7, ""),
        };
        let replicas = vec![ReplicaStatus { group, ..ReplicaStatus::default() }];
        let next_page_token = next.to_owned();
        Ok(NodeStatusResponse { address: address.clone(), replicas, next_page_token, ..Default::default() })
    });
    let client = client([&one, &other]);
    for status in [client.node_status().await, client.node_status_at(&one.address).await] {
        let replicas = status.expect("answered").replicas;
        assert_eq!(replicas.iter().map(|replica| replica.group).collect::<Vec<_>>(), [0, 4, 7]);
    }
    assert_eq!(other.status.call_count(), 0);
}

#[tokio::test]
async fn list_groups_fetches_all_pages() {
    let node = FakeNode::start().await;
    node.list_groups.respond_with(|request| {
        assert_eq!(request.tenant, "acme");
        let (name, next) = match request.page_token.as_str() {
            "" => ("acme/a", "second"),
            "second" => ("acme/b", "third"),
            _ => ("acme/c", ""),
        };
        Ok(ListGroupsResponse { groups: vec![group(name)], next_page_token: next.to_owned() })
    });
    let groups = client([&node]).list_groups(Some("acme")).await.expect("answered");
    let names: Vec<_> = groups.iter().map(|group| group.name.as_str()).collect();
    assert_eq!(names, ["acme/a", "acme/b", "acme/c"]);
}

#[tokio::test]
async fn listing_stops_when_page_token_repeats() {
    let node = FakeNode::start().await;
    node.list_plugins.respond_with(|_| {
        let plugins = vec![Plugin::default()];
        Ok(ListPluginsResponse { plugins, next_page_token: "same".to_owned() })
    });
    let plugins = wait_for("the listing ends", client([&node]).list_plugins(None)).await.expect("answered");
    assert_eq!((plugins.len(), node.list_plugins.call_count()), (2, 2));
}

#[tokio::test]
async fn delete_group_is_sent_once_and_returns_id() {
    let node = FakeNode::start().await;
    node.delete.respond_with(|request| {
        assert_eq!(request.name, GROUP);
        Ok(DeleteGroupResponse { id: 8, retained_until_ms: 0 })
    });
    assert_eq!(client([&node]).delete_group(GROUP).await, Ok(8));
    assert_eq!(node.delete.call_count(), 1);
}

#[tokio::test]
async fn snapshot_request_goes_to_leader() {
    let (follower, leader) = (FakeNode::start().await, FakeNode::start().await);
    let address = leader.address.clone();
    follower.snapshot.respond_with(move |_| Err(not_leader(Some(&address))));
    leader.snapshot.respond_with(|_| Ok(SnapshotGroupResponse { index: 100, size_bytes: 5 }));
    let snapshot = client([&follower, &leader]).snapshot_group(GROUP).await.expect("taken");
    assert_eq!((snapshot.index, snapshot.size_bytes), (100, 5));
}

#[tokio::test]
async fn membership_change_is_retried_after_lost_response() {
    let node = FakeNode::start().await;
    let mut calls = 0;
    node.change_members.respond_with(move |request| {
        calls += 1;
        if calls == 1 {
            return Err(node_error(Code::Unavailable, reason::OUTCOME_UNKNOWN, &[]));
        }
        assert_eq!((request.name.as_str(), &request.add_voters[..]), (GROUP, &[4][..]));
        Ok(ChangeMembersResponse { group: Some(Group { changes: 1, ..group(GROUP) }) })
    });
    let request = ChangeMembersRequest {
        name: GROUP.to_owned(),
        add_voters: vec![4],
        ..ChangeMembersRequest::default()
    };
    let changed = client([&node]).change_members(request).await.expect("recorded");
    assert_eq!((changed.changes, node.change_members.call_count()), (1, 2));
}

#[tokio::test]
async fn leadership_transfer_clears_cached_leader() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    one.transfer.respond_with(|request| {
        assert_eq!((request.name.as_str(), request.to_node), (GROUP, 2));
        Ok(TransferGroupResponse { from_node: 1, leader_node: 2, term: 4 })
    });
    let client = client([&one, &two]);
    let response = client.transfer_group(GROUP, Some(2)).await.expect("transferred");
    assert_eq!((response.from_node, response.leader_node, response.term), (1, 2, 4));
    assert_eq!(client.leaders().get(GROUP), None);
    one.transfer.respond_with(|_| Err(node_error(Code::FailedPrecondition, reason::TRANSFER_FAILED, &[])));
    let error = client.transfer_group(GROUP, None).await.expect_err("the transfer fails");
    assert_eq!(error.reason, reason::TRANSFER_FAILED);
    assert_eq!(one.transfer.call_count(), 2, "not retried");
}

#[tokio::test]
async fn set_priority_goes_to_leader() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let address = two.address.clone();
    one.set_priority.respond_with(move |_| Err(not_leader(Some(&address))));
    two.set_priority.respond_with(|request| {
        assert_eq!((request.name.as_str(), request.node, request.priority), (GROUP, 3, 200));
        Ok(SetPriorityResponse {})
    });
    client([&one]).set_priority(GROUP, 3, 200).await.expect("set");
    assert_eq!(two.set_priority.call_count(), 1);
}

#[tokio::test]
async fn request_to_drain_a_node_can_be_sent_to_any_node() {
    let one = FakeNode::start().await;
    one.set_use.respond_with(|request| {
        assert_eq!((request.node, request.r#use()), (3, NodeUse::Draining));
        Ok(SetNodeUseResponse {})
    });
    client([&one]).set_node_use(3, NodeUse::Draining).await.expect("recorded");
    assert_eq!(one.set_use.call_count(), 1);
}

#[tokio::test]
async fn list_nodes_prefers_answer_from_node_that_reports_no_failure_of_its_own() {
    let (excluded, healthy) = (FakeNode::start().await, FakeNode::start().await);
    let list_handler =
        |node: v1::Node| move |_| Ok(ListNodesResponse { nodes: vec![node.clone()], ..Default::default() });
    let failure = Some(v1::Failure { reason: reason::FOLDER_LOST.to_owned(), ..Default::default() });
    excluded.list_nodes.respond_with(list_handler(v1::Node {
        id: 1,
        reachable: true,
        failure,
        ..Default::default()
    }));
    healthy.list_nodes.respond_with(list_handler(v1::Node { id: 2, reachable: true, ..Default::default() }));
    for (client, listed) in [(client([&excluded, &healthy]), 2), (client([&excluded]), 1)] {
        assert_eq!(client.list_nodes().await.expect("answered").nodes[0].id, listed);
    }
}

#[tokio::test]
async fn call_to_explicit_address_never_fails_over_to_another_node() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    for (id, node) in [(1, &one), (2, &two)] {
        node.status.respond_with(move |_| Ok(NodeStatusResponse { id, ..NodeStatusResponse::default() }));
        node.describe.respond_with(move |request| {
            let group = Group { leader_node: id, ..group(&request.name) };
            Ok(DescribeGroupResponse { group: Some(group), replica: None, upgrades: Vec::new() })
        });
    }
    let client = client([&one, &two]);
    for _ in 0..2 {
        assert_eq!(client.node_status_at(&two.address).await.expect("answered").id, 2);
        let described = client.describe_group_at(&two.address, GROUP).await.expect("answered");
        assert_eq!(described.group.expect("a group").leader_node, 2);
    }
    two.status.respond_with(|_| Err(node_error(Code::Internal, reason::INTERNAL, &[])));
    client.node_status_at(&two.address).await.expect_err("failed");
    assert_eq!(one.status.call_count() + one.describe.call_count(), 0);
    assert_eq!(client.node_status().await.expect("answered").id, 1);
    assert!(client.describe_group(GROUP).await.is_ok());
    assert_eq!(
        client.node_status_at("nonsense").await.expect_err("invalid address").reason,
        reason::INVALID_ARGUMENT
    );
}

#[tokio::test]
async fn list_nodes_skips_unreachable_node() {
    let node = FakeNode::start().await;
    node.list_nodes
        .respond_with(|_| Ok(ListNodesResponse { cluster: "blue".to_owned(), ..Default::default() }));
    let addresses = [super::support::unreachable_address().await, node.address.clone()];
    let client = Client::lazy(&addresses, super::support::config()).expect("addresses");
    assert_eq!(client.list_nodes().await.expect("answered").cluster, "blue");
}

#[tokio::test]
async fn group_recovery_request_goes_only_to_given_node_and_is_never_retried() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    two.recover.respond_with(|request| {
        assert_eq!(
            (request.name.as_str(), &request.survivor_nodes[..], request.accept_loss),
            (GROUP, &[2][..], true)
        );
        Ok(RecoverGroupResponse { epoch: 1, members: Vec::new() })
    });
    let client = client([&one, &two]);
    let recovered = client.recover_group_at(&two.address, GROUP, &[2]).await.expect("recovered");
    assert_eq!(recovered.epoch, 1);
    two.recover.respond_with(|_| Err(node_error(Code::Aborted, reason::OUTCOME_UNKNOWN, &[])));
    client.recover_group_at(&two.address, GROUP, &[2]).await.expect_err("the outcome is unknown");
    assert_eq!((one.recover.call_count(), two.recover.call_count()), (0, 2));
}
