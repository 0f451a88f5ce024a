//! Rewrites one component to export the accessors of everything that it instantiates.

use super::{AccessorCounts, Instrumented, memory_name, post_return_name};
use crate::{rewind::accessors::Accessor, sections::append_section};
use quorate_types::PluginDigest;
use wasm_encoder::{
    Alias, CanonicalFunctionSection, CanonicalOption, Component, ComponentAliasSection, ComponentExportKind,
    ComponentExportSection, ComponentSection, ComponentSectionId, ComponentTypeSection, ComponentValType,
    ExportKind, PrimitiveValType,
};
use wasmparser::{CanonicalFunction, ComponentInstance, Instance, Payload, Validator, types::TypesRef};
use wasmtime::{Error, Result, ensure};

pub(super) struct ComponentRewriter {
    plugin: PluginDigest,
    bytes: Vec<u8>,
    modules: Vec<AccessorCounts>,
    components: Vec<AccessorCounts>,
    /// The instance index and module index of each core instance.
    core_instances: Vec<(u32, u32)>,
    /// The instance index and component index of each nested component instance.
    instances: Vec<(u32, u32)>,
}

impl ComponentRewriter {
    pub(super) fn new(plugin: PluginDigest) -> Self {
        let (modules, components, core_instances, instances) = Default::default();
        Self { plugin, bytes: Component::HEADER.to_vec(), modules, components, core_instances, instances }
    }

    pub(super) fn add_module(&mut self, Instrumented { bytes, exports }: Instrumented) {
        append_section(&mut self.bytes, ComponentSectionId::CoreModule.into(), &bytes);
        self.modules.push(exports);
    }

    pub(super) fn add_component(&mut self, Instrumented { bytes, exports }: Instrumented) {
        append_section(&mut self.bytes, ComponentSectionId::Component.into(), &bytes);
        self.components.push(exports);
    }

    /// Copies a section that is not a module or a component. `validator` must have already processed it.
    pub(super) fn add(&mut self, payload: &Payload<'_>, bytes: &[u8], validator: &Validator) -> Result<()> {
        let Some((id, range)) = payload.as_section() else { return Ok(()) };
        append_section(&mut self.bytes, id, &bytes[range]);
        let types = validator.types(0).ok_or_else(|| Error::msg("a section is outside of a component"))?;
        match payload {
            Payload::InstanceSection(section) => {
                for (index, instance) in
                    (types.core_instance_count() - section.count()..).zip(section.clone())
                {
                    if let Instance::Instantiate { module_index, .. } = instance? {
                        self.core_instances.push((index, module_index));
                    }
                }
            }
            Payload::ComponentInstanceSection(section) => {
                for (index, instance) in
                    (types.component_instance_count() - section.count()..).zip(section.clone())
                {
                    if let ComponentInstance::Instantiate { component_index, .. } = instance? {
                        self.instances.push((index, component_index));
                    }
                }
            }
            Payload::ComponentCanonicalSection(section) => {
                for function in section.clone() {
                    use CanonicalFunction::{Lift, Lower, ResourceDrop};
                    let is_known = matches!(function?, Lift { .. } | Lower { .. } | ResourceDrop { .. });
                    ensure!(is_known, "it defines its own resources");
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn finish(mut self, types: TypesRef<'_>) -> Result<Instrumented> {
        let defined = (self.modules.len(), self.components.len());
        let known = (types.module_count() as usize, types.component_count() as usize);
        ensure!(defined == known, "it imports, exports or aliases a module or component");
        let mut appended = AppendedSections::new(types);
        // Aliases precede lifted functions in the index space.
        for &(instance, component) in &self.instances {
            for (kind, name) in self.names(self.components[component as usize]) {
                appended.forward(instance, kind, &name);
            }
        }
        for &(instance, module) in &self.core_instances {
            for (kind, name) in self.names(self.modules[module as usize]) {
                appended.lift(instance, kind, &name);
            }
        }
        let exports = appended.append_to(&mut self.bytes, self.plugin);
        Ok(Instrumented { bytes: self.bytes, exports })
    }

    fn names(&self, counts: AccessorCounts) -> impl Iterator<Item = (Accessor, String)> {
        let plugin = self.plugin;
        let series =
            move |kind: Accessor, count| (0..count).map(move |number| (kind, kind.name(plugin, number)));
        series(Accessor::Control, counts.controls).chain(series(Accessor::Memory, counts.memories))
    }
}

/// The sections that are appended to a component.
struct AppendedSections {
    types: ComponentTypeSection,
    aliases: ComponentAliasSection,
    lifted: CanonicalFunctionSection,
    control_type: u32,
    memory_type: u32,
    next_core_function: u32,
    next_memory: u32,
    first_function: u32,
    /// The kind of each appended component function.
    functions: Vec<Accessor>,
}

impl AppendedSections {
    fn new(existing: TypesRef<'_>) -> Self {
        let list_type = existing.component_type_count();
        let mut types = ComponentTypeSection::new();
        types.defined_type().list(PrimitiveValType::U8);
        types
            .function()
            .params([("operation", PrimitiveValType::U32)])
            .result(Some(PrimitiveValType::U64.into()));
        types.function().params::<_, ComponentValType>([]).result(Some(ComponentValType::Type(list_type)));
        Self {
            types,
            aliases: ComponentAliasSection::new(),
            lifted: CanonicalFunctionSection::new(),
            control_type: list_type + 1,
            memory_type: list_type + 2,
            next_core_function: existing.function_count(),
            next_memory: existing.memory_count(),
            first_function: existing.component_function_count(),
            functions: Vec::new(),
        }
    }

    /// Re-exports an accessor of a nested component's instance.
    fn forward(&mut self, instance: u32, kind: Accessor, name: &str) {
        self.aliases.alias(Alias::InstanceExport { instance, kind: ComponentExportKind::Func, name });
        self.functions.push(kind);
    }

    /// Lifts an accessor of a core instance to a component function.
    fn lift(&mut self, instance: u32, kind: Accessor, name: &str) {
        let function = self.alias(instance, ExportKind::Func, name);
        match kind {
            Accessor::Control => self.lifted.lift(function, self.control_type, []),
            Accessor::Memory => {
                let memory = self.alias(instance, ExportKind::Memory, &memory_name(name));
                let post_return = self.alias(instance, ExportKind::Func, &post_return_name(name));
                let options = [CanonicalOption::Memory(memory), CanonicalOption::PostReturn(post_return)];
                self.lifted.lift(function, self.memory_type, options)
            }
        };
        self.functions.push(kind);
    }

    /// Aliases a core instance's function or memory, and returns its new index.
    fn alias(&mut self, instance: u32, kind: ExportKind, name: &str) -> u32 {
        self.aliases.alias(Alias::CoreInstanceExport { instance, kind, name });
        let next =
            if kind == ExportKind::Memory { &mut self.next_memory } else { &mut self.next_core_function };
        std::mem::replace(next, *next + 1)
    }

    fn append_to(self, component: &mut Vec<u8>, plugin: PluginDigest) -> AccessorCounts {
        let (mut exports, mut counts) = (ComponentExportSection::new(), AccessorCounts::default());
        for (index, kind) in (self.first_function..).zip(self.functions) {
            let count = if kind == Accessor::Memory { &mut counts.memories } else { &mut counts.controls };
            exports.export(kind.name(plugin, *count).as_str(), ComponentExportKind::Func, index, None);
            *count += 1;
        }
        self.types.append_to_component(component);
        self.aliases.append_to_component(component);
        self.lifted.append_to_component(component);
        exports.append_to_component(component);
        counts
    }
}
