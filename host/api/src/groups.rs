//! Implements the `quorate.v1.Groups` service: the lifecycle, members, leadership and upgrades of groups.

use super::{
    api::Api,
    api_request::{impl_api_request, impl_list_request},
    convert,
    placement::messages,
    service::service,
    validate, verification,
};
use bytes::Bytes;
use quorate_catalog::{Phase, limits::DELETE_RETENTION_MS_MAX};
use quorate_consensus::Order;
use quorate_proto::v1;
use quorate_schema::DESCRIBE_QUERY;
use quorate_types::{GroupName, NodeId, PluginReference};
use tonic::{Request, Response, Status};

impl_api_request! {
    v1::CreateGroupRequest => CreateGroup audit_failures group(name),
        name by authorize_group, plugin by authorize_plugin_use, nodes by authorize_nodes,
        witness_nodes by authorize_nodes;
    v1::DescribeGroupRequest => DescribeGroup, name by authorize_group;
    v1::DeleteGroupRequest => DeleteGroup audit_failures group(name), name by authorize_group;
    v1::UndeleteGroupRequest => UndeleteGroup audit_failures group(name), name by authorize_group;
    v1::DeleteRetentionRequest => DeleteRetention audit_failures cluster;
    v1::SnapshotGroupRequest => SnapshotGroup audit group(name), name by authorize_group;
    v1::ChangeMembersRequest => ChangeMembers audit_failures group(name), name by authorize_group;
    v1::TransferGroupRequest => TransferGroup audit group(name), name by authorize_group;
    v1::SetPriorityRequest => SetPriority audit group(name), name by authorize_group;
    v1::RecoverGroupRequest => RecoverGroup audit group(name), name by authorize_group;
    v1::UpgradeGroupRequest => UpgradeGroup audit_failures group(name),
        name by authorize_group, plugin by authorize_plugin_use;
    v1::VerifyUpgradeRequest => VerifyUpgrade audit group(name),
        name by authorize_group, plugin by authorize_plugin_use;
    v1::CheckRowsRequest => CheckRows audit_failures group(name),
        name by authorize_group, plugin by authorize_plugin_use;
    v1::RollbackGroupRequest => RollbackGroup audit_failures group(name), name by authorize_group;
    v1::CancelUpgradeRequest => CancelUpgrade audit_failures group(name), name by authorize_group;
    v1::UnfreezeGroupRequest => UnfreezeGroup audit group(name), name by authorize_group;
    v1::SetPoisonPolicyRequest => SetPoisonPolicy audit group(name), name by authorize_group;
    v1::SetCheckpointsRequest => SetCheckpoints audit_failures group(name), name by authorize_group;
    v1::ReconfigureGroupRequest => ReconfigureGroup audit_failures group(name), name by authorize_group;
    v1::SetGroupPlacementRequest => SetGroupPlacement audit_failures group(name),
        name by authorize_group, pinned by authorize_members, replicas by authorize_members;
}

impl_list_request! {
    v1::ListGroupsRequest => ListGroups, tenant;
}

service!(
    impl v1::groups_server::Groups for Api {
        async fn create(
            &self,
            request: Request<v1::CreateGroupRequest>,
        ) -> Result<Response<v1::CreateGroupResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let create = validate::create_group(&request)?;
                let group = self.node.groups.create(create, deadline).await?;
                let warnings = messages::problems(&self.node.placement.warnings(&group));
                Ok(v1::CreateGroupResponse { group: Some(convert::group(&group)), warnings })
            })
            .await
        }

        async fn list(
            &self,
            request: Request<v1::ListGroupsRequest>,
        ) -> Result<Response<v1::ListGroupsResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let tenant = validate::tenant(&request.tenant)?;
                let mut groups = self.node.groups.list_all(tenant, deadline).await?;
                if auth.is_namespace_token() {
                    let state = self.node.tenants.local_state();
                    groups.retain(|group| state.declarations(&group.name).enforces_namespaces);
                }
                groups.retain(|group| request.include_detached || group.phase == Phase::Active);
                groups.retain(|group| {
                    if request.expand_ranges { group.sharded.is_none() } else { group.name.range_id().is_none() }
                });
                let (groups, next_page_token) = validate::page(
                    groups,
                    |group| group.name.to_string(),
                    request.page_size,
                    &request.page_token,
                )?;
                let groups = groups.iter().map(|group| auth.redact_group(convert::group(group))).collect();
                Ok(v1::ListGroupsResponse { groups, next_page_token })
            })
            .await
        }

        async fn describe(
            &self,
            request: Request<v1::DescribeGroupRequest>,
        ) -> Result<Response<v1::DescribeGroupResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let mut view = self.node.groups.describe(&name, deadline).await?;
                let replica = view.local.take().map(|replica| convert::replica(replica, name.to_string()));
                let upgrades = view.upgrades.iter().map(convert::upgrade);
                Ok(v1::DescribeGroupResponse {
                    group: Some(auth.redact_group(convert::group(&view))),
                    replica: replica.map(|replica| auth.redact_replica(replica)),
                    upgrades: upgrades.map(|upgrade| auth.redact_upgrade(upgrade)).collect(),
                })
            })
            .await
        }

        async fn delete(
            &self,
            request: Request<v1::DeleteGroupRequest>,
        ) -> Result<Response<v1::DeleteGroupResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let (id, until_ms) = self.node.groups.delete(&name, request.purge, deadline).await?;
                Ok(v1::DeleteGroupResponse { id: id.0, retained_until_ms: until_ms.unwrap_or_default() })
            })
            .await
        }

        async fn undelete(
            &self,
            request: Request<v1::UndeleteGroupRequest>,
        ) -> Result<Response<v1::UndeleteGroupResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name = validate::name("name", &request.name)?;
                self.node.storage_admission.admit_undelete(&name, deadline).await?;
                let group = self.node.groups.undelete(name, deadline).await?;
                Ok(v1::UndeleteGroupResponse { group: Some(convert::group(&group)) })
            })
            .await
        }

        async fn delete_retention(
            &self,
            request: Request<v1::DeleteRetentionRequest>,
        ) -> Result<Response<v1::DeleteRetentionResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                if request.retention_ms > Some(DELETE_RETENTION_MS_MAX) {
                    return Err(validate::invalid("retention_ms", "the period must not exceed 30 days"));
                }
                let retention_ms = self.node.groups.delete_retention_ms(request.retention_ms, deadline).await?;
                Ok(v1::DeleteRetentionResponse { retention_ms })
            })
            .await
        }

        async fn snapshot(
            &self,
            request: Request<v1::SnapshotGroupRequest>,
        ) -> Result<Response<v1::SnapshotGroupResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let group = auth.resolve(&request.name, deadline).await?;
                let snapshot = self.node.requests.snapshot(group, deadline).await?;
                Ok(v1::SnapshotGroupResponse { index: snapshot.index, size_bytes: snapshot.bytes })
            })
            .await
        }

        async fn change_members(
            &self,
            request: Request<v1::ChangeMembersRequest>,
        ) -> Result<Response<v1::ChangeMembersResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let change = validate::change_members(request)?;
                let group = self.node.members.change(&name, change, deadline).await?;
                Ok(v1::ChangeMembersResponse { group: Some(auth.redact_group(convert::group(&group))) })
            })
            .await
        }

        async fn transfer(
            &self,
            request: Request<v1::TransferGroupRequest>,
        ) -> Result<Response<v1::TransferGroupResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let to = (request.to_node != 0).then_some(NodeId(request.to_node));
                let transfer = self.node.leadership.transfer(&name, to, deadline).await?;
                Ok(v1::TransferGroupResponse {
                    from_node: transfer.from.0,
                    leader_node: transfer.to.0,
                    term: transfer.term,
                })
            })
            .await
        }

        async fn set_priority(
            &self,
            request: Request<v1::SetPriorityRequest>,
        ) -> Result<Response<v1::SetPriorityResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let v1::SetPriorityRequest { name, node, priority } = request;
                let name: GroupName = validate::name("name", &name)?;
                validate::priority(priority)?;
                self.node.leadership.set_priority(&name, NodeId(node), priority, deadline).await?;
                Ok(v1::SetPriorityResponse {})
            })
            .await
        }

        async fn set_placement(
            &self,
            request: Request<v1::SetGroupPlacementRequest>,
        ) -> Result<Response<v1::SetGroupPlacementResponse>, Status> {
            self.handle(request, |request, deadline| self.edit_group_placement(request, deadline)).await
        }

        async fn ranges(
            &self,
            request: Request<v1::ListRangesRequest>,
        ) -> Result<Response<v1::ListRangesResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| self.list_ranges(request, deadline, auth))
                .await
        }

        async fn shard(
            &self,
            request: Request<v1::ShardGroupRequest>,
        ) -> Result<Response<v1::ShardGroupResponse>, Status> {
            self.handle(request, |request, deadline| self.shard_group(request, deadline)).await
        }

        async fn split(
            &self,
            request: Request<v1::SplitRangeRequest>,
        ) -> Result<Response<v1::SplitRangeResponse>, Status> {
            self.handle(request, |request, deadline| self.split_range(request, deadline)).await
        }

        async fn merge(
            &self,
            request: Request<v1::MergeRangesRequest>,
        ) -> Result<Response<v1::MergeRangesResponse>, Status> {
            self.handle(request, |request, deadline| self.merge_ranges(request, deadline)).await
        }

        async fn stop_resharding(
            &self,
            request: Request<v1::StopReshardingRequest>,
        ) -> Result<Response<v1::StopReshardingResponse>, Status> {
            self.handle(request, |request, deadline| self.stop_reshardings(request, deadline)).await
        }

        async fn replace_range(
            &self,
            request: Request<v1::ReplaceRangeRequest>,
        ) -> Result<Response<v1::ReplaceRangeResponse>, Status> {
            self.handle(request, |request, deadline| self.replace_lost_range(request, deadline)).await
        }

        async fn outbox(
            &self,
            request: Request<v1::GetOutboxRequest>,
        ) -> Result<Response<v1::GetOutboxResponse>, Status> {
            self.handle(request, |request, deadline| self.get_outbox(request, deadline)).await
        }

        async fn hold_outbox(
            &self,
            request: Request<v1::HoldOutboxRequest>,
        ) -> Result<Response<v1::HoldOutboxResponse>, Status> {
            self.handle(request, |request, deadline| self.set_outbox_held(request.name, true, deadline)).await
        }

        async fn release_outbox(
            &self,
            request: Request<v1::ReleaseOutboxRequest>,
        ) -> Result<Response<v1::ReleaseOutboxResponse>, Status> {
            self.handle(request, |request, deadline| self.set_outbox_held(request.name, false, deadline)).await
        }

        async fn drop_messages(
            &self,
            request: Request<v1::DropMessagesRequest>,
        ) -> Result<Response<v1::DropMessagesResponse>, Status> {
            self.handle(request, |request, deadline| self.drop_pending_messages(request, deadline)).await
        }

        async fn recover(
            &self,
            request: Request<v1::RecoverGroupRequest>,
        ) -> Result<Response<v1::RecoverGroupResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let survivors = validate::survivors(&request)?;
                let recovered = self.node.members.recover(&name, &survivors, deadline).await?;
                let members = recovered.members.iter().map(convert::member).collect();
                Ok(v1::RecoverGroupResponse { epoch: recovered.epoch, members })
            })
            .await
        }

        async fn upgrade(
            &self,
            request: Request<v1::UpgradeGroupRequest>,
        ) -> Result<Response<v1::UpgradeGroupResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let plugin: PluginReference = validate::name("plugin", &request.plugin)?;
                let group = self.node.versions.upgrade(&name, Some(plugin), deadline).await?;
                Ok(v1::UpgradeGroupResponse { group: Some(convert::group(&group)) })
            })
            .await
        }

        async fn verify_upgrade(
            &self,
            request: Request<v1::VerifyUpgradeRequest>,
        ) -> Result<Response<v1::VerifyUpgradeResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let plugin: PluginReference = validate::name("plugin", &request.plugin)?;
                let probe = Bytes::from_static(DESCRIBE_QUERY);
                let verified = self.node.versions.verify(&name, &plugin, probe, deadline).await?;
                Ok(verification::response(verified).await)
            })
            .await
        }

        async fn check_rows(
            &self,
            request: Request<v1::CheckRowsRequest>,
        ) -> Result<Response<v1::CheckRowsResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let plugin: PluginReference = validate::name("plugin", &request.plugin)?;
                crate::row_check::check(&self.node.versions, &name, &plugin, deadline).await
            })
            .await
        }

        async fn rollback(
            &self,
            request: Request<v1::RollbackGroupRequest>,
        ) -> Result<Response<v1::RollbackGroupResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let group = self.node.versions.upgrade(&name, None, deadline).await?;
                Ok(v1::RollbackGroupResponse { group: Some(convert::group(&group)) })
            })
            .await
        }

        async fn cancel_upgrade(
            &self,
            request: Request<v1::CancelUpgradeRequest>,
        ) -> Result<Response<v1::CancelUpgradeResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let group = self.node.versions.cancel(&name, deadline).await?;
                Ok(v1::CancelUpgradeResponse { group: Some(convert::group(&group)) })
            })
            .await
        }

        async fn unfreeze(
            &self,
            request: Request<v1::UnfreezeGroupRequest>,
        ) -> Result<Response<v1::UnfreezeGroupResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                self.node.groups.propose_order(&name, Order::Unfreeze, deadline).await?;
                Ok(v1::UnfreezeGroupResponse {})
            })
            .await
        }

        async fn set_checkpoints(
            &self,
            request: Request<v1::SetCheckpointsRequest>,
        ) -> Result<Response<v1::SetCheckpointsResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let v1::SetCheckpointsRequest { name, checkpoints } = request;
                let name: GroupName = validate::name("name", &name)?;
                let mode = validate::required_checkpoints(checkpoints)?;
                let group = self.node.groups.set_checkpoints(&name, mode, deadline).await?;
                Ok(v1::SetCheckpointsResponse { group: Some(convert::group(&group)) })
            })
            .await
        }

        async fn reconfigure(
            &self,
            request: Request<v1::ReconfigureGroupRequest>,
        ) -> Result<Response<v1::ReconfigureGroupResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let name: GroupName = validate::name("name", &request.name)?;
                let edit = validate::settings_edit(&request)?;
                let group = self.node.versions.reconfigure(&name, edit, deadline).await?;
                let pending = group.upgrades.last().filter(|last| last.edit.is_some() && last.outcome.is_none());
                let number = pending.map_or(0, |pending| pending.number);
                Ok(v1::ReconfigureGroupResponse {
                    group: Some(auth.redact_group(convert::group(&group))),
                    number,
                })
            })
            .await
        }

        async fn set_poison_policy(
            &self,
            request: Request<v1::SetPoisonPolicyRequest>,
        ) -> Result<Response<v1::SetPoisonPolicyResponse>, Status> {
            self.handle(request, |request, deadline| async move {
                let v1::SetPoisonPolicyRequest { name, freeze_after_traps } = request;
                let name: GroupName = validate::name("name", &name)?;
                self.node
                    .groups
                    .propose_order(&name, Order::FreezeAfter { traps: freeze_after_traps }, deadline)
                    .await?;
                Ok(v1::SetPoisonPolicyResponse {})
            })
            .await
        }
    }
);
