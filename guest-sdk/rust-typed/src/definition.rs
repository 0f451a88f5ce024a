//! A plugin's definition, as constants that cost nothing to initialize in a fresh instance.

use crate::{Context, Migration, View, import::StoreRow, index::definition::Indexes, raw};
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

const NAME_CHARS_MAX: usize = 64;

/// The type of an argument, result or row: anything that derives `Serialize`, `Deserialize` and `JsonSchema`.
pub trait Data: Serialize + DeserializeOwned + JsonSchema {}

impl<T: Serialize + DeserializeOwned + JsonSchema> Data for T {}

/// A typed plugin. Implement it with [`plugin`](crate::plugin).
#[diagnostic::on_unimplemented(note = "add `#[plugin]` to the `impl` block of `{Self}`")]
pub trait Plugin: Sized + 'static {
    /// The events that the plugin emits.
    type Event: Events;
    /// The plugin's own rejections.
    type Rejection: Rejections;
    /// The version of the stored data, which `#[migrate]` sets.
    const STATE_VERSION: u32 = 0;
    #[doc(hidden)]
    const METHODS: &'static [Method<Self>];
    #[doc(hidden)]
    const CHECKS_ROLES: bool = false;
    #[doc(hidden)]
    const TABLES: &'static [TableDefinition];
    #[doc(hidden)]
    const INDEXES: &'static Indexes = &Indexes::NONE;
    #[doc(hidden)]
    const MIGRATE: Migrate =
        |_, from| Err(format!("the state has version {from}, but the plugin has no `#[migrate]` function"));
}

/// An enum of events. Implement it with [`events`](crate::events).
#[diagnostic::on_unimplemented(note = "add `#[events]` to the enum `{Self}`")]
pub trait Events: Data {}

/// An enum of rejections. Implement it with [`rejections`](crate::rejections).
#[diagnostic::on_unimplemented(note = "add `#[rejections]` to the enum `{Self}`")]
pub trait Rejections: Data {
    /// Returns the human-readable message.
    fn message(&self) -> String;
}

/// The events or rejections of a plugin that names none in `#[plugin(events = ..., rejections = ...)]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Never {}

impl Events for Never {}

impl Rejections for Never {
    fn message(&self) -> String {
        match *self {}
    }
}

pub(crate) type Answer = Result<raw::Reply, raw::Rejection>;
pub(crate) type SchemaOf = fn(&mut SchemaGenerator) -> Value;

#[doc(hidden)]
pub type Migrate = fn(&mut Migration, u32) -> Result<(), String>;

#[doc(hidden)]
pub struct Method<P> {
    pub name: &'static str,
    pub description: &'static str,
    pub routing_key: Option<&'static str>,
    pub route_by_caller: bool,
    /// The kinds of callers in alphabetical order, or `None` for the default.
    pub access: Option<&'static [&'static str]>,
    pub args: SchemaOf,
    pub result: SchemaOf,
    pub handler: Handler<P>,
}

#[doc(hidden)]
pub enum Handler<P> {
    Command(fn(&mut Context<P>, &Value) -> Answer),
    Query(fn(&View, &Value) -> Answer),
    Scheduled(fn(&mut Context<P>, &Value) -> Answer),
    Callback(fn(&mut Context<P>, &Value, raw::MessageOutcome) -> Answer),
}

#[doc(hidden)]
pub struct TableDefinition {
    pub(crate) name: &'static str,
    pub(crate) key: SchemaOf,
    pub(crate) row: SchemaOf,
    pub(crate) store_row: StoreRow,
}

/// Names the success type of a `Result`, including an alias with one parameter.
#[doc(hidden)]
pub trait Fallible {
    type Ok;
}

impl<T, E> Fallible for Result<T, E> {
    type Ok = T;
}

pub(crate) const fn is_name(name: &str) -> bool {
    let [b'A'..=b'Z' | b'a'..=b'z', ..] = name.as_bytes() else { return false };
    let mut rest = name.as_bytes();
    while let [b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'_', tail @ ..] = rest {
        rest = tail;
    }
    rest.is_empty() && name.len() <= NAME_CHARS_MAX
}

#[doc(hidden)]
#[track_caller]
pub const fn checked_name(name: &str) -> &str {
    assert!(is_name(name), "a name must match [A-Za-z][A-Za-z0-9_]* and have at most 64 characters");
    name
}
