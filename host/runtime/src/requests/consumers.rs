//! Changes and lists the consumers of a group's retained events.

use super::{Requests, refuse_catalog};
use crate::{Deadline, RequestError};
use quorate_consensus::Command;
use quorate_proto::entry::ConsumerCommand;
use quorate_replica::{
    ports::Outcome,
    tables::{EventStream, RetentionAnswer},
};
use quorate_types::GroupId;
use std::sync::Arc;

impl Requests {
    /// Creates, advances or deletes a consumer. Returns false if it already was in the requested state.
    ///
    /// # Errors
    /// Those of [`submit`](Self::submit). Every change is safe to retry.
    pub async fn change_consumer(
        self: &Arc<Self>,
        group: GroupId,
        command: ConsumerCommand,
        deadline: Deadline,
    ) -> Result<bool, RequestError> {
        match self.submit(group, Command::Consumer(command), deadline).await?.outcome {
            Outcome::Retention(RetentionAnswer::Changed) => Ok(true),
            Outcome::Retention(RetentionAnswer::Unchanged) => Ok(false),
            other => Err(RequestError::Internal {
                detail: format!("unexpected outcome of a consumer request: {other:?}"),
            }),
        }
    }

    /// Reads the retained events and their consumers linearizably. Returns `None` if the group does not
    /// retain events.
    ///
    /// # Errors
    /// If this node holds no working replica, or no quorum confirms the read.
    pub async fn retained_events(
        &self,
        group: GroupId,
        deadline: Deadline,
    ) -> Result<Option<EventStream>, RequestError> {
        refuse_catalog(group)?;
        self.barrier(group, deadline).await?;
        Ok(self.router.replica(group)?.shared.applied_point().tables.events.clone())
    }
}
