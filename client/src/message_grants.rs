//! The client's methods for the grants that allow messages between tenants.

use crate::{Client, ClientError, MessageGrant, attempt::Attempt, retry::RetryPolicy};
use quorate_proto::v1::{AllowMessagesRequest, DisallowMessagesRequest, ListMessageGrantsRequest};

impl Client {
    /// Lets `sender` send messages to `receiver` in another tenant. Each is `tenant/name` or `tenant/*`. Has no
    /// effect if the grant exists.
    ///
    /// # Errors
    /// Fails if the receiving tenant does not exist or has too many grants, the caller is not its admin, the cluster
    /// is not finalized, or the catalog cannot be updated before the deadline.
    pub async fn allow_messages(&self, sender: &str, receiver: &str) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request =
                attempt.request(AllowMessagesRequest { sender: sender.into(), receiver: receiver.into() });
            async move { attempt.access().allow_messages(request).await }
        };
        self.call(self.any_node_call(RetryPolicy::Idempotent), run).await.map(drop)
    }

    /// Revokes the grant with exactly this sender and receiver. Has no effect if there is none.
    ///
    /// # Errors
    /// Fails if the caller is not an admin of the receiving tenant, the cluster is not finalized, or the catalog
    /// cannot be updated before the deadline.
    pub async fn disallow_messages(&self, sender: &str, receiver: &str) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request =
                attempt.request(DisallowMessagesRequest { sender: sender.into(), receiver: receiver.into() });
            async move { attempt.access().disallow_messages(request).await }
        };
        self.call(self.any_node_call(RetryPolicy::Idempotent), run).await.map(drop)
    }

    /// Lists all message grants, or only those that `tenant` has given, sorted by receiver and then by sender. A
    /// tenant's token can list only those of its own tenant.
    ///
    /// # Errors
    /// Fails if the caller is not an admin, or no node can respond before the deadline.
    pub async fn list_message_grants(&self, tenant: Option<&str>) -> Result<Vec<MessageGrant>, ClientError> {
        let run = |attempt: Attempt| {
            let tenant = tenant.unwrap_or_default().to_owned();
            let request = attempt.request(ListMessageGrantsRequest { tenant });
            async move { attempt.access().list_message_grants(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner().grants)
    }
}
