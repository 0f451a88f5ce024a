//! Tests of script parsing.

use super::*;
use quorate_types::MemberRole;

fn parse_step(text: &str) -> Result<(Step, Expected), String> {
    let script = Script::parse(&format!("[[case]]\nname = 'c'\nsteps = [{text}]"));
    script.map(|mut script| script.cases.remove(0).steps.remove(0)).map_err(|error| error.to_string())
}

#[test]
fn step_parses_into_action_and_expectations() {
    let (parsed, expected) = parse_step("{ apply = 'add 5', reply = '5', events = ['changed 5'] }").unwrap();
    assert_eq!(parsed, Step::Apply(vec!["add 5".into()]));
    assert_eq!(expected.outcomes, Some(vec![ExpectedOutcome::Reply("5".into())]));
    assert_eq!(expected.events, Some(vec!["changed 5".into()]));
    let (parsed, expected) =
        parse_step("{ entry = ['a', 'b'], answers = [{ rejected = 'no' }, { trapped = '' }] }").unwrap();
    assert_eq!(parsed, Step::Apply(vec!["a".into(), "b".into()]));
    assert_eq!(
        expected.outcomes,
        Some(vec![ExpectedOutcome::Rejected("no".into()), ExpectedOutcome::Trapped(String::new())])
    );
    let (parsed, _) = parse_step("{ migrate-store = [['a', '1']], from = 2, query = 'b' }").unwrap();
    let pairs = [("a".into(), "1".into())].into();
    assert_eq!(
        parsed,
        Step::Migrate { state: PreviousState::Pairs(pairs), from: 2, query: Some("b".into()) }
    );
    let (parsed, _) = parse_step("{ tell = 'configuration-committed 9 voters 1 learners 3' }").unwrap();
    let Step::Lifecycle(LifecycleEvent::ConfigurationCommitted { index: 9, members }) = parsed else {
        panic!("{parsed:?}")
    };
    assert_eq!(
        members.iter().map(|member| member.role).collect::<Vec<_>>(),
        [MemberRole::Voter, MemberRole::Learner]
    );
}

#[test]
fn typed_requests_and_results_are_written_in_toml() {
    let (parsed, expected) =
        parse_step("{ apply = { method = 'plan', args = { at = 2026-01-02T03:04:05Z } }, result = [1] }")
            .unwrap();
    assert_eq!(parsed, Step::Apply(vec![r#"{"method":"plan","args":{"at":"2026-01-02T03:04:05Z"}}"#.into()]));
    assert_eq!(expected.outcomes, Some(vec![ExpectedOutcome::Result(serde_json::json!([1]))]));
    assert!(parse_step("{ apply = { method = 'plan', arg = {} } }").is_err());
    assert!(parse_step("{ apply = { method = 'plan' }, result = 1, code = 'A' }").is_err());
}

#[test]
fn invalid_step_is_refused_with_its_location() {
    for (text, expected) in [
        ("{ }", "has no action"),
        ("{ apply = 'a', query = 'b' }", "more than one action"),
        ("{ apply = 'a', reply = 'b', rejected = 'c' }", "only one of `reply`"),
        ("{ apply = 'a', saved = 'b' }", "`saved` is not allowed in this kind of step"),
        ("{ restart = true, reply = 'b' }", "an expected outcome is not allowed in this kind of step"),
        ("{ tell = 'dance' }", "invalid lifecycle callback \"dance\""),
        ("{ tell = 'leader-start' }", "invalid lifecycle callback"),
        ("{ apply = { hex = '0' } }", "hexadecimal"),
        ("{ migrate = 'a' }", "missing `from`"),
        ("{ migrate = 'a', migrate-store = [], from = 1 }", "only one of `migrate`"),
        ("{ query = 'a', from = 1 }", "only for `migrate`"),
        ("{ load = 'a', migrate = 'b', from = 1 }", "more than one action"),
        ("{ split = 'a' }", "not sharded"),
        ("{ check = true, skip = 1 }", "`skip` is only for"),
        ("{ complete = { to = 'a' }, response = { status = 200 } }", "`response` is only for"),
        ("{ aply = 'a' }", "unknown field `aply`"),
        ("{ entry = ['a'], answers = [{}] }", "an answer is empty"),
        ("{ query = 'a', sends = [] }", "`sends` is not allowed"),
        ("{ answer = 'unknown', sends = [] }", "`sends` is not allowed"),
        ("{ apply = 'a', sends = ['b'] }", "a table with any of `origin`"),
        ("{ apply = 'a', sends = [{ to = 'a/b/c' }] }", "TENANT/GROUP"),
        ("{ apply = 'a', message = {} }", "only for `answer`"),
        ("{ apply = 'a', deliver = true }", "more than one action"),
        ("{ answer = 'reply' }", "`answer` must be { reply = BYTES }"),
        ("{ answer = { reply = 'a', rejection = 'b' } }", "`answer` must be"),
        ("{ answer = { reply = { repeat = 'a', times = 32769 } } }", "at most 32768 bytes"),
        ("{ deliver = true, group = 'seven' }", "remove `group`"),
        ("{ apply = 'a', group = 'b' }", "no group \"b\"; set `group` to one of: seven"),
    ] {
        let error = parse_step(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
    assert!(parse_step("{ }").unwrap_err().starts_with("case \"c\", step 1: "));
    assert!(matches!(Script::parse(""), Err(ScriptError::Empty)));
}

#[test]
fn routing_key_is_allowed_only_on_requests() {
    let parse = |step: &str| {
        Script::parse(&format!("[[case]]\nname = 'a'\nsteps = [{{ apply = 'a' }}, {{ {step} }}]"))
    };
    assert_eq!(parse("query = 'q', key = ''").unwrap().cases[0].routing_keys, [(1, Bytes::new())].into());
    for (step, expected) in [
        ("pass-ms = 1, key = 'k'", "`key` is only for"),
        ("load = '', query = 'q', key = 'k'", "`key` is only for"),
        ("apply = 'a', key = { repeat = 'k', times = 4097 }", "at most 4096 bytes"),
    ] {
        assert!(parse(step).unwrap_err().to_string().contains(expected), "{step}");
    }
}

#[test]
fn invalid_groups_are_refused() {
    let too_many: Vec<_> = (0..17).map(|number| format!("g{number} = {{}}")).collect();
    for (groups, expected) in [
        ("", "at least one group"),
        ("a = { limits = { fuel = 1 } }", "unknown limit"),
        ("a = { limits = { fuel_per_command = 1 } }", "fuel_per_command"),
        ("a = { source = 'a', component = 'a' }", "only one of `component` and `source`"),
        ("a = 'a.wasm'", "{ component = FILE }"),
        ("'acme/a' = {}", "without its tenant"),
        ("a = {}, b = {}", "step 1: several groups run the plugin under test; set `group` to one of: a, b"),
        (&too_many.join(","), "at most 16 groups"),
    ] {
        let text = format!("groups = {{ {groups} }}\n[[case]]\nname = 'c'\nsteps = [{{ apply = 'a' }}]");
        let error = Script::parse(&text).unwrap_err().to_string();
        assert!(error.contains(expected), "{groups}: {error}");
    }
}
