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
fn known() -> Vec<Bytes> {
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
type Odd = fn(&AtomicU64, &mut u64, Position) -> u64;

/// A plugin that replies with a number computed by `reply_fn`, which may be nondeterministic.
struct OddPlugin {
    kind: MachineKind,
    shared: Arc<AtomicU64>,
    odd: Odd,
}

impl Plugin for OddPlugin {
    fn kind(&self) -> MachineKind {
        self.kind
    }

    fn has_lifecycle(&self) -> bool {
        true
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(OddInstance { shared: self.shared.clone(), own: 0, odd: self.odd }))
    }
}

struct OddInstance {
    shared: Arc<AtomicU64>,
    own: u64,
    odd: Odd,
}

impl Instance for OddInstance {
    fn apply(&mut self, at: Position, _: &Bytes, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        let number = (self.odd)(&self.shared, &mut self.own, at);
        Ok((Call::of(Outcome::Reply(number.to_string().into())), store))
    }

    fn query(&mut self, _: Position, _: &Bytes, _: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        self.shared.fetch_add(1, Ordering::Relaxed);
        Ok(Call::of(Outcome::Reply(Bytes::new())))
    }

    fn save(
        &mut self,
        _: Position,
        mut sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        sink.write_all(&self.own.to_le_bytes())?;
        Ok(Ok(()))
    }

    fn load(
        &mut self,
        _: Position,
        mut source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        let mut bytes = [0; 8];
        source.read_exact(&mut bytes)?;
        self.own = u64::from_le_bytes(bytes);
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

fn try_odd(kind: MachineKind, odd: Odd) -> Result<DeterminismReport, DeterminismFailure> {
    let plugin = OddPlugin { kind, shared: Arc::default(), odd };
    check_determinism(Arc::new(plugin), PluginDigest::of(b"odd"), &derived_commands())
}

fn difference(kind: MachineKind, odd: Odd) -> super::Difference {
    match try_odd(kind, odd).expect_err("the plugin is nondeterministic") {
        DeterminismFailure::NotDeterministic(difference) => *difference,
        DeterminismFailure::Host(fault) => panic!("{fault}"),
    }
}

#[test]
fn it_is_told_whether_a_state_was_ever_loaded() {
    let report = |kind| {
        check_determinism(Arc::new(NativePlugin::new(kind)), PluginDigest::of(b"native"), &known())
            .unwrap_or_else(|why| panic!("{why}"))
    };
    assert_eq!(report(MachineKind::Memory).snapshot, Some(Ok(())));
    assert_eq!(report(MachineKind::Store).snapshot, None);
}

#[test]
fn a_plugin_that_does_as_it_should_passes() {
    for kind in [MachineKind::Memory, MachineKind::Store] {
        let plugin = Arc::new(NativePlugin::new(kind));
        let report = check_determinism(plugin, PluginDigest::of(b"native"), &known())
            .unwrap_or_else(|why| panic!("{why}"));
        assert_eq!((report.commands, report.trapped, report.rejected), (60, 10, 10), "{kind}");
    }
}

/// Computes a migration's result from a counter that all instances share, and the old state version.
type OddMigration = fn(&AtomicU64, u32) -> Result<(), CallFailure>;

/// A plugin that is deterministic except possibly in its migration.
struct OddlyMigrating {
    kind: MachineKind,
    shared: Arc<AtomicU64>,
    odd: OddMigration,
}

impl Plugin for OddlyMigrating {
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
        Ok(Box::new(OddlyMigratingInstance { shared: self.shared.clone(), odd: self.odd }))
    }
}

struct OddlyMigratingInstance {
    shared: Arc<AtomicU64>,
    odd: OddMigration,
}

impl Instance for OddlyMigratingInstance {
    fn apply(&mut self, _: Position, command: &Bytes, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        Ok((Call::of(Outcome::Reply(command.clone())), store))
    }

    fn query(&mut self, _: Position, _: &Bytes, _: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        Ok(Call::of(Outcome::Reply(Bytes::new())))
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
        Ok(((self.odd)(&self.shared, from), store))
    }

    fn migrate_memory(
        &mut self,
        _: Position,
        from: u32,
        _: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        Ok((self.odd)(&self.shared, from))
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

fn try_migration(kind: MachineKind, odd: OddMigration) -> Result<DeterminismReport, DeterminismFailure> {
    let plugin = OddlyMigrating { kind, shared: Arc::default(), odd };
    check_determinism(Arc::new(plugin), PluginDigest::of(b"odd"), &derived_commands())
}

#[test]
fn a_migration_is_tried_from_an_earlier_version_of_the_state() {
    let refuses: OddMigration = |_, from| match from {
        2 => Err(CallFailure::Refused("too old".into())),
        other => panic!("version {other}"),
    };
    for kind in [MachineKind::Memory, MachineKind::Store] {
        let plugin = Arc::new(NativePlugin::with_state_version(kind, 7));
        let report = check_determinism(plugin, PluginDigest::of(b"native"), &known())
            .unwrap_or_else(|why| panic!("{why}"));
        assert_eq!((report.commands, report.migration), (60, Some(Ok(()))), "{kind}");
        let report = try_migration(kind, refuses).unwrap_or_else(|why| panic!("{why}"));
        assert!(matches!(&report.migration, Some(Err(why)) if why.contains("too old")), "{report:?}");
    }
}

#[test]
fn a_migration_that_does_not_do_the_same_everywhere_is_found() {
    let odd: OddMigration = |shared, _| match shared.fetch_add(1, Ordering::Relaxed) {
        0 => Ok(()),
        _ => Err(CallFailure::Refused("once is enough".into())),
    };
    for kind in [MachineKind::Memory, MachineKind::Store] {
        let DeterminismFailure::NotDeterministic(found) = try_migration(kind, odd).expect_err("the migration is nondeterministic")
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
    checked.unwrap_or_else(|why| panic!("{why}"));
    logged
}

#[test]
fn what_a_plugin_logs_is_told_once_though_many_replicas_run_it() {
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
fn without_commands_there_is_nothing_to_find() {
    let plugin = Arc::new(NativePlugin::new(MachineKind::Memory));
    let report =
        check_determinism(plugin, PluginDigest::of(b"native"), &[]).unwrap_or_else(|why| panic!("{why}"));
    assert_eq!(report, DeterminismReport::default());
}

#[test]
fn positions_may_be_used() {
    let own: Odd = |_, _, at| at.index * 1_000 + u64::from(at.ordinal) + at.time_ms;
    for kind in [MachineKind::Memory, MachineKind::Store] {
        assert_eq!(
            try_odd(kind, own).unwrap_or_else(|why| panic!("{why}")).replied,
            derived_commands().len()
        );
    }
}

#[test]
fn memory_may_be_used_by_a_memory_machine_and_not_by_a_store_machine() {
    let count: Odd = |_, own, _| {
        *own += 1;
        *own
    };
    try_odd(MachineKind::Memory, count).unwrap_or_else(|why| panic!("{why}"));
    let found = difference(MachineKind::Store, count);
    assert_eq!((found.conditions, found.what), (Conditions::Repacked, "the outcome was"));
    assert_eq!(found.command, derived_commands()[found.number - 1]);
}

#[test]
fn what_comes_from_outside_is_found() {
    let outside: Odd = |shared, _, _| shared.fetch_add(1, Ordering::Relaxed);
    for kind in [MachineKind::Memory, MachineKind::Store] {
        let found = difference(kind, outside);
        assert_eq!((found.number, found.conditions), (1, Conditions::Disturbed));
        let message = found.to_string();
        assert!(
            message.starts_with("at command 1 (\"\") the outcome was the reply \"0\" in the first run, but"),
            "{message}"
        );
    }
}

#[test]
fn commands_are_derived_the_same_each_time_and_shown_without_control_characters() {
    assert_eq!(derived_commands(), derived_commands());
    assert_eq!(super::difference::shown(b"a\x1b[2J\n"), r#""a\x1b[2J\n""#);
}
