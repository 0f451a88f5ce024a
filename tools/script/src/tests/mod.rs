//! Tests of scripts with messages, on both kinds of machine.

mod actions;
mod plugin;

use crate::{PluginPath, PluginUnderTest, Script, run, run_resharding};
use plugin::SendingPlugin;
use quorate_replica::determinism::check_determinism;
use quorate_replica::ports::{GroupLimits, Plugin};
use quorate_replica_testing::NativePlugin;
use quorate_types::MachineKind::{Memory, Store};
use quorate_types::Partitioning::{Hashed, Ordered};
use quorate_types::PluginDigest;
use std::sync::Arc;

const TWO_GROUPS: &str = "groups = { east = {}, west = {} }";

fn subject(plugin: impl Plugin + 'static) -> PluginUnderTest {
    PluginUnderTest {
        plugin: Arc::new(plugin),
        digest: PluginDigest::of(b"native"),
        limits: GroupLimits::default(),
    }
}

fn script(groups: &str, steps: &str) -> Script {
    Script::parse(&format!("{groups}\n[[case]]\nname = 'c'\nsteps = [{steps}]")).unwrap()
}

#[track_caller]
fn assert_passes(script: &Script) {
    for kind in [Store, Memory] {
        let subject = subject(SendingPlugin(kind));
        run(&subject, script).unwrap();
        assert!(run_resharding(&subject, script, &[Ordered, Hashed]).unwrap() > 0);
    }
}

#[track_caller]
fn assert_fails(script: &Script, expected: &str) {
    let failure = run(&subject(SendingPlugin(Store)), script).unwrap_err()[0].to_string();
    assert!(failure.contains(expected), "{failure}");
}

#[test]
fn sends_checks_the_number_of_messages_and_each_given_field() {
    let sending =
        |sends: &str| script("", &format!("{{ key = 'a', apply = 'send b k t add', sends = [{sends}] }}"));
    let all = r#"{ origin = "a", to = "b", key = "k", command = "add", tag = "t" }"#;
    assert_passes(&sending(all));
    assert_passes(&sending("{}"));
    assert_fails(&sending(""), &format!("expected that the plugin sends nothing, found {all}"));
    assert_fails(&sending("{}, {}"), all);
    for field in ["origin", "to", "key", "command", "tag"] {
        assert_fails(
            &sending(&format!("{{ {field} = 'x' }}")),
            &format!(r#"sends {{ {field} = "x" }}, found"#),
        );
    }
}

#[test]
fn answer_gives_any_outcome_once() {
    for (answer, log) in [
        ("{ reply = 'yes' }", "reply(yes)"),
        ("{ rejection = { hex = '6e6f' } }", "rejection(no)"),
        ("'long-reply'", "long-reply()"),
        ("'trapped'", "trapped()"),
        ("'refused'", "refused()"),
        ("'unknown'", "unknown()"),
    ] {
        let steps = format!(
            "{{ key = 'a', apply = 'send b k a add' }}, {{ answer = {answer}, logs = ['info {log}'] }}"
        );
        assert_passes(&script("", &steps));
        let twice = script("", &format!("{steps}, {{ answer = 'unknown' }}"));
        assert_fails(&twice, "step 3 (answer unknown): the group has no pending message");
    }
}

#[test]
fn answer_selects_the_oldest_matching_message() {
    let steps = "{ key = 'b', entry = ['send z k b add', 'send z k - untagged'] },
        { key = 'a', apply = 'send y k a add' }, { restart = true },
        { answer = 'unknown', message = { command = 'untagged' }, answers = [] },
        { answer = 'unknown', events = ['b 1'] }, { answer = 'unknown', events = ['a 1'] }";
    assert_passes(&script("", steps));
    let steps = "{ apply = 'send b k a add' }, { answer = 'unknown', message = { to = 'c' } }";
    assert_fails(&script("", steps), r#"no pending message matches { to = "c" }; the oldest is"#);
}

#[test]
fn failed_answer_must_be_expected_and_leaves_the_message_pending() {
    let steps = "{ apply = 'send b k fail add' }, { answer = 'refused', rejected = 'not today' }";
    assert_passes(&script("", steps));
    assert_fails(
        &script("", &format!("{steps}, {{ answer = 'refused' }}")),
        "step 3 (answer refused): `answered` failed",
    );
}

#[test]
fn deliver_runs_messages_and_their_successors_oldest_first() {
    let steps = "{ group = 'west', key = 'a', apply = 'send east b a send west c b add' },
        { group = 'east', key = 'd', entry = ['send east e - add', 'send west f d wrong'] },
        { group = 'west', key = 'c', query = '', reply = '0' },
        { deliver = true, events = ['a 1', 'e 1', 'd 1', 'c 1', 'b 1'], sends = [{ origin = 'b' }], \
          answers = [{ reply = '' }, { reply = '1' }, { rejected = 'not today' }, { reply = '1' }], \
          logs = ['info reply()', 'info rejection(not today)', 'info reply(1)'] },
        { deliver = true, answers = [] },
        { group = 'west', key = 'c', query = '', reply = '1' },
        { group = 'east', key = 'c', query = '', reply = '0' }";
    assert_passes(&script(TWO_GROUPS, steps));
    assert_fails(&script(TWO_GROUPS, &steps.replace("'e 1'", "'e 2'")), "step 4 (deliver): expected that");
    assert_fails(
        &script(TWO_GROUPS, &steps.replace("reply = ''", "reply = 'x'")),
        "step 4 (deliver): call 1",
    );
    assert_fails(&script(TWO_GROUPS, &steps.replace("'0'", "'9'")), r#"step 3 (query "" in west)"#);
}

#[test]
fn groups_share_the_clock_and_the_caller() {
    let steps = "{ caller = { name = 'ada', role = 'write' } },
        { group = 'west', key = 'w', apply = 'arm 100' }, { group = 'east', key = 'e', apply = 'arm 100' },
        { group = 'west', apply = 'who', reply = 'acme/west 8 ada 1003' },
        { pass-ms = 99, events = ['e 2', 'w 2'] },
        { group = 'west', apply = 'send east k - who' },
        { deliver = true, reply = 'acme/east 7 group:west 1104' }";
    assert_passes(&script(TWO_GROUPS, steps));
}

#[test]
fn user_replaces_the_caller_for_one_step() {
    let steps = "{ caller = { name = 'shop', role = 'write' } },
        { user = 'ada', apply = 'who', reply = 'acme/seven 7 user:dev:ada 1001' },
        { apply = 'who', reply = 'acme/seven 7 shop 1002' },
        { user = { subject = 'b:c', issuer = 'login', claims.org = 'x' }, apply = 'who' }";
    let script = script("", steps);
    assert_passes(&script);
    assert_eq!(
        script.cases[0].users[&3],
        quorate_types::Caller::user("acme", "login", "b:c", r#"{"org":"x"}"#)
    );
}

#[test]
fn deliver_leaves_messages_to_endpoints_and_other_tenants_pending() {
    let steps = "{ key = 'a', entry = ['send endpoint:pay k a x', 'send other/seven k a x', 'send acme/seven k - add'] },
        { deliver = true, answers = [{ reply = '1' }] },
        { answer = 'refused', message = { to = 'other/seven' } },
        { answer = 'unknown', message = { to = 'endpoint:pay' } }";
    assert_passes(&script("", steps));
}

#[test]
fn typed_requests_are_compared_as_json() {
    let steps = r#"{ apply = 'send b k - {"method":"m","args":{"b":2,"a":1}}', sends = [{ command = { method = 'm', args = { a = 1, b = 2 } } }] }"#;
    assert_passes(&script("", steps));
    assert_fails(&script("", &steps.replace("a = 1", "a = 3")), "step 1");
}

#[test]
fn deliver_explains_why_it_cannot_finish() {
    for (command, expected) in [
        ("loop", "after 1000 deliveries"),
        ("send nowhere k - add", "from seven has no receiver"),
        ("send seven k fail add", "`answered` failed for the message"),
        ("send seven k - trap", "from seven: found a trap"),
    ] {
        assert_fails(&script("", &format!("{{ apply = '{command}' }}, {{ deliver = true }}")), expected);
    }
}

#[test]
fn expected_trap_of_a_receiver_is_reported_to_the_sender() {
    let steps = "{ key = 'a', apply = 'send seven k a trap' },
        { deliver = true, trapped = 'as asked', logs = ['info trapped()'] }";
    assert_passes(&script("", steps));
}

#[test]
fn other_plugin_receives_messages_and_need_not_reshard() {
    let steps = "{ key = 'a', apply = 'send numbers k a add n 5' }, { deliver = true, reply = '5' },
        { group = 'numbers', restart = true }, { group = 'numbers', apply = 'get-at n', reply = '5 at 3' }";
    let mut script = script("groups = { numbers = { component = 'n.wasm' }, tested = {} }", steps);
    assert_fails(&script, "the plugin of acme/numbers is not loaded");
    script.plugins.insert(PluginPath::Component("n.wasm".into()), subject(NativePlugin::new(Memory)));
    assert_passes(&script);
}

#[test]
fn resharding_detects_messages_that_depend_on_borders() {
    let subject = subject(SendingPlugin(Store));
    // The answer for the origin `b` uses the state of `a`. No request has the key `b`.
    let relay = "{ key = 'a', entry = ['add', 'send seven b - send seven c a add'] }, { deliver = true }";
    let direct =
        "{ key = 'a', apply = 'add' }, { key = 'b', apply = 'send x k a add' }, { answer = 'unknown' }";
    let bounds = "{ key = 'b', apply = 'send x k - add' }, { answer = 'unknown' },
        { key = 'b', apply = 'send x k - $bounds' }";
    for (steps, expected) in
        [(relay, "`answered` for"), (direct, "`answered` for"), (bounds, "sent { origin")]
    {
        let script = script("", steps);
        run(&subject, &script).unwrap();
        let failure = run_resharding(&subject, &script, &[Ordered]).unwrap_err()[0].to_string();
        assert!(failure.contains(expected), "{failure}");
    }
}

#[test]
fn determinism_check_accepts_a_plugin_that_fills_its_outbox() {
    for kind in [Store, Memory] {
        let PluginUnderTest { plugin, digest, .. } = subject(SendingPlugin(kind));
        let report = check_determinism(plugin, digest, &vec!["fill".into(); 40]).unwrap();
        assert_eq!((report.commands, report.replied, report.trapped), (40, 32, 0));
    }
}
