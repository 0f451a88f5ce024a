//! Two teams that share the cluster: one does all the work, and the other is to see nothing of it.

use crate::{DemoError, groups::COUNTER};
use quorate_client::{Client, ClientConfig, CreateTokenRequest, TokenRole, reason};
use quorate_cluster::Cluster;

/// Whose groups and plugins those of the demo are.
const OWNER: &str = "demo";
const NEIGHBOUR: &str = "neighbour";

/// What the other team found when it looked for the counter.
#[derive(Clone, Debug)]
pub(crate) struct Neighbour {
    /// How many groups it sees, of which none is its own.
    pub(crate) groups: usize,
    /// Why it was not let count; none: it was.
    pub(crate) refused: Option<String>,
}

impl Neighbour {
    /// Whether it neither saw nor changed anything.
    pub(crate) fn is_kept_out(&self) -> bool {
        let refusals = [reason::GROUP_NOT_FOUND, reason::PERMISSION_DENIED];
        self.groups == 0 && self.refused.as_deref().is_some_and(|why| refusals.contains(&why))
    }
}

/// The clients of both teams, each with a token of its own.
pub(crate) struct Teams {
    pub(crate) owner: Client,
    neighbour: Client,
}

impl Teams {
    /// Has somebody who may do everything make tenants and tokens.
    pub(crate) async fn create(
        cluster: &Cluster,
        admin: &Client,
        config: ClientConfig,
    ) -> Result<Self, DemoError> {
        let owner = member(cluster, admin, config, OWNER).await?;
        let neighbour = member(cluster, admin, config, NEIGHBOUR).await?;
        Ok(Self { owner, neighbour })
    }

    /// Has the other team look for groups, and count in that of this one.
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
