//! Tests of reconfigurations, which change a group's settings at one log entry, and of the rules of execution
//! version 2 that the replica implements.

use super::{
    activation::assert_reproducible,
    harness::{FUEL, Host, KINDS, commands_entry, limits, reply_text, trap_kind},
};
use crate::{
    Command, EntryBody, Order, Ticket,
    in_memory::InMemoryReplica,
    interception::{CallKind, InterceptedPlugin, Interceptor},
    ports::{HostFault, Instance, Outcome, StateDigest, TrapKind},
    tables::SessionAnswer,
    testing::NativePlugin,
};
use quorate_types::{ExecutionVersion, MachineKind, PluginDigest, Position, SettingsEdit};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

fn order(number: u64, execution: Option<ExecutionVersion>, limits: &[(&str, u64)]) -> EntryBody {
    let edit = SettingsEdit::new(execution, limits.iter().copied()).unwrap();
    EntryBody::Order { time_ms: 7, order: Order::Reconfigure { number, edit } }
}

fn compile(host: &Host, execution: ExecutionVersion) {
    host.disk
        .plugins
        .add(PluginDigest::of(b"native"), Arc::new(NativePlugin::new(host.kind).with_execution(execution)));
}

/// Creates a replica on execution version 1, whose node has compiled the plugin for every execution version.
fn host(kind: MachineKind) -> Host {
    let host = Host::new(kind);
    ExecutionVersion::ALL.into_iter().for_each(|execution| compile(&host, execution));
    host
}

/// Applies a control entry, and returns the reason if it fails.
fn failure(host: &mut Host, order: EntryBody) -> Option<String> {
    host.append(order).activation.expect("the control entry has an activation record").failure.clone()
}

#[test]
fn new_limits_take_effect_at_their_log_entry_even_during_replay() {
    let burn = format!("burn {}", 2 * FUEL);
    for kind in KINDS {
        let mut host = host(kind);
        host.apply(&["add a 1"]);
        assert_eq!(trap_kind(&host.apply_one(&burn)), Some(TrapKind::OutOfFuel));
        let raised = [("fuel_per_command", 3 * FUEL), ("fuel_per_query", 3 * FUEL)];
        assert_eq!(failure(&mut host, order(1, None, &raised)), None);
        assert_eq!(trap_kind(&host.apply_one(&burn)), None);
        assert_eq!(trap_kind(&host.query(&burn)), None, "the new limit applies to queries too");
        assert_eq!(reply_text(&host.apply_one("add a 1")), "2");
        assert_reproducible(&mut host);
        assert_eq!(trap_kind(&host.apply_one(&burn)), None, "the limits survive a restart");

        assert_eq!(failure(&mut host, order(2, None, &[("fuel_per_command", FUEL)])), None);
        assert_eq!(trap_kind(&host.apply_one(&burn)), Some(TrapKind::OutOfFuel));
        assert_eq!(trap_kind(&host.query(&burn)), None, "the other limits are unchanged");
        assert_reproducible(&mut host);
    }
}

#[test]
fn group_switches_to_another_version_of_execution_rules_and_back() {
    for kind in KINDS {
        let mut host = host(kind);
        for (number, execution) in [(1, ExecutionVersion::V2), (2, ExecutionVersion::V1)] {
            host.apply(&["add a 1", "trap"]);
            assert_eq!(failure(&mut host, order(number, Some(execution), &[])), None);
            host.apply(&["trap"]);
            assert_reproducible(&mut host);
            assert_eq!((host.replica.code().execution, host.get("a")), (execution, number.to_string()));
        }
    }
}

#[test]
fn duplicate_reconfiguration_is_ignored() {
    let mut host = host(MachineKind::Store);
    failure(&mut host, order(1, Some(ExecutionVersion::V2), &[]));
    failure(&mut host, order(2, Some(ExecutionVersion::V1), &[]));
    assert!(failure(&mut host, order(1, Some(ExecutionVersion::V2), &[])).is_some());
    assert_eq!(host.replica.code().execution, ExecutionVersion::V1);
}

#[test]
fn failed_save_or_load_keeps_the_old_settings() {
    for fault in ["break-save", "break-load"] {
        let mut host = host(MachineKind::Memory);
        host.apply(&["add a 1", fault]);
        assert!(
            failure(&mut host, order(1, Some(ExecutionVersion::V2), &[("fuel_per_command", 1)])).is_some()
        );
        assert_eq!(
            (host.replica.code().execution, &host.replica.applied().settings),
            (ExecutionVersion::V1, &None)
        );
        assert_eq!(reply_text(&host.apply_one("add a 1")), "2");
        assert_reproducible(&mut host);
    }
}

#[test]
fn replica_waits_until_plugin_is_compiled_for_new_execution_rules() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        let order = order(1, Some(ExecutionVersion::V2), &[]);
        assert_eq!(
            host.replica.missing_code_for(&order).map(|code| code.execution),
            Some(ExecutionVersion::V2)
        );
        compile(&host, ExecutionVersion::V2);
        assert_eq!(host.replica.missing_code_for(&order), None);
        assert_eq!(failure(&mut host, order), None);
        assert_eq!((host.replica.code().execution, host.get("a")), (ExecutionVersion::V2, "1".to_owned()));
    }
}

/// Returns the digest after applying a command twice: once without a session, and once in a session.
fn digest_after(kind: MachineKind, execution: ExecutionVersion, command: &str) -> StateDigest {
    let mut host = host(kind);
    failure(&mut host, order(1, Some(execution), &[]));
    let mut apply =
        |command| host.append(EntryBody::Commands { time_ms: 9, commands: vec![command] }).commands.remove(0);
    let Outcome::Session(SessionAnswer::Opened(opened)) =
        apply(Command::OpenSession { timeout_ms: 10_000, scope: 0 }).outcome
    else {
        panic!("no session was opened")
    };
    for ticket in [None, Some(Ticket { session: opened.session, sequence: 1, answered_below: 0 })] {
        apply(Command::ticketed(command.to_owned(), ticket));
    }
    host.replica.applied().digest
}

#[test]
fn trap_kind_affects_digest_only_under_execution_rules_v1() {
    for kind in KINDS {
        let are_equal =
            |execution, other| digest_after(kind, execution, "trap") == digest_after(kind, execution, other);
        assert!(!are_equal(ExecutionVersion::V1, "burn 99999"));
        assert!(are_equal(ExecutionVersion::V2, "burn 99999"));
        assert!(!are_equal(ExecutionVersion::V2, "reject"), "a trap still differs from other outcomes");
    }
}

#[derive(Clone, Default)]
struct CommandCount(Arc<AtomicU64>);

impl Interceptor for CommandCount {
    fn before(&self, request: CallKind, at: Position, _: &mut dyn Instance) -> Result<Position, HostFault> {
        self.0.fetch_add(matches!(request, CallKind::Command).into(), Ordering::Relaxed);
        Ok(at)
    }
}

#[test]
fn execution_rules_v2_retry_any_trap_on_reused_store_machine_instance() {
    for (execution, calls) in [(ExecutionVersion::V1, 2), (ExecutionVersion::V2, 3)] {
        let count = CommandCount::default();
        let plugin = Arc::new(NativePlugin::new(MachineKind::Store).with_execution(execution));
        let plugin = Arc::new(InterceptedPlugin { plugin, interceptor: count.clone() });
        let mut replica = InMemoryReplica::open(plugin, PluginDigest::of(b"native"), limits()).unwrap();
        replica.append(commands_entry(&["add a 1", "trap"])).unwrap();
        assert_eq!(count.0.load(Ordering::Relaxed), calls);
    }
}
