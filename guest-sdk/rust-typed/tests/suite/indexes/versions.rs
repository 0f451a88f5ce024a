//! Versions of one plugin that differ only in their indexes, and a range that can run any of them.

use quorate_typed::{
    Context, Index, IndexError, Machine, Page, PageRequest, Table, UniqueIndex, View, plugin,
    raw::{
        self, Rejection, Release, Reply, SnapshotReader, Store, StoreMachine, StoreResharding, StoreTimers,
        StoreView, testing::StoreHarness,
    },
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{cell::Cell, io};

/// The type of the table's keys, and of the values of every index.
pub(super) type Key = (String, i64);
pub(super) type Parts = (String, Option<i64>);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(super) struct Item {
    pub(super) tag: Option<String>,
    pub(super) code: Option<String>,
    pub(super) rank: i64,
    pub(super) padding: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(super) struct Options {
    pub(super) prefix: Option<Parts>,
    pub(super) gt: Option<Parts>,
    pub(super) gte: Option<Parts>,
    pub(super) lt: Option<Parts>,
    pub(super) lte: Option<Parts>,
    pub(super) reverse: bool,
}

/// Returns a page of a scan, or all of its rows if there is no page request.
macro_rules! select {
    ($scan:expr, $options:ident, $page:ident) => {
        select!($scan, $options, $page, prefix gt gte lt lte)
    };
    ($scan:expr, $options:ident, $page:ident, $($option:ident)*) => {{
        let mut scan = $scan.reverse($options.reverse);
        $(scan = match $options.$option {
            Some((text, Some(number))) => scan.$option((text, number)),
            Some((text, None)) => scan.$option(text),
            None => scan,
        };)*
        match $page {
            Some(request) => scan.page(&request),
            None => Page { rows: scan.rows().map(|(key, value)| quorate_typed::Entry { key, value }).collect(), next: None },
        }
    }};
}

macro_rules! version {
    ($plugin:ident $(, $constant:ident: $kind:ident = $declare:ident($name:literal, $field:literal))*) => {
        pub(super) struct $plugin;

        #[plugin(rejections = IndexError)]
        impl $plugin {
            pub(super) const ITEMS: Table<Key, Item> = Table::new("items");
            $(const $constant: $kind<Key, Item, Key> = Self::ITEMS.$declare($name, &[$field, "rank"]);)*

            /// Returns the errors instead of rejecting, so that the host does not undo partial writes.
            #[command(routing_key = route)]
            fn put(ctx: &mut Context<Self>, route: String, rows: Vec<(Key, Item)>) -> Vec<Option<IndexError>> {
                rows.iter().map(|(key, item)| Self::ITEMS.try_put(ctx, key, item).err()).collect()
            }

            #[command(routing_key = route)]
            fn delete(ctx: &mut Context<Self>, route: String, key: Key) {
                Self::ITEMS.delete(ctx, key);
            }

            #[query(routing_key = route)]
            fn select(
                ctx: &View,
                route: String,
                index: Option<String>,
                options: Options,
                page: Option<PageRequest>,
            ) -> Result<Page<Key, Item>, IndexError> {
                Ok(match index.as_deref() {
                    $(Some($name) => select!(Self::$constant.scan(ctx)?, options, page),)*
                    _ => select!(Self::ITEMS.scan(ctx), options, page),
                })
            }
        }

        impl $plugin {
            const INDEXES: &[Definition] = &[$(Definition {
                name: $name,
                field: $field,
                is_unique: stringify!($kind).len() > "Index".len(),
            }),*];
        }
    };
}

/// An index on `field` and `rank`.
pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) field: &'static str,
    pub(super) is_unique: bool,
}

version!(Plain);
version!(One, B: UniqueIndex = unique_index("b", "code"));
version!(Two, B: UniqueIndex = unique_index("b", "code"), A: Index = index("a", "tag"));
version!(Changed, A: Index = index("a", "code"), B: UniqueIndex = unique_index("b", "code"));
version!(Relaxed, A: Index = index("a", "tag"), B: Index = index("b", "code"));

pub(super) const VERSIONS: [&[Definition]; 6] =
    [&[], Plain::INDEXES, One::INDEXES, Two::INDEXES, Changed::INDEXES, Relaxed::INDEXES];
/// The version that stands for a plugin of release 0.3.0, which ignores the index state and the build's timer.
pub(super) const OLD: usize = 0;

thread_local! {
    static VERSION: Cell<usize> = const { Cell::new(OLD) };
}

macro_rules! dispatch {
    ($method:ident $arguments:tt) => {
        match VERSION.get() {
            0 | 1 => Machine::<Plain>::default().$method $arguments,
            2 => Machine::<One>::default().$method $arguments,
            3 => Machine::<Two>::default().$method $arguments,
            4 => Machine::<Changed>::default().$method $arguments,
            _ => Machine::<Relaxed>::default().$method $arguments,
        }
    };
}

/// Runs the current version. A command of eight bytes fires that timer.
#[derive(Default)]
pub(super) struct Current;

impl StoreMachine for Current {
    fn apply(&self, context: &raw::Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        match command.try_into() {
            Ok(timer) => self.fired(context, store, u64::from_be_bytes(timer)).map(|()| Reply::empty()),
            Err(_) => dispatch!(apply(context, store, command)),
        }
    }

    fn query(&self, host: &raw::Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        dispatch!(query(host, store, request))
    }
}

impl StoreTimers for Current {
    fn fired(&self, context: &raw::Context, store: &mut Store, id: u64) -> Result<(), Rejection> {
        if VERSION.get() == OLD { Ok(()) } else { dispatch!(fired(context, store, id)) }
    }
}

impl StoreResharding for Current {
    fn release(
        &self,
        context: &raw::Context,
        store: &mut Store,
        release: &mut Release,
    ) -> io::Result<Vec<u8>> {
        dispatch!(release(context, store, release))
    }

    fn adopt(&self, context: &raw::Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        dispatch!(adopt(context, store, slice))
    }
}

pub(super) struct Range {
    harness: StoreHarness<Current>,
    pub(super) version: usize,
}

impl Range {
    pub(super) fn new(version: usize) -> Self {
        Self { harness: StoreHarness::new(), version }
    }

    pub(super) fn raw(&mut self) -> &mut StoreHarness<Current> {
        VERSION.set(self.version);
        &mut self.harness
    }

    pub(super) fn upgrade(&mut self, version: usize) {
        let timer: u64 = (1 << 31) - if self.version == OLD { 2 } else { 1 };
        self.version = version;
        self.raw().apply(timer.to_be_bytes()).reply();
    }

    /// Takes a step of the build. Returns `false` if none was pending.
    pub(super) fn step(&mut self) -> bool {
        self.raw().advance_ms(10);
        self.raw().fire_timers().pop().map(|(_, outcome)| outcome.reply()).is_some()
    }
}
