use bytes::Bytes;

/// The two plugins of this repository that the demo runs, as components.
#[derive(Clone, Debug)]
pub struct Plugins {
    /// `plugins/counter`
    pub counter: Bytes,
    /// `plugins/kv`
    pub kv: Bytes,
}

impl Plugins {
    /// Those that are part of this crate, and so of every binary with it.
    #[must_use]
    pub fn built_in() -> Self {
        Self {
            counter: Bytes::from_static(include_bytes!("../components/counter.wasm")),
            kv: Bytes::from_static(include_bytes!("../components/kv.wasm")),
        }
    }
}
