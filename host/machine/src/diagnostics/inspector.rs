//! Reads the stacks of one plugin's instances, in the way that suits its language.

use super::{
    Diagnostics, Frame, MemoryAddress, cpython,
    memory::Memory,
    quickjs::{self, SourceLines},
    stack::Line,
    symbols::Symbols,
};
use crate::{rewind::Accessors, state::HostState};
use quorate_types::PluginDigest;
use std::sync::OnceLock;
use wasmtime::{
    FrameInfo, Store,
    component::{Component, Instance},
};

enum Interpreter {
    CPython,
    QuickJs(SourceLines),
}

/// What an engine with diagnostics knows about a plugin.
pub(crate) struct Inspector {
    pub(super) diagnostics: Diagnostics,
    pub(super) plugin: PluginDigest,
    symbols: Symbols,
    interpreter: Option<Interpreter>,
    accessors: Option<Accessors>,
    /// The address of the interpreter's state. It is the same in all instances, which start from one snapshot.
    runtime: OnceLock<Option<u32>>,
}

impl Inspector {
    pub(crate) fn new(diagnostics: Diagnostics, plugin: PluginDigest, component: &[u8]) -> Self {
        let symbols = Symbols::read(component);
        let interpreter = if symbols.has_function(cpython::EVALUATOR) {
            Some(Interpreter::CPython)
        } else {
            SourceLines::read(component).map(Interpreter::QuickJs)
        };
        Self { diagnostics, plugin, symbols, interpreter, accessors: None, runtime: OnceLock::new() }
    }

    /// Whether the plugin's frames are in its memory, which only compiled code with accessors reveals.
    pub(crate) fn needs_accessors(&self) -> bool {
        self.interpreter.is_some()
    }

    pub(crate) fn with_accessors_of(self, component: &Component) -> Self {
        let accessors = Accessors::resolve(component, self.plugin).filter(|_| self.needs_accessors());
        Self { accessors, ..self }
    }

    /// Finds the memory of an interpreter's instance. This changes the store's fuel and deadline.
    pub(crate) fn find_memory(
        &self,
        store: &mut Store<HostState>,
        instance: &Instance,
    ) -> Option<MemoryAddress> {
        MemoryAddress::find(self.accessors.as_ref()?, store, instance)
    }

    pub(super) fn has_names(&self) -> bool {
        self.symbols.has_names() || self.interpreter.is_some()
    }

    pub(super) fn compiled_frames(&self, frames: &[FrameInfo]) -> Vec<Frame> {
        if self.symbols.has_names() { self.symbols.frames(frames) } else { Vec::new() }
    }

    pub(super) fn interpreted_frames(&self, memory: Memory<'_>, line: Line) -> Vec<Frame> {
        let frames = match &self.interpreter {
            Some(Interpreter::CPython) => {
                let runtime = self.runtime.get_or_init(|| cpython::find_runtime(memory));
                runtime.map(|runtime| cpython::frames(memory, runtime, line))
            }
            Some(Interpreter::QuickJs(lines)) => {
                let runtime = self.runtime.get_or_init(|| quickjs::find_runtime(memory));
                runtime.map(|runtime| lines.frames(memory, runtime, line))
            }
            None => None,
        };
        frames.unwrap_or_default()
    }
}
