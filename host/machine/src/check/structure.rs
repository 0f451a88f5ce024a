//! Validates a plugin in one pass over its bytes, checks that it is small enough to compile, and collects its
//! imports and exports.

use super::{PluginLimits, effort, features::FEATURES};
use crate::{PluginRefusal, text::sanitize};
use wasmparser::{
    BinaryReaderError, ComponentInstance, Encoding, FuncValidatorAllocations, Instance, Parser, Payload,
    ValidPayload, Validator, types::Types,
};

/// The types, imports and exports of a plugin's outermost component.
pub(crate) struct Structure {
    pub(crate) types: Types,
    pub(crate) imports: Vec<String>,
    pub(crate) exports: Vec<String>,
}

/// Parses and validates a component. Fails as soon as a limit is exceeded.
pub(crate) fn parse(bytes: &[u8], limits: &PluginLimits) -> Result<Structure, PluginRefusal> {
    let mut validator = Validator::new_with_features(FEATURES);
    let mut parser = Parser::new(0);
    parser.set_features(FEATURES);
    let mut counts = Counts::new(limits);
    let mut allocations = FuncValidatorAllocations::default();
    let (mut imports, mut exports) = (Vec::new(), Vec::new());
    let mut outermost = None;
    for payload in parser.parse_all(bytes) {
        let payload = payload.map_err(invalid)?;
        counts.add(&payload)?;
        match validator.payload(&payload).map_err(invalid)? {
            ValidPayload::Func(function, body) => {
                let mut function = function.into_validator(allocations);
                counts.add_effort(effort::validate(&mut function, &body, limits)?)?;
                allocations = function.into_allocations();
            }
            ValidPayload::End(types) => outermost = Some(types),
            ValidPayload::Ok | ValidPayload::Parser(_) => {}
        }
        if counts.depth() == 1 {
            match payload {
                Payload::ComponentImportSection(section) => {
                    for import in section {
                        imports.push(import.map_err(invalid)?.name.name.to_owned());
                    }
                }
                Payload::ComponentExportSection(section) => {
                    for export in section {
                        exports.push(export.map_err(invalid)?.name.name.to_owned());
                    }
                }
                _ => {}
            }
        }
    }
    // The parser fails on truncated input, so the last `End` belonged to the outermost component.
    let types = outermost.ok_or_else(|| PluginRefusal::Invalid {
        offset: bytes.len(),
        reason: "unexpected end of file".into(),
    })?;
    Ok(Structure { types, imports, exports })
}

// Takes the error by value so that it can be passed to `map_err`.
#[allow(clippy::needless_pass_by_value)]
pub(super) fn invalid(error: BinaryReaderError) -> PluginRefusal {
    PluginRefusal::Invalid { offset: error.offset(), reason: sanitize(error.message()) }
}

/// Running totals of everything that `PluginLimits` restricts.
struct Counts<'a> {
    limits: &'a PluginLimits,
    /// The modules and components being parsed, outermost first. A component has its instantiation counts,
    /// and a module has `None`.
    open_scopes: Vec<Option<InstanceCounts>>,
    /// The largest number of core instances that any component parsed so far creates when instantiated.
    peak_instances: u64,
    modules: u64,
    components: u64,
    functions: u64,
    memories: u64,
    tables: u64,
    effort: u64,
}

#[derive(Default)]
struct InstanceCounts {
    core_instances: u64,
    component_instances: u64,
}

impl<'a> Counts<'a> {
    fn new(limits: &'a PluginLimits) -> Self {
        Self {
            limits,
            open_scopes: Vec::new(),
            peak_instances: 0,
            modules: 0,
            components: 0,
            functions: 0,
            memories: 0,
            tables: 0,
            effort: 0,
        }
    }

    fn depth(&self) -> usize {
        self.open_scopes.len()
    }

    fn add(&mut self, payload: &Payload<'_>) -> Result<(), PluginRefusal> {
        match payload {
            Payload::Version { encoding: Encoding::Component, .. } => {
                self.components += 1;
                self.open_scopes.push(Some(InstanceCounts::default()));
                // The outermost component does not count as nested.
                check_limit("nested components", self.components - 1, self.limits.components_max)
            }
            Payload::Version { encoding: Encoding::Module, .. } => {
                self.modules += 1;
                self.open_scopes.push(None);
                check_limit("core modules", self.modules, self.limits.modules_max)
            }
            Payload::FunctionSection(section) => {
                self.functions += u64::from(section.count());
                check_limit("functions", self.functions, self.limits.functions_max)
            }
            Payload::MemorySection(section) => {
                self.memories += u64::from(section.count());
                check_limit("linear memories", self.memories, self.limits.memories_max)
            }
            Payload::TableSection(section) => {
                self.tables += u64::from(section.count());
                check_limit("tables", self.tables, self.limits.tables_max)
            }
            Payload::CodeSectionEntry(body) => {
                let bytes = u64::try_from(body.range().len()).unwrap_or(u64::MAX);
                check_limit("bytes in one function", bytes, self.limits.function_bytes_max)
            }
            Payload::InstanceSection(section) => {
                for instance in section.clone() {
                    if let Instance::Instantiate { .. } = instance.map_err(invalid)? {
                        self.count_instance(|instances| instances.core_instances += 1);
                    }
                }
                self.check_instances()
            }
            Payload::ComponentInstanceSection(section) => {
                for instance in section.clone() {
                    if let ComponentInstance::Instantiate { .. } = instance.map_err(invalid)? {
                        self.count_instance(|instances| instances.component_instances += 1);
                    }
                }
                self.check_instances()
            }
            Payload::End(_) => {
                if let Some(Some(instances)) = self.open_scopes.pop() {
                    self.peak_instances = self.peak_instances.max(self.instance_upper_bound(&instances));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn add_effort(&mut self, units: u64) -> Result<(), PluginRefusal> {
        self.effort = self.effort.saturating_add(units);
        check_limit("units of compilation effort", self.effort, self.limits.effort_max)
    }

    fn count_instance(&mut self, add: impl FnOnce(&mut InstanceCounts)) {
        if let Some(Some(instances)) = self.open_scopes.last_mut() {
            add(instances);
        }
    }

    /// Returns an upper bound on the core instances that a component creates. A component can only
    /// instantiate components that were parsed before it ends, and none of those creates more than
    /// `peak_instances`. Without this bound, a few nested components that each instantiate the next several
    /// times would make the compiler expand millions of instances.
    fn instance_upper_bound(&self, instances: &InstanceCounts) -> u64 {
        let nested = instances.component_instances.saturating_mul(self.peak_instances.max(1));
        instances.core_instances.saturating_add(nested)
    }

    fn check_instances(&self) -> Result<(), PluginRefusal> {
        match self.open_scopes.last() {
            Some(Some(instances)) => {
                check_limit("instances", self.instance_upper_bound(instances), self.limits.instances_max)
            }
            _ => Ok(()),
        }
    }
}

pub(super) fn check_limit(
    resource: &'static str,
    found: u64,
    max: impl Into<u64>,
) -> Result<(), PluginRefusal> {
    let max = max.into();
    if found > max { Err(PluginRefusal::TooMany { resource, found, max }) } else { Ok(()) }
}
