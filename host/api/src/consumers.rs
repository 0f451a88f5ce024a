//! Implements the `quorate.v1.Consumers` service: named cursors in a group's events.

use super::{
    ApiError, api::Api, api_request::impl_api_request, auth::AuthContext, service::service, validate,
};
use quorate_proto::{
    entry::{ConsumerChange, ConsumerCommand},
    v1,
};
use quorate_replica::tables::ConsumerStatus;
use quorate_runtime::{Deadline, Destination, ShardedConsumer, ShardedConsumers, ShardedCursor, WatchCursor};
use quorate_types::GroupName;
use tonic::{Request, Response, Status};

impl_api_request! {
    v1::CreateConsumerRequest => CreateConsumer audit group(group), group by authorize_group;
    v1::DeleteConsumerRequest => DeleteConsumer audit group(group), group by authorize_group;
    // These are too frequent for the audit log. The handlers authorize the group with
    // `AuthContext::authorize_group`.
    v1::ListConsumersRequest => ListConsumers;
    v1::AcknowledgeRequest => Acknowledge;
}

impl Api {
    /// Applies `change` to a consumer of a group or sharded group, and returns whether the consumer changed.
    async fn change_consumer(
        &self,
        auth: &AuthContext,
        group: &str,
        name: &str,
        change: ConsumerChange,
        deadline: Deadline,
    ) -> Result<bool, ApiError> {
        let command = ConsumerCommand { name: validate::parse("name", name)?, change };
        if validate::name::<GroupName>("group", group)?.range_id().is_some() {
            return Err(validate::invalid(
                "group",
                "a consumer belongs to all ranges, so name the sharded group",
            ));
        }
        Ok(match auth.destination(group, deadline).await? {
            Destination::Group(group) => self.node.requests.change_consumer(group, command, deadline).await?,
            sharded => {
                self.node
                    .watches
                    .change_sharded_consumer(sharded.id(), &command.name, change, deadline)
                    .await?
            }
        })
    }

    async fn acknowledge_cursor(
        &self,
        auth: &AuthContext,
        request: v1::AcknowledgeRequest,
        deadline: Deadline,
    ) -> Result<(), ApiError> {
        let name = validate::parse("name", &request.name)?;
        let single = validate::parse("cursor", &request.cursor);
        let of_ranges = request.cursor.parse::<ShardedCursor>();
        if single.is_err() && of_ranges.is_ok() {
            // A node that has just started may not know yet that the group was sharded.
            self.node
                .routing
                .expect_sharded(&auth.authorize_group("group", &request.group)?, deadline)
                .await?;
        }
        match auth.destination(&request.group, deadline).await? {
            Destination::Group(group) => {
                let command = ConsumerCommand { name, change: ConsumerChange::Acknowledge(single?) };
                self.node.requests.change_consumer(group, command, deadline).await?;
            }
            Destination::Sharded(sharded) => {
                let group = &sharded.record;
                let cursor = match of_ranges {
                    Ok(cursor) => cursor,
                    Err(_) => ShardedCursor::from_unsharded(group.id, WatchCursor::Retained(single?)),
                };
                self.node
                    .watches
                    .acknowledge_sharded(group.id, &group.name, &name, &cursor, deadline)
                    .await?;
            }
        }
        Ok(())
    }
}

service!(
    impl v1::consumers_server::Consumers for Api {
        async fn create(
            &self,
            request: Request<v1::CreateConsumerRequest>,
        ) -> Result<Response<v1::CreateConsumerResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let change = ConsumerChange::Create { from_oldest: request.from_oldest };
                let created =
                    self.change_consumer(&auth, &request.group, &request.name, change, deadline).await?;
                Ok(v1::CreateConsumerResponse { created })
            })
            .await
        }

        async fn list(
            &self,
            request: Request<v1::ListConsumersRequest>,
        ) -> Result<Response<v1::ListConsumersResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let group = match auth.destination(&request.group, deadline).await? {
                    Destination::Group(group) => group,
                    sharded => {
                        return Ok(totals(self.node.watches.sharded_consumers(sharded.id(), deadline).await?));
                    }
                };
                let stream = self.node.requests.retained_events(group, deadline).await?;
                Ok(stream.map_or_else(Default::default, |stream| v1::ListConsumersResponse {
                    consumers: stream.consumers().map(consumer).collect(),
                    newest_cursor: stream.newest().to_string(),
                }))
            })
            .await
        }

        async fn acknowledge(
            &self,
            request: Request<v1::AcknowledgeRequest>,
        ) -> Result<Response<v1::AcknowledgeResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                self.acknowledge_cursor(&auth, request, deadline).await?;
                Ok(v1::AcknowledgeResponse {})
            })
            .await
        }

        async fn delete(
            &self,
            request: Request<v1::DeleteConsumerRequest>,
        ) -> Result<Response<v1::DeleteConsumerResponse>, Status> {
            self.handle_with_auth(request, |request, deadline, auth| async move {
                let change = ConsumerChange::Delete;
                let deleted =
                    self.change_consumer(&auth, &request.group, &request.name, change, deadline).await?;
                Ok(v1::DeleteConsumerResponse { deleted })
            })
            .await
        }
    }
);

fn consumer(status: ConsumerStatus) -> v1::Consumer {
    let ConsumerStatus { name, cursor, pending_events, pending_bytes, oldest_pending_ms } = status;
    let (name, cursor) = (name.to_string(), cursor.to_string());
    v1::Consumer { name, cursor, pending_events, pending_bytes, oldest_pending_ms }
}

fn totals(ShardedConsumers { consumers, newest }: ShardedConsumers) -> v1::ListConsumersResponse {
    let consumers = consumers.into_iter().map(|(name, total)| {
        let ShardedConsumer { cursor, pending_events, pending_bytes, oldest_pending_ms } = total;
        v1::Consumer { name, cursor: cursor.to_string(), pending_events, pending_bytes, oldest_pending_ms }
    });
    let newest_cursor = newest.map_or_default(|cursor| cursor.to_string());
    v1::ListConsumersResponse { consumers: consumers.collect(), newest_cursor }
}
