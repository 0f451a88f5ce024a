//! Sets up two tenants: the owner runs the workload, and the neighbor must not be able to see or change it.

use crate::{DemoError, groups::COUNTER};
use quorate_client::{Client, ClientConfig, CreateTokenRequest, TokenRole, reason};
use quorate_cluster::Cluster;

/// The tenant that owns the demo's groups and plugins.
const OWNER: &str = "demo";
const NEIGHBOUR: &str = "neighbour";

/// The result of the neighbor's attempts to list and increment the owner's counter.
#[derive(Clone, Debug)]
pub(crate) struct Neighbour {
    /// The number of groups that the neighbor can list. It has none of its own.
    pub(crate) groups: usize,
    /// The error reason for the neighbor's increment, or `None` if it succeeded.
    pub(crate) refused: Option<String>,
}

impl Neighbour {
    /// Returns whether the neighbor could neither see nor change the owner's groups.
    pub(crate) fn is_kept_out(&self) -> bool {
        let refusals = [reason::GROUP_NOT_FOUND, reason::PERMISSION_DENIED];
        self.groups == 0 && self.refused.as_deref().is_some_and(|why| refusals.contains(&why))
    }
}

/// The clients of the two tenants, each with its own token.
pub(crate) struct Teams {
    pub(crate) owner: Client,
    neighbour: Client,
}

impl Teams {
    /// Creates both tenants and their tokens through the `admin` client.
    pub(crate) async fn create(
        cluster: &Cluster,
        admin: &Client,
        config: ClientConfig,
    ) -> Result<Self, DemoError> {
        let owner = member(cluster, admin, config, OWNER).await?;
        let neighbour = member(cluster, admin, config, NEIGHBOUR).await?;
        Ok(Self { owner, neighbour })
    }

    /// Uses the neighbor's token to list groups and to try to increment the owner's counter.
    pub(crate) async fn try_neighbour(&self) -> Result<Neighbour, DemoError> {
        let groups = self.neighbour.list_groups(None).await?.len();
        let refused = self.neighbour.submit(COUNTER, "add 1").await.err().map(|error| error.reason);
        Ok(Neighbour { groups, refused })
    }
}

async fn member(
    cluster: &Cluster,
    admin: &Client,
    config: ClientConfig,
    tenant: &str,
) -> Result<Client, DemoError> {
    admin.create_tenant(tenant).await?;
    let request = CreateTokenRequest {
        name: tenant.to_owned(),
        tenant: tenant.to_owned(),
        role: TokenRole::Publish.into(),
        ..CreateTokenRequest::default()
    };
    let token = admin.create_token(request).await?.text;
    let client = cluster.client(config)?;
    client.replace_token(&token)?;
    Ok(client)
}
