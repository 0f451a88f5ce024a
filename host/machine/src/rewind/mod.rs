//! Rewinding: restores a store machine's instance to its state just after its start, so that it can replace a
//! new one.
//!
//! | State | How it is restored |
//! | --- | --- |
//! | Linear memories | [`saved_pages`] copies back the pages that [`PageMap`] reports. |
//! | Mutable globals | Functions that [`mod@instrument`] appends to each module copy them back. |
//! | Tables, segments, the plugin's own resources | A plugin whose code can change them is never rewound. |
//! | Memory sizes, handles of WASI resources | An instance that has changed them is discarded. |
//! | `HostState` | It is replaced. |
//!
//! An instance that trapped is discarded too. Rewound instances wait in the [`idle`] list.

mod accessors;
mod baseline;
mod budget;
mod idle;
mod instrument;
mod saved_pages;

pub(crate) use accessors::Accessors;
pub(crate) use baseline::Baseline;
pub(crate) use budget::CaptureBudget;
pub(crate) use idle::{IdleInstance, IdleInstances, PluginKey};
pub(crate) use instrument::instrument;

use quorate_os::PageMap;
use std::sync::Arc;

/// The per-plugin state for rewinding instances.
pub(crate) struct Rewinder {
    pub(crate) key: PluginKey,
    pub(crate) accessors: Accessors,
    pub(crate) page_map: Arc<PageMap>,
    pub(crate) budget: CaptureBudget,
}

impl Rewinder {
    pub(crate) fn new(accessors: Accessors, page_map: Arc<PageMap>) -> Self {
        Self { key: PluginKey::unique(), accessors, page_map, budget: CaptureBudget::new() }
    }
}
