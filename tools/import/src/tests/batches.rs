//! Tests of how rows are packed into commands. The conformance and end-to-end tests cover the real plugins.

use super::*;
use crate::{Answer, Batches, Limits, Stop, Tally};

const LIMITS: Limits =
    Limits { fuel_per_command: 1_000_000, command_bytes_max: 1 << 20, events_per_command_max: 256 };

/// Imports rows whose routing keys are 0 and 1 in turn, and which are all queued for one range. `answer` gets the keys
/// of a command, and returns the reply or `None` for a trap, and the fuel.
fn import(
    count: u64,
    limits: Limits,
    mut answer: impl FnMut(&[u64]) -> (Option<Value>, u64),
) -> Result<Tally, Stop> {
    let (target, options) = (orders(), Options::default());
    let mut batches = Batches::new(&target, &options, limits);
    for key in 1..=count {
        let encoded = format!(r#",["{}",{key},{{}}]"#, key % 2).into();
        batches.push("range", Row { line: key, routing_key: (key % 2).to_string().into(), encoded });
    }
    while let Some(batch) = batches.take(1).pop() {
        assert!(batch.command.len() as u64 <= limits.command_bytes_max);
        let command: Value = serde_json::from_slice(&batch.command).unwrap();
        let keys: Vec<_> =
            command["args"]["rows"].as_array().unwrap().iter().map(|row| row[1].as_u64().unwrap()).collect();
        assert_eq!(batch.routing_key, (keys[0] % 2).to_string().as_bytes());
        let (reply, fuel) = answer(&keys);
        let reply = reply.map(|reply| reply.to_string());
        batches.settle(
            batch,
            reply.as_ref().map_or(Answer::Trapped("trap"), |reply| Answer::Reply(reply.as_bytes())),
            fuel,
        )?;
    }
    Ok(batches.tally)
}

fn added(keys: &[u64]) -> Value {
    keys.iter().map(|_| "added").collect()
}

#[test]
fn commands_grow_but_stay_within_the_limits() {
    let mut sizes = Vec::new();
    let tally = import(2000, LIMITS, |keys| {
        sizes.push(keys.len());
        (Some(added(keys)), 50_000 + 2_000 * keys.len() as u64)
    });
    assert_eq!(tally.unwrap().added, 2000);
    assert!(sizes.len() < 30 && sizes.iter().all(|rows| *rows < 150), "{sizes:?}");

    let tally =
        import(2000, Limits { command_bytes_max: 100, ..LIMITS }, |keys| (Some(added(keys)), 1)).unwrap();
    assert_eq!((tally.added, tally.bad, tally.bad_rows.len()), (999, 1001, 100));
}

#[test]
fn moved_rows_follow_in_order() {
    let mut stored = [Vec::new(), Vec::new()];
    let tally = import(500, LIMITS, |keys| {
        let is_own = |key: &u64| key % 2 == keys[0] % 2;
        stored[usize::from(keys[0] % 2 == 0)].extend(keys.iter().copied().filter(is_own));
        (Some(keys.iter().map(|key| if is_own(key) { "added" } else { "elsewhere" }).collect()), 1)
    });
    assert_eq!(tally.unwrap().added, 500);
    assert_eq!(stored, [1, 2].map(|first| Vec::from_iter((first..=500).step_by(2))));
    assert!(matches!(import(1, LIMITS, |_| (Some(json!(["elsewhere"])), 1)), Err(Stop::Rejected { .. })));
}

#[test]
fn traps_shrink_commands_until_one_row_is_to_blame() {
    let mut traps = 0;
    let tally = import(2000, LIMITS, |keys| {
        traps += usize::from(keys.len() > 40);
        ((keys.len() <= 40).then(|| added(keys)), 1)
    });
    assert_eq!((tally.unwrap().added, traps), (2000, 1));

    let mut in_a_row = 0;
    let stop = import(2000, LIMITS, |keys| {
        in_a_row = if keys.contains(&1500) { in_a_row + 1 } else { 0 };
        assert!(in_a_row <= 2);
        ((in_a_row == 0).then(|| added(keys)), 1)
    });
    assert_eq!(stop, Err(Stop::Trapped { line: 1500, message: "trap".into() }));
}

#[test]
fn refusals_name_the_field() {
    let mut verdicts = [
        json!({"code": "INVALID_ARGUMENTS", "message": "value.code: too short", "data": {"field": "value.code"}}),
        json!({"code": "DUPLICATE", "message": "taken", "data": {"table": "orders", "index": "byCode"}}),
        json!("kept"),
    ]
    .into_iter();
    let tally = import(3, LIMITS, |keys| (Some(verdicts.by_ref().take(keys.len()).collect()), 1)).unwrap();
    let rows: Vec<_> = tally.bad_rows.iter().map(ToString::to_string).collect();
    assert_start(
        &rows,
        &["line 1, code: too short", "line 2, code: taken", "line 3, key: the table or an earlier line"],
    );
}
