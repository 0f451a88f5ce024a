//! What each message asks for, as the file of its service says. A message that is not named there is answered
//! by no call: rights are decided by it before anything is done.

use super::{ApiError, asker::Asker};
use quorate_runtime::ActNote;

pub(super) use quorate_catalog::Act;

/// A message that asks for something.
pub(super) trait Asks {
    /// What it asks for.
    const ACT: Act;
    /// Whether the answer lists objects by the name of their tenant.
    const IS_LIST: bool = false;

    /// Whether whoever asks may do it to what the message names.
    fn check(&mut self, asker: &Asker) -> Result<(), ApiError>;

    /// The group, plugin or tenant that the message changes or lists. Empty if there is none.
    fn subject(&self) -> &str {
        ""
    }

    /// Has it written down that this is done, unless an entry of the catalog tells that; none: it changes nothing.
    fn note(&self, _asker: &Asker) -> Option<ActNote> {
        None
    }
}

/// Takes rows of the form `message => act told of group, field by check`: fields of the message, and the methods
/// of `Asker` that say whether it may name them. An act that changes something is told of by an entry of the
/// catalog if it succeeds (`told of` a group, `told for` a tenant, `told as` a plugin, `told in cluster`), or by none (`untold of`).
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

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::ActNote> {
                asker.note_group(&self.$untold)
            })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::ActNote> {
                asker.note_group(&self.$group).map(quorate_runtime::ActNote::unless_in_catalog)
            })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::ActNote> {
                asker.note_tenant(&self.$tenant).map(quorate_runtime::ActNote::unless_in_catalog)
            })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::ActNote> {
                let plugin: quorate_types::PluginReference = self.$plugin.parse().ok()?;
                Some(asker.note_act(&plugin).unless_in_catalog())
            })?

            $(fn note(&self, asker: &$crate::asker::Asker) -> Option<quorate_runtime::ActNote> {
                let $all = asker.note_tenant("");
                $all.map(quorate_runtime::ActNote::unless_in_catalog)
            })?
        })+
    };
}

/// Takes rows of the form `message => act, field`: the tenant of which it asks for a list, or for all.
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
