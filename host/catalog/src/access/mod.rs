//! Access control: tenants, tokens, roles, quotas and the authorization check.
//!
//! Permissions are checked before a change or command is proposed, never when it is applied. Nodes learn of
//! permission changes at different times, so checking during apply would make replicas diverge.

mod act;
mod allow;
mod audit_view;
mod change;
mod passed_on;
mod record;

pub use act::{Act, ManagementKind, Needs};
pub use allow::{Allowed, Anything, At, Caller, Denied, Named, Of, Who};
pub use audit_view::AuditView;
pub(crate) use audit_view::tenant_created;
pub use change::{AccessChange, NewToken, Requester};
pub use record::{Access, Grant, Quotas, Tenant, TenantRole, Token};
