//! Maps each request message to the action that it needs, the objects to authorize, and its audit record.
//!
//! Each service declares its messages with the macros of this module. `Api::handle` accepts only declared
//! messages, so a handler cannot run without authorization.

use super::{ApiError, auth::AuthContext};
use quorate_runtime::PendingAuditRecord;

pub(super) use quorate_catalog::Action;

/// A request message with its authorization and audit rules.
pub(super) trait ApiRequest {
    /// The action that the caller's role must permit.
    const ACTION: Action;
    /// Whether the response lists objects that are selected by the name of their tenant. The caller is then
    /// authorized again after the handler, because a deleted tenant's name can be reused.
    const IS_LIST: bool = false;

    /// Checks that the caller may perform the action on the objects that the message names.
    fn authorize(&mut self, auth: &AuthContext) -> Result<(), ApiError>;

    /// The group, plugin or tenant that the message changes or lists. Empty if there is none.
    fn subject(&self) -> &str {
        ""
    }

    /// The addressed group, if end users may send the message. It then counts against their rate limit.
    fn user_group(&self) -> Option<&str> {
        None
    }

    /// Starts the call's audit record. Returns `None` if the call is not audited, typically because it
    /// changes nothing.
    fn audit(&self, _auth: &AuthContext) -> Option<PendingAuditRecord> {
        None
    }
}

/// Implements `ApiRequest` for each row. A row has these parts, in order:
///
/// - The message type and its action: `Message => Action`.
/// - `users(field)` if end users may send the message, with the field that names the group.
/// - An optional audit clause, which says which calls the node audits, and names the audited object:
///   - `audit_failures group(field)`, `audit_failures tenant(field)`, `audit_failures plugin(field)`,
///     `audit_failures pattern(field)`, `audit_failures issuer(field)` or `audit_failures cluster` audits only
///     failed calls, because a catalog entry records a successful one.
///   - `audit group(field)` audits successful calls too. Use it if the call does not change the catalog.
/// - Any number of `, field by method` pairs. Each method of `AuthContext` authorizes the value of its field.
macro_rules! impl_api_request {
    // The `@record` arms start the audit record for each kind of object.
    (@record $auth:ident, group($name:expr)) => { $auth.audit_group($name) };
    (@record $auth:ident, tenant($name:expr)) => { $auth.audit_tenant($name) };
    (@record $auth:ident, plugin($reference:expr)) => {
        $reference.parse::<quorate_types::PluginReference>().ok().map(|plugin| $auth.audit(&plugin))
    };
    (@record $auth:ident, pattern($text:expr)) => {
        $text.parse::<quorate_catalog::GroupPattern>().ok().map(|pattern| $auth.audit(&pattern))
    };
    (@record $auth:ident, issuer($text:expr)) => {
        $text.parse::<quorate_catalog::IssuerName>().ok().map(|issuer| $auth.audit(&issuer))
    };
    (@record $auth:ident, cluster) => { $auth.audit_tenant("") };
    ($(
        $message:ty => $action:ident
            $(users($user_group:ident))?
            $(audit group($group:ident))?
            $(audit_failures $kind:ident $(($subject:ident))?)?
            $(, $field:ident by $check:ident)*;
    )+) => {
        $(impl $crate::api_request::ApiRequest for $message {
            const ACTION: $crate::api_request::Action = $crate::api_request::Action::$action;

            fn authorize(&mut self, _auth: &$crate::auth::AuthContext) -> Result<(), $crate::ApiError> {
                $(_auth.$check(stringify!($field), &self.$field)?;)*
                Ok(())
            }

            $(fn user_group(&self) -> Option<&str> { Some(&self.$user_group) })?

            $(fn subject(&self) -> &str { &self.$group })?
            $($(fn subject(&self) -> &str { &self.$subject })?)?

            $(fn audit(&self, auth: &$crate::auth::AuthContext) -> Option<quorate_runtime::PendingAuditRecord> {
                auth.audit_group(&self.$group)
            })?

            $(fn audit(&self, auth: &$crate::auth::AuthContext) -> Option<quorate_runtime::PendingAuditRecord> {
                let record = $crate::api_request::impl_api_request!(@record auth, $kind $((&self.$subject))?);
                record.map(quorate_runtime::PendingAuditRecord::only_on_failure)
            })?
        })+
    };
}

/// Implements `ApiRequest` for list requests, from rows of the form `message => action, field`. The field is
/// the tenant filter, which is restricted to the caller's tenant.
macro_rules! impl_list_request {
    ($($message:ty => $action:ident, $field:ident;)+) => {
        $(impl $crate::api_request::ApiRequest for $message {
            const ACTION: $crate::api_request::Action = $crate::api_request::Action::$action;
            const IS_LIST: bool = true;

            fn authorize(&mut self, auth: &$crate::auth::AuthContext) -> Result<(), $crate::ApiError> {
                auth.restrict_to_tenant(&mut self.$field)
            }

            fn subject(&self) -> &str {
                &self.$field
            }
        })+
    };
}

pub(super) use {impl_api_request, impl_list_request};
