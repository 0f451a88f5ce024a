//! Sends a shell command's requests to the groups that hold a namespace.

use super::ShellError;
use crate::partitioning::{DataKind, Partition, Partitioned, Partitioning};
use crate::refusal::add_upgrade_remedy;
use bytes::Bytes;
use nacos_rules::{config, naming};
use quorate_client::{Client, Consistency, Outcome};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A tenant's `naming` and `config` groups.
pub(super) struct Groups {
    client: Client,
    tenant: String,
    partitions: Partitioned<Partition>,
}

impl Groups {
    /// Finds the existing groups, and creates none.
    pub(super) async fn find(client: Client, tenant: String) -> Result<Self, ShellError> {
        let Some(partitioning) = Partitioning::from_groups(&client.list_groups(Some(&tenant)).await?) else {
            return Err(ShellError::NoGroups(tenant));
        };
        Ok(Self { client, tenant, partitions: Partitioned::new(partitioning, |partition| partition) })
    }

    /// Closes the sessions, so that a script's many runs do not fill a group's session table.
    pub(super) async fn close(self) {
        self.client.close().await;
    }

    fn name(&self, kind: DataKind, namespace: &str) -> String {
        self.partitions.for_namespace(namespace).group_name(&self.tenant, kind)
    }

    pub(super) async fn query<T: DeserializeOwned>(
        &self,
        kind: DataKind,
        namespace: &str,
        query: &impl Serialize,
    ) -> Result<T, ShellError> {
        Ok(self.query_with_content(kind, namespace, query).await?.0)
    }

    /// Returns the reply's JSON line, and the content that follows it.
    pub(super) async fn query_with_content<T: DeserializeOwned>(
        &self,
        kind: DataKind,
        namespace: &str,
        query: &impl Serialize,
    ) -> Result<(T, String), ShellError> {
        let (group, request) = (self.name(kind, namespace), serde_json::to_vec(query)?);
        let reply = into_reply(self.client.query(&group, request, Consistency::Linearizable).await?.outcome)?;
        let reply = String::from_utf8_lossy(&reply);
        let (line, content) = reply.split_once('\n').unwrap_or((&reply, ""));
        Ok((serde_json::from_str(line)?, content.to_owned()))
    }

    pub(super) async fn change_config(
        &self,
        namespace: &str,
        command: &config::Command,
        content: &str,
    ) -> Result<config::Answer, ShellError> {
        let command = format!("{}\n{content}", serde_json::to_string(command)?);
        match self.submit(DataKind::Config, namespace, command).await? {
            config::Answer::Refused(refused) => Err(ShellError::Refused(refused.why)),
            answer => Ok(answer),
        }
    }

    pub(super) async fn change_naming(
        &self,
        namespace: &str,
        operation: &naming::Operation,
    ) -> Result<(), ShellError> {
        match self.submit(DataKind::Naming, namespace, serde_json::to_string(operation)?).await? {
            naming::Answer::Refused(refused) => Err(ShellError::Refused(refused.why)),
            _ => Ok(()),
        }
    }

    async fn submit<T: DeserializeOwned>(
        &self,
        kind: DataKind,
        namespace: &str,
        command: String,
    ) -> Result<T, ShellError> {
        let submitted = self.client.group(&self.name(kind, namespace)).submit(command).await?;
        Ok(serde_json::from_slice(&into_reply(submitted.outcome)?)?)
    }
}

fn into_reply(outcome: Outcome) -> Result<Bytes, ShellError> {
    Err(ShellError::Refused(match outcome {
        Outcome::Reply(reply) => return Ok(reply),
        Outcome::Rejection(reason) => {
            let structured: Value = serde_json::from_slice(&reason).unwrap_or_default();
            let text = String::from_utf8_lossy(&reason);
            add_upgrade_remedy(format!(
                "the plugin rejected the request: {}",
                structured["message"].as_str().unwrap_or(&text)
            ))
        }
        Outcome::Trapped { message, .. } => format!("the plugin trapped: {message}"),
    }))
}
