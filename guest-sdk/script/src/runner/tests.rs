//! Tests of the script runner, with plugins in native code.

use super::*;
use quorate_replica::ports::{Callback, GroupInfo, Instance, LifecycleEvent, StoreView};
use quorate_replica_testing::NativePlugin;
use std::io::{Read, Write};

/// A faulty memory machine that counts its commands, but does not save the count.
struct Forgetful;

impl Plugin for Forgetful {
    fn kind(&self) -> MachineKind {
        MachineKind::Memory
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(Count(0)))
    }
}

struct Count(u64);

impl Instance for Count {
    fn apply(&mut self, at: Position, _: &Bytes, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        self.0 += 1;
        let reply = format!("{} at {}", self.0, at.index);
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
fn told(steps: &str) -> (Result<Summary, Vec<CaseFailure>>, Vec<String>) {
    let script = Script::parse(&format!("[[case]]\nname = 'talks'\nsteps = [{steps}]")).unwrap();
    let plugin = Arc::new(NativePlugin::with_state_version(MachineKind::Memory, 2));
    let subject = Subject { plugin, digest: PluginDigest::of(b"native"), limits: GroupLimits::default() };
    let mut told = Vec::new();
    let done = run_and_log(&subject, &script, &mut |log| {
        let lines: Vec<String> = log.lines.iter().map(ToString::to_string).collect();
        told.push(format!("{}: {}", log.heading(), lines.join(", ")));
    });
    (done, told)
}

#[test]
fn what_a_plugin_logs_is_told_of_each_step_when_all_goes_well() {
    let (done, told) = told(
        "{ entry = ['log one', 'log two'] }, { apply = 'add a 1' }, { checkpoint = true },
        { tell = 'leader-stop 3' }, { load = 'a 5', query = 'get a', reply = '5' },
        { migrate = 'a 5', from = 1, query = 'get a', reply = '50' }",
    );
    assert_eq!(done.unwrap().steps, 6);
    assert_eq!(
        told,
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
fn what_a_plugin_logged_is_told_of_the_step_that_fails_too() {
    let (done, told) = told("{ apply = 'log one', reply = '7' }, { apply = 'log two' }");
    assert_eq!(done.unwrap_err().len(), 1);
    assert_eq!(told, ["case \"talks\", step 1 (apply \"log one\"): info one"]);
}

#[test]
fn a_state_that_is_not_saved_is_found_without_a_checkpoint_in_the_script() {
    let steps = "{ apply = 'a', reply = '1 at 2' }, { apply = 'b', reply = '2 at 3' }";
    let script = Script::parse(&format!("[[case]]\nname = 'counts'\nsteps = [{steps}]")).unwrap();
    let digest = PluginDigest::of(b"forgetful");
    let subject = Subject { plugin: Arc::new(Forgetful), digest, limits: GroupLimits::default() };
    let failures = run(&subject, &script).unwrap_err();
    let [CaseFailure::AfterCheckpoints(found)] = failures.as_slice() else { panic!("{failures:?}") };
    let expected =
        r#"case "counts", step 2 (apply "b"): expected the reply "2 at 3", found the reply "1 at 3""#;
    assert_eq!(found.to_string(), expected);
}
