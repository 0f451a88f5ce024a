//! Maps each request message to the action that it needs, the objects to authorize, and its audit record.
//!
//! Each service declares its messages with the macros of this module. `Api::handle` accepts only declared
//! messages, so a handler cannot run without authorization.

use super::{ApiError, asker::Asker};
use quorate_runtime::PendingAuditRecord;

pub(super) use quorate_catalog::Act;

/// A request message with its authorization and audit rules.
pub(super) trait Asks {
    /// The action that the caller's role must permit.
    const ACT: Act;
    /// Whether the response lists objects that are selected by the name of their tenant.
    const IS_LIST: bool = false;

    /// Checks that the caller may perform the action on the objects that the message names.
    fn check(&mut self, asker: &Asker) -> Result<(), ApiError>;

    /// The group, plugin or tenant that the message changes or lists. Empty if there is none.
    fn subject(&self) -> &str {
        ""
    }

    /// Starts the call's audit record. Returns `None` if the call is not audited, typically because it
    /// changes nothing.
    fn note(&self, _asker: &Asker) -> Option<PendingAuditRecord> {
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
        $(impl $crate::asks::Asks for $message {
            const ACT: $crate::asks::Act = $crate::asks::Act::$act;

            fn check(&mut self, _asker: &$crate::asker::Asker) -> Result<(), $crate::ApiError> {
                $(_asker.$check(stringify!($field), &self.$field)?;)*
                Ok(())
            }

            $(fn subject(&self) -> &str { &self.$untold })?
            $(fn subject(&self) -> &str { &self.$group })?
            $(fn subject(&self) -> &str { &self.$tenant })?
            $(fn subject(&self) -> &str { &self.$plugin })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::PendingAuditRecord> {
                asker.note_group(&self.$untold)
            })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::PendingAuditRecord> {
                asker.note_group(&self.$group).map(quorate_runtime::PendingAuditRecord::only_on_failure)
            })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::PendingAuditRecord> {
                asker.note_tenant(&self.$tenant).map(quorate_runtime::PendingAuditRecord::only_on_failure)
            })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::PendingAuditRecord> {
                let plugin: quorate_types::PluginReference = self.$plugin.parse().ok()?;
                Some(asker.note_act(&plugin).only_on_failure())
            })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::PendingAuditRecord> {
                let $all = asker.note_tenant("");
                $all.map(quorate_runtime::PendingAuditRecord::only_on_failure)
            })?
        })+
    };
}

/// Implements `ApiRequest` for list requests, from rows of the form `message => action, field`. The field is
/// the tenant filter, which is restricted to the caller's tenant.
macro_rules! lists {
    ($($message:ty => $act:ident, $field:ident;)+) => {
        $(impl $crate::asks::Asks for $message {
            const ACT: $crate::asks::Act = $crate::asks::Act::$act;
            const IS_LIST: bool = true;

            fn check(&mut self, asker: &$crate::asker::Asker) -> Result<(), $crate::ApiError> {
                asker.confine(&mut self.$field)
            }

            fn subject(&self) -> &str {
                &self.$field
            }
        })+
    };
}

pub(super) use {asks, lists};
