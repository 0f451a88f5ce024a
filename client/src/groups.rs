//! Client calls that create, list and manage groups.

use crate::{
    ChangeMembersRequest, Client, ClientError, CreateGroupRequest, DescribeGroupResponse, Group,
    PlacementNote, SnapshotGroupResponse, TransferGroupResponse, attempt::Attempt,
    attempt_error::AttemptError, connections::normalize_address, retry::RetryPolicy,
};
use quorate_proto::v1::{
    CancelUpgradeRequest, CheckRowsRequest, CheckRowsResponse, CheckpointMode, CreateGroupResponse,
    DescribeGroupRequest, ListGroupsRequest, ReconfigureGroupRequest, ReconfigureGroupResponse,
    RollbackGroupRequest, SetCheckpointsRequest, SetPoisonPolicyRequest, SetPriorityRequest,
    SnapshotGroupRequest, TransferGroupRequest, UnfreezeGroupRequest, UpgradeGroupRequest,
    VerifyUpgradeRequest, VerifyUpgradeResponse,
};

/// The number of items that a list call requests per page.
pub(crate) const PAGE_SIZE: u32 = 500;

impl Client {
    /// Creates a group and waits until it accepts commands.
    ///
    /// The request's `name` and `plugin` fields are required. The other fields have defaults.
    ///
    /// # Errors
    /// Fails if the group could not be created. If the response is lost, the call returns `OUTCOME_UNKNOWN` and is not
    /// retried.
    pub async fn create_group(&self, request: CreateGroupRequest) -> Result<Group, ClientError> {
        Ok(self.create_group_with_warnings(request).await?.0)
    }

    /// Like [`Client::create_group`], but also returns the placement preferences that the nodes cannot
    /// satisfy.
    ///
    /// # Errors
    /// Fails like [`Client::create_group`]. Setting `spread`, `lead` or `sharding` requires that the
    /// cluster's rolling upgrade has been finalized.
    pub async fn create_group_with_warnings(
        &self,
        request: CreateGroupRequest,
    ) -> Result<(Group, Vec<PlacementNote>), ClientError> {
        // An older node would silently ignore the preferences.
        if request.spread.is_some() || !request.lead.is_empty() {
            self.require_placement_driver(&request.name).await?;
        }
        if request.sharding.is_some() {
            self.require_ranges(&request.name).await?;
        }
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.groups().create(request).await }
        };
        let CreateGroupResponse { group, warnings } =
            self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner();
        Ok((
            group.ok_or_else(|| ClientError::response_lost("the node's response contains no group"))?,
            warnings,
        ))
    }

    /// Lists all groups, or only those of `tenant`, sorted by name.
    ///
    /// The client fetches all pages. The deadline applies to each page separately.
    ///
    /// # Errors
    /// Fails if no node can respond before the deadline.
    pub async fn list_groups(&self, tenant: Option<&str>) -> Result<Vec<Group>, ClientError> {
        self.list_group_pages(tenant, false, false).await
    }

    /// Like [`Client::list_groups`], but includes deleted groups and unfinished imports, which are named
    /// `tenant/name~ID`.
    ///
    /// # Errors
    /// Fails if no node can respond before the deadline.
    pub async fn list_all_groups(&self, tenant: Option<&str>) -> Result<Vec<Group>, ClientError> {
        self.list_group_pages(tenant, true, false).await
    }

    /// Like [`Client::list_groups`], but lists each range of a sharded group, as `tenant/name:ID`, in place of the
    /// group. `include_detached` adds the groups that [`Client::list_all_groups`] adds.
    ///
    /// # Errors
    /// Fails if no node can respond before the deadline.
    pub async fn list_groups_and_ranges(
        &self,
        tenant: Option<&str>,
        include_detached: bool,
    ) -> Result<Vec<Group>, ClientError> {
        self.list_group_pages(tenant, include_detached, true).await
    }

    async fn list_group_pages(
        &self,
        tenant: Option<&str>,
        include_detached: bool,
        expand_ranges: bool,
    ) -> Result<Vec<Group>, ClientError> {
        let mut groups = Vec::new();
        let mut page_token = String::new();
        loop {
            let tenant = tenant.unwrap_or_default().to_owned();
            let request = ListGroupsRequest {
                tenant,
                page_size: PAGE_SIZE,
                page_token: page_token.clone(),
                include_detached,
                expand_ranges,
            };
            let run = |attempt: Attempt| {
                let request = attempt.request(request.clone());
                async move { attempt.groups().list(request).await }
            };
            let page = self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner();
            groups.extend(page.groups);
            // Stop if the page token repeats, which would otherwise loop forever.
            if page.next_page_token.is_empty() || page.next_page_token == page_token {
                return Ok(groups);
            }
            page_token = page.next_page_token;
        }
    }

    /// Like [`Client::list_groups`], but asks only the node at `address`. That node knows the leader of each group for
    /// which it holds a replica.
    ///
    /// # Errors
    /// Fails if the node does not respond before the deadline.
    pub async fn list_groups_at(
        &self,
        address: &str,
        tenant: Option<&str>,
    ) -> Result<Vec<Group>, ClientError> {
        self.pinned_to(&normalize_address(address)?).list_groups(tenant).await
    }

    /// Describes a group, and its replica on the responding node if that node holds one.
    ///
    /// # Errors
    /// Fails if the group does not exist, or no node can respond before the deadline.
    pub async fn describe_group(&self, name: &str) -> Result<DescribeGroupResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(DescribeGroupRequest { name: name.to_owned() });
            async move { attempt.groups().describe(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner())
    }

    /// Describes a group, and its replica on the node at `address` if that node holds one.
    ///
    /// # Errors
    /// Fails if the group does not exist, or the node does not respond before the deadline.
    pub async fn describe_group_at(
        &self,
        address: &str,
        name: &str,
    ) -> Result<DescribeGroupResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(DescribeGroupRequest { name: name.to_owned() });
            async move { attempt.groups().describe(request).await }
        };
        Ok(self.call_at(address, run).await?.into_inner())
    }

    /// Takes a snapshot of a group on its leader immediately.
    ///
    /// # Errors
    /// Fails if the leader cannot take the snapshot before the deadline.
    pub async fn snapshot_group(&self, name: &str) -> Result<SnapshotGroupResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(SnapshotGroupRequest { name: name.to_owned() });
            async move { attempt.groups().snapshot(request).await }
        };
        Ok(self.call(self.leader_call(name, RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Requests a membership change. Returns the group, including the change, once the request is recorded.
    ///
    /// The group's leader performs the change asynchronously. [`Client::describe_group`] reports its progress.
    ///
    /// # Errors
    /// Fails if the cluster refuses the change, or the catalog cannot be updated before the deadline.
    pub async fn change_members(&self, request: ChangeMembersRequest) -> Result<Group, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.groups().change_members(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner();
        response.group.ok_or_else(|| ClientError::unexpected("the node's response contains no group"))
    }

    /// Requests an upgrade of a group to the published version `plugin`. Returns the group once the request is
    /// recorded.
    ///
    /// The group's leader performs the upgrade asynchronously. [`Client::describe_group`] reports its progress, and
    /// lists its outcome under the number in the returned group's `upgrades_asked` field.
    ///
    /// # Errors
    /// Fails if the cluster refuses the upgrade, or the catalog cannot be updated before the deadline.
    pub async fn upgrade_group(&self, name: &str, plugin: &str) -> Result<Group, ClientError> {
        let run = |attempt: Attempt| {
            let (name, plugin) = (name.to_owned(), plugin.to_owned());
            let request = attempt.request(UpgradeGroupRequest { name, plugin });
            async move { attempt.groups().upgrade(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner();
        response.group.ok_or_else(|| ClientError::unexpected("the node's response contains no group"))
    }

    /// Tests the published version `plugin` on a copy of a group, without changing the group.
    ///
    /// The leader replays the log entries after its latest snapshot with both the current version and `plugin`, and
    /// compares the outcomes.
    ///
    /// # Errors
    /// Fails if the verification could not be run.
    pub async fn verify_upgrade(
        &self,
        name: &str,
        plugin: &str,
    ) -> Result<VerifyUpgradeResponse, ClientError> {
        let run = |attempt: Attempt| {
            let (name, plugin) = (name.to_owned(), plugin.to_owned());
            let request = attempt.request(VerifyUpgradeRequest { name, plugin });
            async move { attempt.groups().verify_upgrade(request).await }
        };
        Ok(self.call(self.leader_call(name, RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Checks the stored rows of a typed plugin against a published version, after a trial of its migration. `name` is an
    /// unsharded group or one range. Nothing is changed.
    ///
    /// # Errors
    /// Fails if the check could not be run, and with `NOT_FINALIZED` if the node's release lacks it.
    pub async fn check_rows(&self, name: &str, plugin: &str) -> Result<CheckRowsResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request =
                attempt.request(CheckRowsRequest { name: name.to_owned(), plugin: plugin.to_owned() });
            async move {
                let response = attempt.groups().check_rows(request).await;
                response.map_err(|status| {
                    AttemptError::from_feature_status(attempt.address(), &status, "checking rows")
                })
            }
        };
        Ok(self.call(self.leader_call(name, RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Requests a rollback to the plugin version that a group ran before its last upgrade, not counting upgrades that
    /// were already rolled back.
    ///
    /// Like [`Client::upgrade_group`], this returns the group once the request is recorded.
    ///
    /// # Errors
    /// Fails if the request could not be recorded. If the response is lost, the call returns `OUTCOME_UNKNOWN` and is
    /// not retried.
    pub async fn rollback_group(&self, name: &str) -> Result<Group, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(RollbackGroupRequest { name: name.to_owned() });
            async move { attempt.groups().rollback(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner();
        response.group.ok_or_else(|| ClientError::response_lost("the node's response contains no group"))
    }

    /// Cancels an upgrade that is not yet in the group's log, and returns the group.
    ///
    /// # Errors
    /// Fails if no upgrade is in progress. If the response is lost, the call returns `OUTCOME_UNKNOWN` and is not
    /// retried.
    pub async fn cancel_upgrade(&self, name: &str) -> Result<Group, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(CancelUpgradeRequest { name: name.to_owned() });
            async move { attempt.groups().cancel_upgrade(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner();
        response.group.ok_or_else(|| ClientError::response_lost("the node's response contains no group"))
    }

    /// Unfreezes a group and waits until it accepts commands again. A group that is not frozen is left unchanged.
    ///
    /// # Errors
    /// Fails if the change is not confirmed before the deadline, in which case it may still take effect.
    pub async fn unfreeze_group(&self, name: &str) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(UnfreezeGroupRequest { name: name.to_owned() });
            async move { attempt.groups().unfreeze(request).await }
        };
        self.call(self.leader_call(name, RetryPolicy::Idempotent), run).await?;
        Ok(())
    }

    /// Requests a change of a group's limits or execution version (the deterministic rules for its plugin,
    /// such as fuel costs), and returns once the request is recorded.
    ///
    /// [`Client::describe_group`] lists the outcome among the upgrades, under the returned number.
    ///
    /// # Errors
    /// Returns `NOT_FINALIZED` until the cluster's rolling upgrade is finalized, `CHANGE_IN_PROGRESS` during
    /// another upgrade or reconfiguration of the group, and `INVALID_ARGUMENT` or `QUOTA_EXCEEDED` for a
    /// limit that is not allowed.
    pub async fn reconfigure_group(
        &self,
        request: ReconfigureGroupRequest,
    ) -> Result<ReconfigureGroupResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.groups().reconfigure(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Sets whether a group's plugin saves its in-memory state in the background or while commands wait, and
    /// returns the group. The mode applies to future checkpoints.
    ///
    /// # Errors
    /// Fails if the change is not confirmed before the deadline, in which case it may still take effect.
    pub async fn set_checkpoints(&self, name: &str, mode: CheckpointMode) -> Result<Group, ClientError> {
        let run = |attempt: Attempt| {
            let (name, checkpoints) = (name.to_owned(), mode.into());
            let request = attempt.request(SetCheckpointsRequest { name, checkpoints });
            async move { attempt.groups().set_checkpoints(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner();
        response.group.ok_or_else(|| ClientError::response_lost("the node's response contains no group"))
    }

    /// Sets the number of consecutive traps that freezes a group, and waits until the setting is replicated.
    ///
    /// A frozen group refuses commands. If `freeze_after_traps` is 0, the group never freezes.
    ///
    /// # Errors
    /// Fails if the change is not confirmed before the deadline, in which case it may still take effect.
    pub async fn set_poison_policy(&self, name: &str, freeze_after_traps: u32) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let name = name.to_owned();
            let request = attempt.request(SetPoisonPolicyRequest { name, freeze_after_traps });
            async move { attempt.groups().set_poison_policy(request).await }
        };
        self.call(self.leader_call(name, RetryPolicy::Idempotent), run).await?;
        Ok(())
    }

    /// Transfers a group's leadership and waits until the new leader has taken over.
    ///
    /// `to_node` is the target's node ID, and `None` selects the most suitable other voter. If the target is already
    /// the leader, nothing changes.
    ///
    /// # Errors
    /// Fails if leadership was not transferred, or the outcome is unknown. The call is retried after a lost response
    /// only if it names a target.
    pub async fn transfer_group(
        &self,
        name: &str,
        to_node: Option<u64>,
    ) -> Result<TransferGroupResponse, ClientError> {
        let to_node = to_node.unwrap_or_default();
        // Without an explicit target, a retry could transfer the leadership back.
        let retry_policy = if to_node == 0 { RetryPolicy::AtMostOnce } else { RetryPolicy::Idempotent };
        let run = |attempt: Attempt| {
            let request = attempt.request(TransferGroupRequest { name: name.to_owned(), to_node });
            async move { attempt.groups().transfer(request).await }
        };
        let response = self.call(self.leader_call(name, retry_policy), run).await?.into_inner();
        self.leaders().remove(name);
        Ok(response)
    }

    /// Sets the leader priority of a group's replica on `node`, and waits until the setting is replicated.
    ///
    /// The leader transfers leadership to a voter with a higher priority. The default priority is 100. A voter with
    /// priority 0 leads only if no other voter wins an election, and hands over once a voter with a higher priority has
    /// caught up. Leadership cannot be transferred to it.
    ///
    /// # Errors
    /// Fails if the node holds no replica of the group, or no voter would remain eligible to lead. Also fails if the
    /// change is not confirmed before the deadline, in which case it may still take effect.
    pub async fn set_priority(&self, name: &str, node: u64, priority: u32) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(SetPriorityRequest { name: name.to_owned(), node, priority });
            async move { attempt.groups().set_priority(request).await }
        };
        self.call(self.leader_call(name, RetryPolicy::Idempotent), run).await?;
        Ok(())
    }
}
