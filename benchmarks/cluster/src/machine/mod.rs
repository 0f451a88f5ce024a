//! Measures the overhead of running a state machine as a plugin, by comparing the same logic as a component
//! and as native code.

mod calls;
mod depth;
mod driver;
mod end_to_end;
mod floor;
mod instances;
mod languages;
mod native;
mod snapshots;
mod typed;

use crate::{
    figures::{log_progress, print_line},
    table::Table,
};
use clap::Args;
use quorate_machine::{
    CodeCacheConfig, CompiledPlugin, Engine, EngineConfig, WASMTIME_VERSION, on_plugin_stack,
};
use quorate_replica::ports::Plugin;
use quorate_types::{ExecutionVersion, MachineKind};
use std::{fs, sync::Arc};

/// The instance pool size of this program's engines.
const INSTANCES_MAX: u32 = 64;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of rounds; the best result of each measurement is reported
    #[arg(long, default_value_t = 15)]
    rounds: u32,
    /// The size of the state that is saved and loaded, in MiB
    #[arg(long, default_value_t = 64)]
    mebibytes: usize,
    /// Duration of each end-to-end round, in milliseconds
    #[arg(long, default_value_t = 300)]
    load_ms: u64,
    /// Measure only this part
    #[arg(long, value_enum)]
    only: Option<Part>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    Calls,
    Instances,
    Snapshots,
    Languages,
    Typed,
    Depth,
    EndToEnd,
}

/// The plugins under test, each as a component and as native code.
struct Subjects {
    memory: Subject,
    store: Subject,
    floor: Subject,
}

struct Subject {
    /// The label in result tables.
    name: &'static str,
    kind: MachineKind,
    bytes: Vec<u8>,
    component: Arc<CompiledPlugin>,
    native: Arc<dyn Plugin>,
}

impl Subjects {
    fn new() -> Self {
        let engine = Engine::new(&config()).expect("the engine starts");
        let subject = |name, kind, bytes: Vec<u8>| {
            let component = engine.compile(&bytes).expect("the component compiles");
            Subject { name, kind, bytes, component, native: native::plugin(kind) }
        };
        let memory = subject("memory machine", MachineKind::Memory, component("tally-memory"));
        let store = subject("store machine", MachineKind::Store, component("tally-store"));
        let floor = subject("store host calls only", MachineKind::Store, floor::component());
        Self { memory, store, floor }
    }
}

fn config() -> EngineConfig {
    EngineConfig { instances_max: INSTANCES_MAX, ..EngineConfig::default() }
}

/// Like [`config`], but caches compiled code in this directory.
fn config_with_cache(directory: &std::path::Path) -> EngineConfig {
    EngineConfig { code_cache: Some(CodeCacheConfig::shared(directory)), ..config() }
}

fn component(name: &str) -> Vec<u8> {
    fs::read(quorate_end_to_end::component(name)).expect("a built plugin")
}

pub(crate) async fn run(arguments: &Arguments) {
    let subjects = Subjects::new();
    print_line(&format!(
        "{}; best of {} rounds, alternating between component and native",
        format_args!("wasmtime {WASMTIME_VERSION}, execution version {}", ExecutionVersion::LATEST),
        arguments.rounds
    ));
    let is_selected = |part| arguments.only.is_none_or(|only| only == part);
    let mut missed = 0;
    let mut print = |table: Table| missed += table.print();
    // Run on a stack that is large enough for a plugin, as a node's apply threads do.
    on_plugin_stack(|| {
        if is_selected(Part::Calls) {
            log_progress("commands");
            print(calls::measure(&subjects, arguments.rounds));
        }
        if is_selected(Part::Instances) {
            log_progress("instances, compiled code and traps");
            print(instances::measure(&subjects, arguments.rounds));
        }
        if is_selected(Part::Snapshots) {
            log_progress("saving and loading");
            print(snapshots::measure(&subjects, arguments.mebibytes, arguments.rounds));
        }
        if is_selected(Part::Languages) {
            log_progress("languages");
            print(languages::measure(arguments.rounds));
        }
        if is_selected(Part::Typed) {
            log_progress("typed methods");
            typed::measure().into_iter().for_each(&mut print);
        }
        if is_selected(Part::Depth) {
            log_progress("counted call depth");
            print(depth::measure(arguments.rounds));
        }
    });
    if is_selected(Part::EndToEnd) {
        log_progress("end to end");
        print(end_to_end::measure(&subjects, arguments.rounds, arguments.load_ms).await);
    }
    print_line(&match missed {
        0 => "all goals met".to_owned(),
        1 => "1 goal missed".to_owned(),
        many => format!("{many} goals missed"),
    });
}
