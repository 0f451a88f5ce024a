//! Defines the WebAssembly features that plugins may use.

use wasmparser::WasmFeatures;

/// The WebAssembly features that plugins may use: version 2.0, tail calls, extended constants and multiple
/// memories.
///
/// Threads, relaxed SIMD and component-model async are excluded because they are nondeterministic. Garbage
/// collection, exceptions and 64-bit memories are excluded because this engine is built without them.
pub(crate) const FEATURES: WasmFeatures = WasmFeatures::WASM2
    .union(WasmFeatures::BULK_MEMORY_OPT)
    .union(WasmFeatures::CALL_INDIRECT_OVERLONG)
    .union(WasmFeatures::TAIL_CALL)
    .union(WasmFeatures::EXTENDED_CONST)
    .union(WasmFeatures::MULTI_MEMORY)
    .union(WasmFeatures::COMPONENT_MODEL)
    // `WASM2` includes this flag, which allows reference types that need a garbage collector.
    .difference(WasmFeatures::GC_TYPES);
