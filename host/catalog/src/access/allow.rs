//! Decides whether a caller may perform an action. All authorization goes through this module.

use super::{Action, Grant, Operator, Requirement, User};
use crate::CatalogState;
use quorate_types::{
    GroupName, JwtRefusal, PluginReference, SecurityState, SecurityStep, TenantName, TokenId,
};
use std::{net::SocketAddr, sync::Arc};

/// The authenticated identity behind a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Principal {
    /// A client that presented no token.
    Anonymous,
    /// A client that presented this token's secret.
    Token(TokenId),
    /// A local client that runs as the same operating system user as the node.
    Local,
    /// A client with a JWT of one of the cluster's issuers.
    Operator(Arc<Operator>),
    /// A client with a JWT of a tenant's issuer.
    User(Arc<User>),
    /// A client whose JWT names the issuers of too many tenants to try them all. It can access nothing until it
    /// addresses a group, and that tenant's issuer verifies it as a [`Principal::User`].
    UnverifiedUser,
}

/// Identifies the holder of a role across requests, even if an operator's JWT is renewed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RoleHolder {
    Token(TokenId),
    Operator { issuer_id: u64, name: String },
}

impl Principal {
    /// Whether the client is an end user, or claims to be one.
    #[must_use]
    pub fn is_user(&self) -> bool {
        matches!(self, Self::User(_) | Self::UnverifiedUser)
    }

    /// Returns `None` for a client that has no role.
    #[must_use]
    pub fn role_holder(&self) -> Option<RoleHolder> {
        match self {
            Self::Token(id) => Some(RoleHolder::Token(*id)),
            Self::Operator(operator) => Some(RoleHolder::Operator {
                issuer_id: operator.issuer_id,
                name: operator.identity.name().to_owned(),
            }),
            Self::Anonymous | Self::Local | Self::User(_) | Self::UnverifiedUser => None,
        }
    }
}

/// The identity and network address of a request's sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub principal: Principal,
    /// The remote address of the connection, which may be that of a load balancer.
    pub address: Option<SocketAddr>,
}

/// The inputs to an authorization decision that do not come from the catalog.
#[derive(Clone, Copy, Debug, Default)]
pub struct AuthContext {
    /// The current time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The cluster's security setting as persisted on this node. It may be newer than the node's copy of the
    /// catalog.
    pub persisted_security: SecurityState,
}

/// The owner of the resource that an action accesses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceScope<'a> {
    /// No specific owner, as in a listing. The handler returns only what the caller may see.
    Any,
    /// The resource belongs to this tenant.
    Tenant(&'a str),
    /// The resource is this group, or belongs to it.
    Group(&'a GroupName),
    /// The resource belongs to the cluster as a whole.
    Cluster,
}

/// A resource that an action can be authorized for.
pub trait Scoped {
    /// Returns the resource's owner.
    fn resource_scope(&self) -> ResourceScope<'_>;
}

/// The placeholder resource for actions that name none, such as listings.
#[derive(Clone, Copy, Debug)]
pub struct AnyResource;

impl Scoped for AnyResource {
    fn resource_scope(&self) -> ResourceScope<'_> {
        ResourceScope::Any
    }
}

impl Scoped for GroupName {
    fn resource_scope(&self) -> ResourceScope<'_> {
        ResourceScope::Group(self)
    }
}

impl Scoped for PluginReference {
    fn resource_scope(&self) -> ResourceScope<'_> {
        ResourceScope::Tenant(self.name.tenant())
    }
}

/// `None` stands for the whole cluster.
impl Scoped for Option<TenantName> {
    fn resource_scope(&self) -> ResourceScope<'_> {
        self.as_ref().map_or(ResourceScope::Cluster, |tenant| ResourceScope::Tenant(tenant.as_str()))
    }
}

/// A resource for which the caller has been authorized. Only [`CatalogState::allow`] creates this type, so a
/// function that takes it cannot be called without an authorization check.
#[derive(Clone, Debug)]
pub struct Allowed<T>(T);

impl<T> Allowed<T> {
    /// Returns the authorized resource.
    pub fn get(&self) -> &T {
        &self.0
    }
}

/// The reason why a request was denied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The cluster requires a token, and the request has none.
    #[error("this cluster requires a token")]
    TokenMissing,
    /// The token is unknown, revoked or expired.
    #[error("the token is not valid: {cause}")]
    TokenInvalid { cause: &'static str },
    /// The token's role does not permit the action.
    #[error("the token has the role {grant}, but this action requires {requirement}{}", or_service_role(*.action, *.requirement))]
    InsufficientRole { grant: Grant, requirement: Requirement, action: Action },
    /// The resource is outside the token's tenant. This does not reveal whether the resource exists.
    #[error("the token belongs to tenant {own}, and cannot access resources outside it")]
    OtherTenant { own: TenantName },
    /// The plugin belongs to another tenant, which does not share its plugins. This does not reveal whether
    /// the plugin exists.
    #[error("plugin {plugin} does not belong to the token's tenant and is not shared")]
    PluginNotShared { plugin: PluginReference },
    /// The group or its tenant is paused, and accepts no commands or queries.
    #[error("group {name} or its tenant is paused")]
    Paused { name: GroupName },
    /// An end user called a plugin that does not import `user`.
    #[error("the group's plugin is closed to end users and namespace tokens")]
    PluginClosedToUsers,
    /// The JWT failed a check, or is no longer valid.
    #[error("the JWT is not valid: {0}")]
    JwtInvalid(#[from] JwtRefusal),
    /// An end user requested something that needs a role.
    #[error("end users can only send single commands without a session, queries and live queries")]
    ActionClosedToUsers,
    /// An end user addressed a group of a tenant that has not registered their issuer.
    #[error("the JWT's issuer is not registered in the group's tenant")]
    UserOfOtherTenant,
    /// An end user addressed a group that their issuer does not list. This does not reveal whether it exists.
    #[error("the group is not among the groups of the JWT's issuer")]
    GroupClosedToUsers,
    /// A namespace token requested a session or a batch.
    #[error("a token that is limited to namespaces cannot use sessions or batches")]
    SessionsClosedToNamespaceTokens,
    /// A namespace token addressed some other group. This does not reveal whether it exists.
    #[error(
        "a token that is limited to namespaces can access only existing groups that enforce them, such as those of the Nacos gateway"
    )]
    GroupClosedToNamespaceTokens,
}

impl Denied {
    /// The stable name of the check that a JWT or its user failed, for an error's metadata.
    #[must_use]
    pub fn jwt_check(&self) -> Option<&'static str> {
        Some(match self {
            Self::JwtInvalid(refusal) => refusal.name(),
            Self::ActionClosedToUsers | Self::SessionsClosedToNamespaceTokens => "user",
            Self::UserOfOtherTenant => "tenant",
            Self::GroupClosedToUsers => "group",
            Self::PluginClosedToUsers => "plugin",
            _ => return None,
        })
    }
}

/// Names the narrower role that a service should use for the action, if there is one.
fn or_service_role(action: Action, requirement: Requirement) -> &'static str {
    match requirement {
        Requirement::ClusterAdmin if action.allows_backup_role() => ", or the backup role without a tenant",
        _ if action.allows_backup_role() => ", or the backup role",
        _ if action.allows_gateway_role() => ", or the gateway role",
        _ => "",
    }
}

const REVOKED: Denied = Denied::TokenInvalid { cause: "it was revoked" };

impl CatalogState {
    /// Checks that the caller may perform an action on a resource.
    pub fn allow<T: Scoped>(
        &self,
        caller: &Caller,
        action: Action,
        resource: T,
        context: &AuthContext,
    ) -> Result<Allowed<T>, Denied> {
        self.allow_or_return(caller, action, resource, context).map_err(|(denied, _)| denied)
    }

    /// Like `allow`, but a denial also gives the resource back.
    pub fn allow_or_return<T: Scoped>(
        &self,
        caller: &Caller,
        action: Action,
        resource: T,
        context: &AuthContext,
    ) -> Result<Allowed<T>, (Denied, T)> {
        match self.check_action(caller, action, resource.resource_scope(), context) {
            Ok(()) => Ok(Allowed(resource)),
            Err(denied) => Err((denied, resource)),
        }
    }

    /// Returns the policy for clients without a token: the newer of the catalog's and the one persisted on
    /// this node.
    #[must_use]
    pub fn security(&self, context: &AuthContext) -> SecurityState {
        self.access().security().max(context.persisted_security)
    }

    /// Returns the grant of the caller's token, or an error if the token is missing, revoked or expired.
    /// `None` means that the caller needs no token, and is unrestricted. End users have no grant, and get an error.
    pub fn grant<'a>(
        &'a self,
        caller: &'a Caller,
        context: &AuthContext,
    ) -> Result<Option<&'a Grant>, Denied> {
        match &caller.principal {
            Principal::User(_) | Principal::UnverifiedUser => Err(Denied::ActionClosedToUsers),
            Principal::Operator(operator) => {
                self.access().check_operator(operator, context.time_ms).map(|()| Some(&operator.grant))
            }
            Principal::Local => Ok(None),
            Principal::Anonymous if self.security(context).step == SecurityStep::Required => {
                Err(Denied::TokenMissing)
            }
            Principal::Anonymous => Ok(None),
            Principal::Token(id) => {
                let token = self.access().token(*id).ok_or(REVOKED)?;
                if token.expires_ms.is_some_and(|expires_ms| expires_ms <= context.time_ms) {
                    return Err(Denied::TokenInvalid { cause: "it has expired" });
                }
                Ok(Some(&token.grant))
            }
        }
    }

    /// The caller as plugins see it; `None` without a token. A revoked token is an error, and never anonymous.
    pub fn identity(&self, caller: &Caller) -> Result<Option<quorate_types::Caller>, Denied> {
        match &caller.principal {
            Principal::Anonymous | Principal::Local => Ok(None),
            Principal::Token(id) => {
                let token = self.access().token(*id).ok_or(REVOKED)?;
                Ok(Some(token.grant.identity(&token.name)))
            }
            Principal::Operator(operator) => Ok(Some(operator.identity.clone())),
            Principal::User(user) => Ok(Some(user.identity.clone())),
            Principal::UnverifiedUser => Err(JwtRefusal::Issuer.into()),
        }
    }

    /// Checks that the caller's token or issuer still exists, whether or not its credential has expired.
    pub fn check_not_revoked(&self, caller: &Caller) -> Result<(), Denied> {
        match &caller.principal {
            Principal::Anonymous => Ok(()),
            Principal::User(user) => self.access().check_user(user, Action::Query, ResourceScope::Any, 0),
            _ => self.grant(caller, &AuthContext::default()).map(drop),
        }
    }

    /// Checks that the caller may run this plugin in a group: it must belong to the caller's tenant, or to a
    /// tenant that shares its plugins.
    pub fn allow_plugin(
        &self,
        caller: &Caller,
        plugin: &PluginReference,
        context: &AuthContext,
    ) -> Result<(), Denied> {
        match self.grant(caller, context)?.and_then(Grant::tenant) {
            Some(own_tenant) if !self.is_plugin_visible(own_tenant, plugin) => {
                Err(Denied::PluginNotShared { plugin: plugin.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Whether the tenant's groups may run this plugin.
    #[must_use]
    pub fn is_plugin_visible(&self, tenant: &TenantName, plugin: &PluginReference) -> bool {
        let owner = plugin.name.tenant();
        owner == tenant.as_str() || self.access().tenant(owner).is_some_and(|owner| owner.shares_plugins)
    }

    pub(super) fn check_action(
        &self,
        caller: &Caller,
        action: Action,
        scope: ResourceScope<'_>,
        context: &AuthContext,
    ) -> Result<(), Denied> {
        if action.requirement() == Requirement::Nothing {
            return Ok(());
        }
        match &caller.principal {
            Principal::User(user) => self.access().check_user(user, action, scope, context.time_ms)?,
            Principal::UnverifiedUser if action.allows_users() && scope == ResourceScope::Any => {}
            _ => {
                if let Some(grant) = self.grant(caller, context)? {
                    check_grant(grant, action, scope)?;
                    if grant.namespaces().is_some() {
                        self.check_namespaces_scope(scope)?;
                    }
                }
            }
        }
        match scope {
            ResourceScope::Group(name) if action.is_blocked_by_pause() && self.is_paused(name) => {
                Err(Denied::Paused { name: name.clone() })
            }
            _ => Ok(()),
        }
    }

    /// Whether this group, or its whole tenant, is paused. A detached group (one that is deleted but still
    /// kept, or is still being imported) always counts as paused.
    #[must_use]
    pub fn is_paused(&self, name: &GroupName) -> bool {
        let access = self.access();
        // The ranges of a sharded group are paused together.
        let first_range = || self.sharded_named(name).map(|sharded| sharded.ranges[0].group);
        let id = || self.group_named(name).map(|group| group.id).or_else(first_range);
        // Few groups are paused individually, so skip the lookup if none is.
        let is_group_paused =
            || !access.paused_groups.is_empty() && id().is_some_and(|id| access.paused_groups.contains(&id));
        access.tenant(name.tenant()).is_some_and(|tenant| tenant.paused)
            || is_group_paused()
            || name.detached_id().is_some()
    }
}

fn check_grant(grant: &Grant, action: Action, scope: ResourceScope<'_>) -> Result<(), Denied> {
    let requirement = action.requirement();
    let has_role = match (grant, requirement) {
        (Grant::Admin, _) | (_, Requirement::Nothing | Requirement::Token) => return Ok(()),
        (Grant::Operator, Requirement::Operator | Requirement::RoleOrOperator(_)) => true,
        (
            Grant::Tenant { role: granted, .. },
            Requirement::Role(role) | Requirement::RoleOrOperator(role),
        ) => *granted >= role,
        (Grant::Namespaces { namespaces, .. }, _) => namespaces.permit(action)?,
        (Grant::Backup { .. }, _) => action.allows_backup_role(),
        (Grant::Gateway { .. }, _) => action.allows_gateway_role(),
        _ => false,
    };
    if !has_role {
        return Err(Denied::InsufficientRole { grant: grant.clone(), requirement, action });
    }
    let Some(own_tenant) = grant.tenant() else { return Ok(()) };
    let is_own = match scope {
        ResourceScope::Any => true,
        ResourceScope::Tenant(tenant) => tenant == own_tenant.as_str(),
        ResourceScope::Group(name) => name.tenant() == own_tenant.as_str(),
        ResourceScope::Cluster => {
            return Err(Denied::InsufficientRole {
                grant: grant.clone(),
                requirement: Requirement::ClusterAdmin,
                action,
            });
        }
    };
    if is_own { Ok(()) } else { Err(Denied::OtherTenant { own: own_tenant.clone() }) }
}
