//! Tests of the script runner, with plugins in native code.

use super::*;
use bytes::Bytes;
use quorate_replica::Overlay;
use quorate_replica::ports::{
    CallFailure, Callback, GroupInfo, HostFault, Instance, LifecycleEvent, Outcome, StoreView,
};
use quorate_replica_testing::NativePlugin;
use quorate_types::Position;
use std::io::{Read, Write};

/// A faulty memory machine that counts its commands, but does not save the count.
struct NonSavingPlugin;

impl Plugin for NonSavingPlugin {
    fn kind(&self) -> MachineKind {
        MachineKind::Memory
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(CountingInstance(0)))
    }
}

struct CountingInstance(u64);

impl Instance for CountingInstance {
    fn apply(&mut self, position: Position, _: &Bytes, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        self.0 += 1;
        let reply = format!("{} at {}", self.0, position.index);
        Ok((Call::from_outcome(Outcome::Reply(reply.into())), store))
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

    fn lifecycle(
        &mut self,
        _: Position,
        _: &LifecycleEvent,
        _: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        Ok(Callback::default())
    }
}

/// Runs `steps` on a native plugin. Returns the result, and one formatted line for each step that logged.
fn run_with_logs(steps: &str) -> (Result<Summary, Vec<CaseFailure>>, Vec<String>) {
    let script = Script::parse(&format!("[[case]]\nname = 'talks'\nsteps = [{steps}]")).unwrap();
    let plugin = Arc::new(NativePlugin::with_state_version(MachineKind::Memory, 2));
    let subject =
        PluginUnderTest { plugin, digest: PluginDigest::of(b"native"), limits: GroupLimits::default() };
    let mut logs = Vec::new();
    let result = run_and_log(&subject, &script, &mut |log| {
        let lines: Vec<String> = log.lines.iter().map(ToString::to_string).collect();
        logs.push(format!("{}: {}", log.heading(), lines.join(", ")));
    });
    (result, logs)
}

#[test]
fn logs_are_reported_for_each_passing_step() {
    let (result, logs) = run_with_logs(
        "{ entry = ['log one', 'log two'] }, { apply = 'add a 1' }, { checkpoint = true },
        { tell = 'leader-stop 3' }, { load = 'a 5', query = 'get a', reply = '5' },
        { migrate = 'a 5', from = 1, query = 'get a', reply = '50' }",
    );
    assert_eq!(result.unwrap().steps, 6);
    assert_eq!(
        logs,
        [
            "case \"talks\", step 1 (an entry of 2 commands): info one, info two",
            "case \"talks\", step 3 (checkpoint): info saving, info loading",
            "case \"talks\", step 4 (tell LeaderStop { term: 3 }): info LeaderStop { term: 3 } with 1 numbers",
            "case \"talks\", step 5 (load \"a 5\"): info loading",
            "case \"talks\", step 6 (migrate \"a 5\" from version 1): info migrating",
            "case \"talks\", after the last step (restart): info loading",
        ]
    );
}

#[test]
fn upgrade_timer_fires_before_a_store_is_migrated() {
    let steps = "{ migrate-store = [], from = 1, query = 'get fired-2147483646', reply = '10' },
        { migrate-store = [['upgrade-flaw', '1']], from = 1, rejected = 'its upgrade timer failed: as asked' }";
    let script = Script::parse(&format!("[[case]]\nname = 'upgrades'\nsteps = [{steps}]")).unwrap();
    let plugin = Arc::new(NativePlugin::with_state_version(MachineKind::Store, 2).with_upgrade_timer());
    let subject =
        PluginUnderTest { plugin, digest: PluginDigest::of(b"native"), limits: GroupLimits::default() };
    assert_eq!(run(&subject, &script).unwrap().steps, 2);
}

#[test]
fn logs_are_reported_for_the_failing_step() {
    let (result, logs) = run_with_logs("{ apply = 'log one', reply = '7' }, { apply = 'log two' }");
    assert_eq!(result.unwrap_err().len(), 1);
    assert_eq!(logs, ["case \"talks\", step 1 (apply \"log one\"): info one"]);
}

#[test]
fn plugin_that_omits_state_from_save_is_detected_without_checkpoint_step_in_script() {
    let steps = "{ apply = 'a', reply = '1 at 2' }, { apply = 'b', reply = '2 at 3' }";
    let script = Script::parse(&format!("[[case]]\nname = 'counts'\nsteps = [{steps}]")).unwrap();
    let digest = PluginDigest::of(b"forgetful");
    let subject =
        PluginUnderTest { plugin: Arc::new(NonSavingPlugin), digest, limits: GroupLimits::default() };
    let failures = run(&subject, &script).unwrap_err();
    let [CaseFailure::AfterCheckpoints(failure)] = failures.as_slice() else { panic!("{failures:?}") };
    let expected =
        r#"case "counts", step 2 (apply "b"): expected the reply "2 at 3", found the reply "1 at 3""#;
    assert_eq!(failure.to_string(), expected);
}

#[test]
fn failed_save_or_load_is_detected_without_checkpoint_step_in_script() {
    for command in ["break-save", "break-load"] {
        let (result, _) = run_with_logs(&format!("{{ apply = '{command}' }}, {{ apply = 'mend' }}"));
        let failures = result.unwrap_err();
        let [CaseFailure::AfterCheckpoints(failure)] = failures.as_slice() else { panic!("{failures:?}") };
        let expected = format!("step 1 (apply \"{command}\"): failed to save or load the state");
        assert!(failure.to_string().contains(&expected), "{failure}");
    }
}
