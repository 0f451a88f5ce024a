//! Compiles a component of the test corpus, and takes the measurements that are compared with the files in
//! `records/`.

use bytes::Bytes;
use quorate_machine::{CodeCacheConfig, CompiledPlugin, Engine, EngineConfig, on_plugin_stack};
use quorate_replica::{
    EntryBody, Overlay,
    in_memory::{InMemoryReplica, group},
    ports::{Call, EmptyView, GroupLimits, Outcome, Plugin},
};
use quorate_types::{ExecutionVersion, PluginDigest, Position};
use std::{
    env,
    sync::{Arc, LazyLock},
};

/// No recursion in the corpus gets this deep.
const DEPTH_SEARCH_MAX: u64 = 1 << 19;
/// The time of every command.
const TIME_MS: u64 = 1_000;

static ENGINE: LazyLock<Engine> = LazyLock::new(|| {
    let code_cache = env::var_os("QUORATE_COMPILED").map(CodeCacheConfig::shared);
    Engine::new(&EngineConfig { instances_max: 32, code_cache, ..EngineConfig::default() }).unwrap()
});

/// The first 8 bytes of the SHA-256, in hexadecimal.
pub(crate) fn short_hash(bytes: &[u8]) -> String {
    PluginDigest::of(bytes).to_string()[..16].to_owned()
}

pub(crate) struct Subject(Arc<CompiledPlugin>);

impl Subject {
    pub(crate) fn compile(component: &[u8], version: ExecutionVersion) -> Self {
        let plugin = ENGINE.compile_up_to(component, version).unwrap_or_else(|refusal| panic!("{refusal}"));
        assert_eq!(plugin.execution(), version, "the component does not support this version");
        Self(plugin)
    }

    /// Applies a command on a fresh instance.
    pub(crate) fn apply(&self, command: &[u8], limits: &GroupLimits) -> Call {
        let position = Position { index: 2, ordinal: 0, time_ms: TIME_MS };
        let store = Overlay::new(Arc::new(EmptyView), limits);
        let mut instance = self.0.start(&group(), limits).unwrap();
        instance.apply(position, &Bytes::copy_from_slice(command), store).unwrap().0
    }

    /// The replicated part of an outcome, as text.
    pub(crate) fn outcome(&self, call: &Call) -> String {
        let format_bytes = |bytes: &Bytes| match str::from_utf8(bytes) {
            Ok(text) if text.len() <= 32 && !text.contains(char::is_control) => format!("{text:?}"),
            _ => short_hash(bytes),
        };
        match &call.outcome {
            Outcome::Reply(reply) => format!("reply {} fuel {}", format_bytes(reply), call.fuel),
            Outcome::Rejection(rejection) => {
                format!("rejection {} fuel {}", format_bytes(rejection), call.fuel)
            }
            Outcome::Trapped(trap) if self.0.execution().depends_on_engine() => {
                format!("trap {:?}", trap.kind)
            }
            Outcome::Trapped(_) => "trap".to_owned(),
            other => panic!("a plugin cannot return {other:?}"),
        }
    }

    /// Returns, as text, the outcome and fuel of a command, the smallest fuel budget with which it does not
    /// trap, and the replica's digest.
    pub(crate) fn measure(&self, command: &[u8], limits: &GroupLimits) -> String {
        let call = self.apply(command, limits);
        let mut result = self.outcome(&call);
        if !is_trap(&call) {
            let suffices = |fuel_per_command| {
                !is_trap(&self.apply(command, &GroupLimits { fuel_per_command, ..limits.clone() }))
            };
            let budget = if self.0.execution().depends_on_engine() {
                find_smallest(call.fuel + 1, suffices)
            } else {
                assert!(
                    !suffices(call.fuel) && suffices(call.fuel + 1),
                    "success must depend on the total alone"
                );
                call.fuel + 1
            };
            result += &format!(" budget {budget}");
        }
        let entry = EntryBody::commands(TIME_MS, [Bytes::copy_from_slice(command)]);
        format!("{result} digest {}", self.digest([entry], limits))
    }

    /// The digest of a new replica that has applied these entries.
    pub(crate) fn digest(&self, log: impl IntoIterator<Item = EntryBody>, limits: &GroupLimits) -> String {
        let mut replica = InMemoryReplica::open(self.0.clone(), self.0.digest(), limits.clone()).unwrap();
        for entry in log {
            replica.append(entry).unwrap();
        }
        replica.replica.applied().digest.to_string()[..16].to_owned()
    }

    /// Returns the smallest depth for which the command `command(depth)` traps.
    pub(crate) fn least_trapping_depth(&self, command: impl Fn(u64) -> Vec<u8>) -> u64 {
        let limits = GroupLimits { fuel_per_command: 10_000_000_000, ..GroupLimits::default() };
        find_smallest(DEPTH_SEARCH_MAX, |depth| is_trap(&self.apply(&command(depth), &limits)))
    }
}

fn is_trap(call: &Call) -> bool {
    matches!(call.outcome, Outcome::Trapped(_))
}

/// Finds the smallest number from 1 to `max` that satisfies `condition`, by binary search.
fn find_smallest(max: u64, condition: impl Fn(u64) -> bool) -> u64 {
    on_plugin_stack(|| {
        assert!(condition(max), "the condition must hold at {max}");
        let (mut low, mut high) = (1, max);
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if condition(middle) { (low, middle) } else { (middle + 1, high) };
        }
        low
    })
}
