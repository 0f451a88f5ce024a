//! The typed builders that scan and page the rows of a table, in the order of its keys or of an index.

use crate::{
    Data, Entry, Key, Page, PageRequest, Prefix,
    cursor::Source,
    selection::{Comparison, Selection},
    table::read,
};
use std::marker::PhantomData;

/// Defines the methods that bound a scan, whose order is that of the type `$order`.
macro_rules! bounds {
    ($order:ident) => {
        bounds!($order, gt, Gt, "greater than");
        bounds!($order, gte, Gte, "at least");
        bounds!($order, lt, Lt, "less than");
        bounds!($order, lte, Lte, "at most");
    };
    ($order:ident, $name:ident, $comparison:ident, $text:literal) => {
        #[doc = concat!("Keeps the rows whose leading parts are ", $text, " `bound`, in either direction.")]
        ///
        /// The parts count from the first, even if there is a prefix. The prefix and all bounds apply together.
        /// The rows outside a bound cost no fuel.
        pub fn $name<const PARTS: usize>(mut self, bound: impl Prefix<$order, PARTS>) -> Self {
            let mut parts = Vec::new();
            bound.push_prefix(&mut parts);
            self.selection.bound(Comparison::$comparison, &parts);
            self
        }
    };
}

/// A selection of rows. Created by [`Table::scan`](crate::Table::scan).
#[must_use]
pub struct Scan<'a, K, V> {
    source: Source,
    selection: Selection<'a>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<'a, K, V> Scan<'a, K, V> {
    pub(crate) fn new(source: Source, selection: Selection<'a>) -> Self {
        Self { source, selection, types: PhantomData }
    }
}

impl<K: Key, V: Data> Scan<'_, K, V> {
    /// Selects the keys that start with these whole parts. Replaces an earlier prefix.
    #[expect(clippy::needless_pass_by_value, reason = "a prefix can be owned or borrowed, like a key")]
    pub fn prefix<const PARTS: usize>(mut self, prefix: impl Prefix<K, PARTS>) -> Self {
        prefix.push_prefix(self.selection.reset_prefix());
        self
    }

    bounds!(K);

    /// Sets whether the keys are in descending order.
    pub fn reverse(mut self, reverse: bool) -> Self {
        self.selection.reverse = reverse;
        self
    }

    /// Iterates over keys and rows, reading them on demand.
    pub fn rows(self) -> impl Iterator<Item = (K, V)> {
        let table = self.source.table;
        self.selection.rows(move |key, row| read(table, key, row))
    }

    /// Returns one page. No cursor reaches rows outside the selection.
    ///
    /// If the cursor is not one of this table, the page is empty and the call is rejected with `INVALID_ARGUMENTS`.
    pub fn page(self, request: &PageRequest) -> Page<K, V> {
        page(&self.source, &self.selection, request)
    }
}

/// A selection of rows in the order of an index whose values have the type `I`. Rows with equal values are in
/// key order. Created by [`Index::scan`](crate::Index::scan).
#[must_use]
pub struct IndexScan<'a, K, V, I> {
    source: Source,
    selection: Selection<'a>,
    types: PhantomData<fn(I) -> (K, V)>,
}

impl<'a, K: Key, V: Data, I> IndexScan<'a, K, V, I> {
    pub(crate) fn new(source: Source, selection: Selection<'a>) -> Self {
        Self { source, selection, types: PhantomData }
    }

    /// Selects the rows whose leading fields have these values. Replaces an earlier prefix.
    #[expect(clippy::needless_pass_by_value, reason = "a prefix can be owned or borrowed, like a key")]
    pub fn prefix<const PARTS: usize>(mut self, prefix: impl Prefix<I, PARTS>) -> Self {
        prefix.push_prefix(self.selection.reset_prefix());
        self
    }

    bounds!(I);

    /// Sets whether the rows are in descending order.
    pub fn reverse(mut self, reverse: bool) -> Self {
        self.selection.reverse = reverse;
        self
    }

    /// Iterates over the table's keys and rows, reading them on demand.
    pub fn rows(self) -> impl Iterator<Item = (K, V)> {
        let table = self.source.table;
        self.selection.rows(move |key, row| read(table, key, row))
    }

    /// Returns one page, like [`Scan::page`].
    pub fn page(self, request: &PageRequest) -> Page<K, V> {
        page(&self.source, &self.selection, request)
    }
}

fn page<K: Key, V: Data>(source: &Source, selection: &Selection, request: &PageRequest) -> Page<K, V> {
    let mut rows = Vec::new();
    let next = selection.page(source, request, &mut |key, row| {
        let (key, value) = read(source.table, key, row);
        rows.push(Entry { key, value });
    });
    Page { rows, next }
}
