//! Tests of the types of lookups, and of the ways in which a method receives the errors of indexes.

use super::state;
use quorate_typed::{
    Context, Index, IndexError, IndexField, Table, Time, Uint64, UniqueIndex, View, plugin, rejections,
    testing::Harness,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema, IndexField)]
#[serde(rename_all = "kebab-case")]
enum Status {
    /// A documented variant has another schema.
    OnHold,
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema, IndexField)]
struct Serial(Uint64);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Task {
    status: Option<Status>,
    due_at: Time,
    serial: Serial,
    urgent: bool,
    title: String,
}

#[rejections]
#[derive(Debug, PartialEq)]
enum Rejection {
    Later,
    #[index]
    Index(IndexError),
}

struct Tasks;

#[plugin(rejections = Rejection)]
impl Tasks {
    const TASKS: Table<u32, Task> = Table::new("tasks");
    const BY_ALL: Index<u32, Task, (Status, Time, Serial, bool, String)> =
        Self::TASKS.index("byAll", &["status", "dueAt", "serial", "urgent", "title"]);
    const BY_SERIAL: UniqueIndex<u32, Task, Serial> = Self::TASKS.unique_index("bySerial", &["serial"]);

    #[command]
    fn put(ctx: &mut Context<Self>, id: u32, task: Task) {
        Self::TASKS.put(ctx, id, &task);
    }

    #[command]
    fn put_and_reject(ctx: &mut Context<Self>, id: u32, task: Task) -> Result<(), Rejection> {
        Self::TASKS.put(ctx, id, &task);
        Err(Rejection::Later)
    }

    #[command]
    fn plan(ctx: &mut Context<Self>, id: u32, task: Task) {
        ctx.schedule("put", ctx.time(), Self::call().put_later(id, task));
    }

    #[scheduled(name = "putLater")]
    fn put_later(ctx: &mut Context<Self>, id: u32, task: Task) {
        Self::TASKS.put(ctx, id, &task);
    }

    #[query]
    fn find(ctx: &View, serial: Serial) -> Result<Option<u32>, Rejection> {
        Ok(Self::BY_SERIAL.get(ctx, serial)?.map(|(id, _)| id))
    }

    #[query]
    fn ranges(ctx: &View) -> Result<[Vec<u32>; 4], Rejection> {
        let (due_at, large) = (Time::default(), Serial(Uint64(1 << 63)));
        let scans = [
            Self::BY_ALL.scan(ctx)?,
            Self::BY_ALL.scan(ctx)?.prefix((Status::OnHold, due_at)),
            Self::BY_ALL.scan(ctx)?.gte((Status::OnHold, due_at, large, true)),
            Self::BY_ALL.scan(ctx)?.lt((Status::OnHold, due_at, large, true, "")).reverse(true),
        ];
        Ok(scans.map(|scan| scan.rows().map(|(id, _)| id).collect()))
    }
}

fn task(status: Option<Status>, serial: u64) -> Task {
    Task {
        status,
        due_at: Time::default(),
        serial: Serial(Uint64(serial)),
        urgent: true,
        title: String::new(),
    }
}

#[test]
fn lookups_take_the_types_of_the_fields() {
    let (mut group, call) = (Harness::new(), Tasks::call());
    let (on_hold, done) = (Some(Status::OnHold), Some(Status::Done));
    let tasks =
        [task(on_hold, u64::MAX), task(on_hold, 1 << 63), task(on_hold, 5), task(done, 6), task(None, 7)];
    (0..).zip(tasks).for_each(|(id, task)| group.run(call.put(id, task)).unwrap());
    assert_eq!(group.run(call.ranges()), Ok([vec![3, 2, 1, 0], vec![2, 1, 0], vec![1, 0], vec![2, 3]]));
    for (serial, id) in [(u64::MAX, Some(0)), (7, Some(4)), (8, None)] {
        assert_eq!(group.run(call.find(Serial(Uint64(serial)))), Ok(id));
    }
}

#[test]
fn a_refused_put_rejects_the_call() {
    let (mut group, call) = (Harness::new(), Tasks::call());
    assert_eq!(group.run(call.put_and_reject(0, task(None, 1))), Err(Rejection::Later));
    assert_eq!(state(&mut group), None);
    group.run(call.put(0, task(None, 1))).unwrap();
    assert!(state(&mut group).is_some());

    let duplicate = || Err(IndexError::Duplicate { table: "tasks".into(), index: "bySerial".into() }.into());
    assert_eq!(group.run(call.put(1, task(None, 1))), duplicate());
    assert_eq!(group.run(call.put_and_reject(1, task(None, 1))), duplicate());
    let long = Task { title: "x".repeat(4096), ..task(Some(Status::Done), 2) };
    let too_long = IndexError::KeyTooLong { table: "tasks".into(), index: "byAll".into() };
    assert_eq!(group.run(call.put(1, long)), Err(Rejection::Index(too_long)));

    group.run(call.plan(1, task(None, 1))).unwrap();
    let rejection = group.advance(Duration::from_millis(100)).remove(0).rejection_text();
    assert!(
        rejection.contains(r#""code":"DUPLICATE","data":{"index":"bySerial","table":"tasks"}"#),
        "{rejection}"
    );
}
