//! The methods of `quorate.v1.Access` that manage the grants for messages between tenants.

use crate::{
    ApiError,
    access::matches_tenant,
    api::Api,
    api_request::{impl_api_request, impl_list_request},
    validate,
};
use quorate_catalog::{AccessChange, MessageGrant};
use quorate_proto::v1;
use quorate_runtime::Deadline;

impl_api_request! {
    v1::AllowMessagesRequest => AllowMessages audit_failures pattern(receiver), receiver by authorize_pattern;
    v1::DisallowMessagesRequest => DisallowMessages audit_failures pattern(receiver), receiver by authorize_pattern;
}

impl_list_request! {
    v1::ListMessageGrantsRequest => ListMessageGrants, tenant;
}

impl Api {
    /// Adds or revokes a grant, and returns the empty response of either method.
    pub(crate) async fn change_message_grant<R: Default>(
        &self,
        change: fn(MessageGrant) -> AccessChange,
        sender: String,
        receiver: String,
        deadline: Deadline,
    ) -> Result<R, ApiError> {
        let grant = MessageGrant {
            sender: validate::name("sender", &sender)?,
            receiver: validate::name("receiver", &receiver)?,
        };
        if grant.sender.tenant() == grant.receiver.tenant() {
            let detail = "it must belong to another tenant; a tenant's groups can always send to each other";
            return Err(validate::invalid("sender", detail));
        }
        self.node.tenants.change(change(grant), deadline).await?;
        Ok(R::default())
    }

    pub(crate) async fn message_grants(
        &self,
        request: v1::ListMessageGrantsRequest,
        deadline: Deadline,
    ) -> Result<v1::ListMessageGrantsResponse, ApiError> {
        let state = self.node.tenants.state(deadline).await?;
        let grants = (state.access().message_grants())
            .filter(|grant| matches_tenant(grant.receiver.tenant().as_str(), &request.tenant))
            .map(|grant| v1::MessageGrant {
                sender: grant.sender.to_string(),
                receiver: grant.receiver.to_string(),
            });
        Ok(v1::ListMessageGrantsResponse { grants: grants.collect() })
    }
}
