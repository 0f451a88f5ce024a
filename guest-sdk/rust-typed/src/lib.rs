//! Write a replicated state machine as typed functions. See `docs/plugins/typed-rust.md` for the guide.
//!
//! ```
#![doc = include_str!("../template/src/lib.rs")]
//! # fn main() {}
//! ```

#![expect(clippy::test_attr_in_doctest, reason = "the example is the template, whose test runs elsewhere")]

mod access;
mod compact;
mod context;
mod cursor;
mod decode;
mod definition;
mod describe;
mod import;
mod index;
mod key;
mod layout;
mod machine;
mod messages;
mod migration;
mod operations;
mod page;
mod resharding;
mod scan;
mod scheduler;
mod selection;
mod table;
#[cfg(not(target_arch = "wasm32"))]
pub mod testing;
mod wire;

pub use access::User;
pub use context::{Caller, Context, View};
pub use definition::{Data, Events, Never, Plugin, Rejections};
pub use index::{
    Index, IndexError, UniqueIndex,
    field::{IndexField, IndexValues},
};
pub use key::{AsKey, Key, KeyPart, Prefix};
pub use machine::Machine;
pub use messages::{
    Callback, Remote,
    http::{HttpRequest, HttpResponse},
    outcome::{Applied, DecodeError, Outcome, Rejected},
};
pub use migration::Migration;
pub use page::{Cursor, Entry, Limit, Page, PageRequest};
/// The untyped SDK on which this crate is built.
pub use quorate_guest as raw;
pub use quorate_typed_macros::{IndexField, events, plugin, rejections};
pub use quorate_values::{Bytes, Decimal, Int64, InvalidValue, Time, Uint64};
pub use scan::{IndexScan, Scan};
pub use table::Table;
pub use wire::{Call, Scheduled};

/// The items that generated stubs use, so that they need no other dependency.
pub mod stub {
    pub use crate::{Bytes, Decimal, Int64, Remote, Time, Uint64};
    pub use {serde, serde_json::Value};
}

/// The items that the macros' expansions use. Not a stable interface.
#[doc(hidden)]
pub mod private {
    pub use crate::{
        definition::{Fallible, Handler, Method, Migrate, TableDefinition, checked_name},
        describe::{inline_schema, schema},
        index::{
            definition::{IndexDefinition, Indexes, built_state, checked_indexes},
            field::{FieldType, push_field},
        },
        messages::outcome::outcome,
        resharding::Routed,
        wire::{IntoRejection, arguments, reject, reply, stored_arguments},
    };
    pub use {schemars, serde};
}

#[cfg(doctest)]
#[doc = include_str!("../../../docs/plugins/typed-rust.md")]
struct Manual;
