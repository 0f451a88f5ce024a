//! Who may do what, and how much: tenants, tokens, roles, and one function that decides.
//!
//! Rights are decided before a change or a command is proposed, never while it is applied: replicas that
//! know different rights for a while would come to different states.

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
