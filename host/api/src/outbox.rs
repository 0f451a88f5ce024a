//! The methods of `quorate.v1.Groups` that show and control pending messages.

use crate::{ApiError, api::Api, api_request::impl_api_request, validate};
use quorate_proto::v1;
use quorate_runtime::{
    Deadline, OutboxView,
    monitor::{BacklogStatus, obstacle_remedy},
};
use quorate_types::{Destination, GroupName};
use std::cmp::Reverse;

/// The maximum number of backlogs in a response, as documented in `outbox.proto`.
const BACKLOGS_MAX: usize = 1_024;

impl_api_request! {
    v1::GetOutboxRequest => GetOutbox, name by authorize_group;
    v1::HoldOutboxRequest => HoldOutbox audit group(name), name by authorize_group;
    v1::ReleaseOutboxRequest => ReleaseOutbox audit group(name), name by authorize_group;
    v1::DropMessagesRequest => DropMessages audit group(name), name by authorize_group;
}

impl Api {
    pub(crate) async fn get_outbox(
        &self,
        request: v1::GetOutboxRequest,
        deadline: Deadline,
    ) -> Result<v1::GetOutboxResponse, ApiError> {
        let name = validate::name("name", &request.name)?;
        let OutboxView { ranges, held_ranges, backlogs, missing, is_resharding } =
            self.node.outboxes.get(&name, deadline).await?;
        let mut backlogs: Vec<_> = backlogs.into_iter().collect();
        backlogs.sort_by_key(|(_, status)| Reverse(status.age_ms));
        let omitted_backlogs = u32::try_from(backlogs.len().saturating_sub(BACKLOGS_MAX)).unwrap_or(u32::MAX);
        backlogs.truncate(BACKLOGS_MAX);
        let backlogs = backlogs.into_iter().map(|(destination, status)| backlog(&name, destination, status));
        let missing =
            missing.into_iter().map(|(range, message)| v1::MissingRange { name: range.to_string(), message });
        Ok(v1::GetOutboxResponse {
            ranges,
            held_ranges,
            backlogs: backlogs.collect(),
            omitted_backlogs,
            missing: missing.collect(),
            resharding: is_resharding,
        })
    }

    /// Returns the empty response of either method.
    pub(crate) async fn set_outbox_held<R: Default>(
        &self,
        name: String,
        is_held: bool,
        deadline: Deadline,
    ) -> Result<R, ApiError> {
        let name = validate::name("name", &name)?;
        self.node.outboxes.set_held(&name, is_held, deadline).await?;
        Ok(R::default())
    }

    pub(crate) async fn drop_pending_messages(
        &self,
        request: v1::DropMessagesRequest,
        deadline: Deadline,
    ) -> Result<v1::DropMessagesResponse, ApiError> {
        let name = validate::name("name", &request.name)?;
        Destination::parse(&request.destination).map_err(|error| {
            validate::invalid(
                "destination",
                format!("it must be GROUP, TENANT/GROUP or endpoint:NAME: {error}"),
            )
        })?;
        if !request.accept_loss {
            return Err(validate::invalid("accept_loss", "must be set, because the messages may never run"));
        }
        self.node.outboxes.drop_messages(&name, &request.destination, deadline).await?;
        Ok(v1::DropMessagesResponse {})
    }
}

fn backlog(sender: &GroupName, destination: String, status: BacklogStatus) -> v1::MessageBacklog {
    let BacklogStatus { messages, bytes, age_ms, obstacle } = status;
    let obstacle = obstacle.map(|obstacle| v1::MessageObstacle {
        kind: obstacle.name(),
        text: obstacle.to_string(),
        remedy: obstacle_remedy(obstacle, sender, &destination),
    });
    v1::MessageBacklog { destination, messages, bytes, age_ms, obstacle }
}
