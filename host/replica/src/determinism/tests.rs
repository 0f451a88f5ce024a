//! Tests of the determinism check, with well-behaved and deliberately nondeterministic plugins.

use super::{
    Conditions, DeterminismFailure, DeterminismReport, check_determinism, check_determinism_and_log,
    derived_commands, log::CHUNK_COMMANDS,
};
use crate::{
    Overlay,
    ports::{
        Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, Outcome,
        Plugin, StoreView,
    },
    testing::NativePlugin,
};
use bytes::Bytes;
use quorate_types::{MachineKind, PluginDigest, Position};
use std::{
    io::{Read, Write},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// Returns commands that the native test plugin understands.
fn known_commands() -> Vec<Bytes> {
    let texts: Vec<String> = (0..60)
        .map(|number| match number % 6 {
            0 => "trap".into(),
            1 => "reject".into(),
            2 => "time".into(),
            3 => format!("emit topic {number}"),
            _ => format!("add n{} {number}", number % 5),
        })
        .collect();
    texts.into_iter().map(Bytes::from).collect()
}

/// Computes a probe plugin's reply from a counter that all instances share, the instance's own state, and the
/// position.
type ReplyFn = fn(&AtomicU64, &mut u64, Position) -> u64;

/// A plugin that replies with a number computed by `reply_fn`, which may be nondeterministic.
struct ProbePlugin {
    kind: MachineKind,
    shared: Arc<AtomicU64>,
    reply_fn: ReplyFn,
}

impl Plugin for ProbePlugin {
    fn kind(&self) -> MachineKind {
        self.kind
    }

    fn has_lifecycle(&self) -> bool {
        true
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(ProbeInstance { shared: self.shared.clone(), local_state: 0, reply_fn: self.reply_fn }))
    }
}

struct ProbeInstance {
    shared: Arc<AtomicU64>,
    local_state: u64,
    reply_fn: ReplyFn,
}

impl Instance for ProbeInstance {
    fn apply(&mut self, at: Position, _: &Bytes, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        let number = (self.reply_fn)(&self.shared, &mut self.local_state, at);
        Ok((Call::from_outcome(Outcome::Reply(number.to_string().into())), store))
    }

    fn query(&mut self, _: Position, _: &Bytes, _: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        self.shared.fetch_add(1, Ordering::Relaxed);
        Ok(Call::from_outcome(Outcome::Reply(Bytes::new())))
    }

    fn save(
        &mut self,
        _: Position,
        mut sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        sink.write_all(&self.local_state.to_le_bytes())?;
        Ok(Ok(()))
    }

    fn load(
        &mut self,
        _: Position,
        mut source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let mut bytes = [0; 8];
        source.read_exact(&mut bytes)?;
        self.local_state = u64::from_le_bytes(bytes);
        Ok(Ok(()))
    }

    fn lifecycle(
        &mut self,
        _: Position,
        _: &LifecycleEvent,
        _: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        Ok(Callback::default())
    }
}

fn check_probe(kind: MachineKind, reply_fn: ReplyFn) -> Result<DeterminismReport, DeterminismFailure> {
    let plugin = ProbePlugin { kind, shared: Arc::default(), reply_fn };
    check_determinism(Arc::new(plugin), PluginDigest::of(b"odd"), &derived_commands())
}

fn expect_difference(kind: MachineKind, reply_fn: ReplyFn) -> super::Difference {
    match check_probe(kind, reply_fn).expect_err("the plugin is nondeterministic") {
        DeterminismFailure::NotDeterministic(difference) => *difference,
        DeterminismFailure::Host(fault) => panic!("{fault}"),
    }
}

#[test]
fn report_shows_whether_save_and_load_were_checked() {
    let report = |kind| {
        check_determinism(Arc::new(NativePlugin::new(kind)), PluginDigest::of(b"native"), &known_commands())
            .unwrap_or_else(|error| panic!("{error}"))
    };
    assert_eq!(report(MachineKind::Memory).snapshot, Some(Ok(())));
    assert_eq!(report(MachineKind::Store).snapshot, None);
}

#[test]
fn deterministic_plugin_passes() {
    for kind in [MachineKind::Memory, MachineKind::Store] {
        let plugin = Arc::new(NativePlugin::new(kind));
        let report = check_determinism(plugin, PluginDigest::of(b"native"), &known_commands())
            .unwrap_or_else(|error| panic!("{error}"));
        assert_eq!((report.commands, report.trapped, report.rejected), (60, 10, 10), "{kind}");
    }
}

/// Computes a migration's result from a counter that all instances share, and the old state version.
type MigrateFn = fn(&AtomicU64, u32) -> Result<(), CallFailure>;

/// A plugin that is deterministic except possibly in its migration.
struct MigrationProbePlugin {
    kind: MachineKind,
    shared: Arc<AtomicU64>,
    migrate_fn: MigrateFn,
}

impl Plugin for MigrationProbePlugin {
    fn kind(&self) -> MachineKind {
        self.kind
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn state_version(&self) -> u32 {
        3
    }

    fn migrates(&self) -> bool {
        true
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(MigrationProbeInstance { shared: self.shared.clone(), migrate_fn: self.migrate_fn }))
    }
}

struct MigrationProbeInstance {
    shared: Arc<AtomicU64>,
    migrate_fn: MigrateFn,
}

impl Instance for MigrationProbeInstance {
    fn apply(&mut self, _: Position, command: &Bytes, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        Ok((Call::from_outcome(Outcome::Reply(command.clone())), store))
    }

    fn query(&mut self, _: Position, _: &Bytes, _: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        Ok(Call::from_outcome(Outcome::Reply(Bytes::new())))
    }

    fn save(&mut self, _: Position, _: Box<dyn Write + Send>) -> Result<Result<(), CallFailure>, HostFault> {
        Ok(Ok(()))
    }

    fn load(&mut self, _: Position, _: Box<dyn Read + Send>) -> Result<Result<(), CallFailure>, HostFault> {
        Ok(Ok(()))
    }

    fn migrate_store(
        &mut self,
        _: Position,
        from: u32,
        store: Overlay,
    ) -> Result<(Result<(), CallFailure>, Overlay), HostFault> {
        Ok(((self.migrate_fn)(&self.shared, from), store))
    }

    fn migrate_memory(
        &mut self,
        _: Position,
        from: u32,
        _: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        Ok((self.migrate_fn)(&self.shared, from))
    }

    fn lifecycle(
        &mut self,
        _: Position,
        _: &LifecycleEvent,
        _: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        Ok(Callback::default())
    }
}

fn check_migration(
    kind: MachineKind,
    migrate_fn: MigrateFn,
) -> Result<DeterminismReport, DeterminismFailure> {
    let plugin = MigrationProbePlugin { kind, shared: Arc::default(), migrate_fn };
    check_determinism(Arc::new(plugin), PluginDigest::of(b"odd"), &derived_commands())
}

#[test]
fn migration_is_checked_from_earlier_state_version() {
    let refuses: MigrateFn = |_, from| match from {
        2 => Err(CallFailure::Refused("too old".into())),
        other => panic!("version {other}"),
    };
    for kind in [MachineKind::Memory, MachineKind::Store] {
        let plugin = Arc::new(NativePlugin::with_state_version(kind, 7));
        let report = check_determinism(plugin, PluginDigest::of(b"native"), &known_commands())
            .unwrap_or_else(|error| panic!("{error}"));
        assert_eq!((report.commands, report.migration), (60, Some(Ok(()))), "{kind}");
        let report = check_migration(kind, refuses).unwrap_or_else(|error| panic!("{error}"));
        assert!(matches!(&report.migration, Some(Err(error)) if error.contains("too old")), "{report:?}");
    }
}

#[test]
fn nondeterministic_migration_is_detected() {
    let migrate_fn: MigrateFn = |shared, _| match shared.fetch_add(1, Ordering::Relaxed) {
        0 => Ok(()),
        _ => Err(CallFailure::Refused("once is enough".into())),
    };
    for kind in [MachineKind::Memory, MachineKind::Store] {
        let DeterminismFailure::NotDeterministic(found) =
            check_migration(kind, migrate_fn).expect_err("the migration is nondeterministic")
        else {
            panic!("expected a difference, not a host fault");
        };
        assert_eq!(found.conditions, Conditions::Disturbed);
        let message = found.to_string();
        assert!(
            message.contains("the subsequent migration succeeded in the first run, but failed"),
            "{message}"
        );
    }
}

/// Returns the log lines that checking a native memory machine reports.
fn logged(state_version: u32, commands: &[&'static str]) -> Vec<String> {
    let plugin = Arc::new(NativePlugin::with_state_version(MachineKind::Memory, state_version));
    let commands: Vec<Bytes> = commands.iter().copied().map(Bytes::from).collect();
    let mut logged = Vec::new();
    let checked = check_determinism_and_log(plugin, PluginDigest::of(b"native"), &commands, &mut |lines| {
        logged.extend(lines.iter().map(ToString::to_string));
    });
    checked.unwrap_or_else(|error| panic!("{error}"));
    logged
}

#[test]
fn log_lines_are_reported_once() {
    assert_eq!(logged(0, &["log one", "log two"]), ["info one", "info two", "info saving", "info loading"]);
    // The trap reloads the state, but the lines of that load are not reported again.
    let mut commands = vec!["add a 1"; CHUNK_COMMANDS];
    commands.extend(["trap", "log two"]);
    assert_eq!(
        logged(0, &commands),
        ["info saving", "info loading", "info two", "info saving", "info loading"]
    );
    assert_eq!(
        logged(2, &["log one", "add a 1"])[3..],
        ["info saving", "info migrating", "info saving", "info loading"]
    );
}

#[test]
fn empty_command_list_passes() {
    let plugin = Arc::new(NativePlugin::new(MachineKind::Memory));
    let report =
        check_determinism(plugin, PluginDigest::of(b"native"), &[]).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(report, DeterminismReport::default());
}

#[test]
fn plugin_that_replies_with_log_position_is_deterministic() {
    let from_position: ReplyFn = |_, _, at| at.index * 1_000 + u64::from(at.ordinal) + at.time_ms;
    for kind in [MachineKind::Memory, MachineKind::Store] {
        assert_eq!(
            check_probe(kind, from_position).unwrap_or_else(|error| panic!("{error}")).replied,
            derived_commands().len()
        );
    }
}

#[test]
fn only_memory_machine_may_keep_state_in_memory() {
    let count: ReplyFn = |_, own, _| {
        *own += 1;
        *own
    };
    check_probe(MachineKind::Memory, count).unwrap_or_else(|error| panic!("{error}"));
    let found = expect_difference(MachineKind::Store, count);
    assert_eq!((found.conditions, found.aspect), (Conditions::Repacked, "the outcome was"));
    assert_eq!(found.command, derived_commands()[found.number - 1]);
}

#[test]
fn state_shared_between_instances_is_detected() {
    let outside: ReplyFn = |shared, _, _| shared.fetch_add(1, Ordering::Relaxed);
    for kind in [MachineKind::Memory, MachineKind::Store] {
        let found = expect_difference(kind, outside);
        assert_eq!((found.number, found.conditions), (1, Conditions::Disturbed));
        let message = found.to_string();
        assert!(
            message.starts_with("at command 1 (\"\") the outcome was the reply \"0\" in the first run, but"),
            "{message}"
        );
    }
}

#[test]
fn generated_commands_are_reproducible_and_quoting_escapes_control_characters() {
    assert_eq!(derived_commands(), derived_commands());
    assert_eq!(super::difference::quote_bytes(b"a\x1b[2J\n"), r#""a\x1b[2J\n""#);
}
