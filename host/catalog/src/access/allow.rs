//! The one place where rights are decided.

use super::{Act, Grant, Needs};
use crate::CatalogState;
use quorate_types::{GroupName, PluginReference, Security, SecurityStep, TenantName, TokenId};
use std::net::SocketAddr;

/// Who asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// Somebody who shows no token.
    Anyone,
    /// The holder of a token, whose secret was seen.
    Token(TokenId),
    /// The user that the node runs as, on the node's own machine.
    Local,
}

/// Who asks, and from where.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    pub who: Who,
    /// The address of the other end of the connection, which may be a load balancer's.
    pub from: Option<SocketAddr>,
}

/// What a node knows beside the catalog when it decides.
#[derive(Clone, Copy, Debug, Default)]
pub struct At {
    /// The time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// What the node has on disk of the cluster's security. The catalog that it has read may be older.
    pub kept: Security,
}

/// Whose something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Of<'a> {
    /// Nobody's in particular: whoever asks is shown what is its own.
    Anybody,
    /// A tenant's.
    Tenant(&'a str),
    /// A group's.
    Group(&'a GroupName),
    /// The cluster's.
    Cluster,
}

/// Something that an act can be about.
pub trait Named {
    /// Whose it is.
    fn of(&self) -> Of<'_>;
}

/// What lists are about.
#[derive(Clone, Copy, Debug)]
pub struct Anything;

impl Named for Anything {
    fn of(&self) -> Of<'_> {
        Of::Anybody
    }
}

impl Named for GroupName {
    fn of(&self) -> Of<'_> {
        Of::Group(self)
    }
}

impl Named for PluginReference {
    fn of(&self) -> Of<'_> {
        Of::Tenant(self.name.tenant())
    }
}

/// None: of the cluster.
impl Named for Option<TenantName> {
    fn of(&self) -> Of<'_> {
        self.as_ref().map_or(Of::Cluster, |tenant| Of::Tenant(tenant.as_str()))
    }
}

/// Something that a caller may do an act to. Only [`CatalogState::allow`] makes one, so that nothing that
/// takes it can be reached without having asked.
#[derive(Clone, Debug)]
pub struct Allowed<T>(T);

impl<T> Allowed<T> {
    /// What it is.
    pub fn get(&self) -> &T {
        &self.0
    }
}

/// Why a caller may not.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The cluster asks for tokens, and none was shown.
    #[error("this cluster requires a token")]
    TokenMissing,
    /// The token that was shown is of no use.
    #[error("the token is not valid: {why}")]
    TokenInvalid {
        /// What is wrong with it.
        why: &'static str,
    },
    /// The token's role is too weak, or another one.
    #[error("the token has the role {grant}, but this action requires {needs}")]
    Role { grant: Grant, needs: Needs },
    /// The name is not one of the token's tenant, whether there is such a thing or not.
    #[error("the token belongs to tenant {own}, and cannot access resources outside it")]
    OtherTenant { own: TenantName },
    /// The plugin is one of another tenant that does not share its own, whether there is such a plugin or not.
    #[error("plugin {plugin} does not belong to the token's tenant and is not shared")]
    OtherPlugin { plugin: PluginReference },
    /// It takes no commands and no queries.
    #[error("group {name} or its tenant is paused")]
    Paused { name: GroupName },
}

const REVOKED: Denied = Denied::TokenInvalid { why: "it was revoked" };

impl CatalogState {
    /// Whether a caller may do this to something now.
    pub fn allow<T: Named>(&self, caller: &Caller, act: Act, on: T, at: &At) -> Result<Allowed<T>, Denied> {
        self.allow_or_return(caller, act, on, at).map_err(|(denied, _)| denied)
    }

    /// The same; what a caller may not do it to comes back with the reason.
    pub fn allow_or_return<T: Named>(
        &self,
        caller: &Caller,
        act: Act,
        on: T,
        at: &At,
    ) -> Result<Allowed<T>, (Denied, T)> {
        match self.check(caller, act, on.of(), at) {
            Ok(()) => Ok(Allowed(on)),
            Err(denied) => Err((denied, on)),
        }
    }

    /// What the cluster does with clients that show no token, as far as this node knows.
    #[must_use]
    pub fn security(&self, at: &At) -> Security {
        self.access().security().max(at.kept)
    }

    /// The token of a caller, while it is of use; none: of one who has none and may do everything.
    pub fn grant(&self, caller: &Caller, at: &At) -> Result<Option<&Grant>, Denied> {
        match caller.who {
            Who::Local => Ok(None),
            Who::Anyone if self.security(at).step == SecurityStep::Required => Err(Denied::TokenMissing),
            Who::Anyone => Ok(None),
            Who::Token(id) => {
                let token = self.access().token(id).ok_or(REVOKED)?;
                if token.expires_ms.is_some_and(|expires_ms| expires_ms <= at.time_ms) {
                    return Err(Denied::TokenInvalid { why: "it has expired" });
                }
                Ok(Some(&token.grant))
            }
        }
    }

    /// The caller as plugins see it; `None` without a token. A revoked token is an error, and never anonymous.
    pub fn identity(&self, caller: &Caller) -> Result<Option<quorate_types::Caller>, Denied> {
        let Who::Token(id) = caller.who else { return Ok(None) };
        let token = self.access().token(id).ok_or(REVOKED)?;
        let tenant = token.grant.tenant().map(TenantName::as_str);
        Ok(Some(quorate_types::Caller::new(tenant, &token.name, token.grant.role_name())))
    }

    /// Whether a caller may have a group run this plugin: one of its own tenant, or of one that shares them.
    pub fn allow_plugin(&self, caller: &Caller, plugin: &PluginReference, at: &At) -> Result<(), Denied> {
        match self.grant(caller, at)?.and_then(Grant::tenant) {
            Some(own) if !self.shows_plugin(own, plugin) => {
                Err(Denied::OtherPlugin { plugin: plugin.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Whether groups of a tenant may run this plugin.
    #[must_use]
    pub fn shows_plugin(&self, tenant: &TenantName, plugin: &PluginReference) -> bool {
        let owner = plugin.name.tenant();
        owner == tenant.as_str() || self.access().tenant(owner).is_some_and(|owner| owner.shares_plugins)
    }

    pub(super) fn check(&self, caller: &Caller, act: Act, of: Of<'_>, at: &At) -> Result<(), Denied> {
        if act.needs() == Needs::Nothing {
            return Ok(());
        }
        if let Some(grant) = self.grant(caller, at)? {
            check_grant(grant, act, of)?;
        }
        match of {
            Of::Group(name) if act.waits_for_pause() && self.is_paused(name) => {
                Err(Denied::Paused { name: name.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Whether this group, or its whole tenant, is paused. A detached group always is.
    #[must_use]
    pub fn is_paused(&self, name: &GroupName) -> bool {
        let access = self.access();
        // The ranges of a sharded group are paused together.
        let first_range = || self.sharded_named(name).map(|sharded| sharded.ranges[0].group);
        let id = || self.group_named(name).map(|group| group.id).or_else(first_range);
        // Few are: the group is looked up only then.
        let is_alone =
            || !access.paused_groups.is_empty() && id().is_some_and(|id| access.paused_groups.contains(&id));
        access.tenant(name.tenant()).is_some_and(|tenant| tenant.paused)
            || is_alone()
            || name.detached_id().is_some()
    }
}

fn check_grant(grant: &Grant, act: Act, of: Of<'_>) -> Result<(), Denied> {
    let needs = act.needs();
    let has_role = match (grant, needs) {
        (Grant::Admin, _) | (_, Needs::Nothing | Needs::Token) => return Ok(()),
        (Grant::Operator, Needs::Operator | Needs::RoleOrOperator(_)) => true,
        (Grant::Tenant { role: has, .. }, Needs::Role(role) | Needs::RoleOrOperator(role)) => *has >= role,
        (Grant::Backup { .. }, _) => act.is_for_backups(),
        _ => false,
    };
    if !has_role {
        return Err(Denied::Role { grant: grant.clone(), needs });
    }
    let Some(own) = grant.tenant() else { return Ok(()) };
    let is_own = match of {
        Of::Anybody => true,
        Of::Tenant(tenant) => tenant == own.as_str(),
        Of::Group(name) => name.tenant() == own.as_str(),
        Of::Cluster => return Err(Denied::Role { grant: grant.clone(), needs: Needs::ClusterAdmin }),
    };
    if is_own { Ok(()) } else { Err(Denied::OtherTenant { own: own.clone() }) }
}
