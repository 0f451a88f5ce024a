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
    /// Whether the response lists objects that are selected by the name of their tenant.
    const IS_LIST: bool = false;

    /// Checks that the caller may perform the action on the objects that the message names.
    fn authorize(&mut self, auth: &AuthContext) -> Result<(), ApiError>;

    /// The group, plugin or tenant that the message changes or lists. Empty if there is none.
    fn subject(&self) -> &str {
        ""
    }

    /// Starts the call's audit record. Returns `None` if the call is not audited, typically because it
    /// changes nothing.
    fn audit(&self, _auth: &AuthContext) -> Option<PendingAuditRecord> {
        None
    }
}

/// Implements `ApiRequest` for each row. A row has these parts, in order:
///
/// - The message type and its action.
/// - An optional audit clause, which names the audited object: a field with a group, a tenant or a plugin, or
///   else the cluster. Usually a catalog entry records a successful call, and the node audits only failures.
///   For a call on a group that does not change the catalog, the node audits both.
/// - Any number of `field by method` pairs. Each method of `AuthContext` authorizes the value of its field.
macro_rules! asks {
    ($(
        $message:ty => $act:ident
            $(untold of $untold:ident)? $(told of $group:ident)? $(told for $tenant:ident)? $(told as $plugin:ident)? $(told in $all:ident)?
            $(, $field:ident by $check:ident)*;
    )+) => {
        $(impl $crate::api_request::ApiRequest for $message {
            const ACTION: $crate::api_request::Action = $crate::api_request::Action::$act;

            fn authorize(&mut self, _asker: &$crate::auth::AuthContext) -> Result<(), $crate::ApiError> {
                $(_asker.$check(stringify!($field), &self.$field)?;)*
                Ok(())
            }

            $(fn subject(&self) -> &str { &self.$untold })?
            $(fn subject(&self) -> &str { &self.$group })?
            $(fn subject(&self) -> &str { &self.$tenant })?
            $(fn subject(&self) -> &str { &self.$plugin })?

            $(fn audit(&self, auth: &$crate::auth::AuthContext) -> Option<quorate_runtime::PendingAuditRecord> {
                auth.audit_group(&self.$untold)
            })?

            $(fn audit(&self, auth: &$crate::auth::AuthContext) -> Option<quorate_runtime::PendingAuditRecord> {
                auth.audit_group(&self.$group).map(quorate_runtime::PendingAuditRecord::only_on_failure)
            })?

            $(fn audit(&self, auth: &$crate::auth::AuthContext) -> Option<quorate_runtime::PendingAuditRecord> {
                auth.audit_tenant(&self.$tenant).map(quorate_runtime::PendingAuditRecord::only_on_failure)
            })?

            $(fn audit(&self, auth: &$crate::auth::AuthContext) -> Option<quorate_runtime::PendingAuditRecord> {
                let plugin: quorate_types::PluginReference = self.$plugin.parse().ok()?;
                Some(auth.audit(&plugin).only_on_failure())
            })?

            $(fn audit(&self, auth: &$crate::auth::AuthContext) -> Option<quorate_runtime::PendingAuditRecord> {
                let $all = auth.audit_tenant("");
                $all.map(quorate_runtime::PendingAuditRecord::only_on_failure)
            })?
        })+
    };
}

/// Implements `ApiRequest` for list requests, from rows of the form `message => action, field`. The field is
/// the tenant filter, which is restricted to the caller's tenant.
macro_rules! lists {
    ($($message:ty => $act:ident, $field:ident;)+) => {
        $(impl $crate::api_request::ApiRequest for $message {
            const ACTION: $crate::api_request::Action = $crate::api_request::Action::$act;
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

pub(super) use {asks, lists};
