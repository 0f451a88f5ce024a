//! A plugin that uses as much storage and fuel as it is asked to, for tests and benchmarks of quotas.
//!
//! It counts its own work in the counters `rows`, `runs` and `outcomes`, which do not depend on the host's accounting.

mod work;

use quorate_typed::{Context, HttpRequest, HttpResponse, Outcome, Remote, Table, View, plugin};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// Work that repeats itself until `stop`.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
struct Task {
    /// The group to which each run sends the next. Without one, the next run is a scheduled call.
    via: Option<String>,
    rows: i64,
    steps: i64,
}

struct Careless;

#[plugin]
impl Careless {
    const COUNTERS: Table<String, i64> = Table::new("counters");
    const ROWS: Table<i64, String> = Table::new("rows");

    #[command(access = [user, token, group])]
    fn increment(ctx: &mut Context<Self>, name: String) -> i64 {
        Self::add(ctx, &name, 1)
    }

    /// Returns a counter. Also burns fuel, unless the counter is 0.
    #[query(access = [user, token])]
    fn get(ctx: &View, name: String, #[serde(default)] steps: i64) -> i64 {
        Self::COUNTERS.get(ctx, name).inspect(|_| work::burn(steps)).unwrap_or(0)
    }

    #[command(access = [user, token])]
    fn burn(_: &mut Context<Self>, steps: i64, #[serde(default)] padding: String) {
        drop(padding);
        work::burn(steps);
    }

    /// Adds rows of 100 kB.
    #[command]
    fn store(ctx: &mut Context<Self>, rows: i64) {
        for _ in 0..rows {
            let key = Self::add(ctx, "rows", 1);
            Self::ROWS.put(ctx, key, &"x".repeat(work::ROW_BYTES));
        }
    }

    /// Starts `count` loops.
    #[command]
    fn start(ctx: &mut Context<Self>, count: i64, task: Task) {
        Self::add(ctx, "started", 1);
        (0..count).for_each(|id| Self::repeat(ctx, id, task.clone()));
    }

    /// Ends all loops, and deletes all rows.
    #[command]
    fn stop(ctx: &mut Context<Self>) {
        (1..=Self::COUNTERS.get(ctx, "rows").unwrap_or(0)).for_each(|key| Self::ROWS.delete(ctx, key));
        Self::COUNTERS.delete(ctx, "rows");
        Self::COUNTERS.delete(ctx, "started");
    }

    #[command]
    fn run(ctx: &mut Context<Self>, id: i64, task: Task) {
        if Self::COUNTERS.get(ctx, "started").is_some() {
            Self::add(ctx, "runs", 1);
            Self::store(ctx, task.rows);
            work::burn(task.steps);
            Self::repeat(ctx, id, task);
        }
    }

    #[scheduled]
    fn tick(ctx: &mut Context<Self>, id: i64, task: Task) {
        Self::run(ctx, id, task);
    }

    /// Increments a counter of another group.
    #[command]
    fn send(ctx: &mut Context<Self>, to: String, name: String) {
        ctx.send(&to, Remote::<i64>::new("increment", None, &json!({"name": name})), None);
    }

    /// Makes `count` calls to the endpoint `pay`.
    #[command]
    fn pay(ctx: &mut Context<Self>, count: i64, path: String) {
        for _ in 0..count {
            ctx.fetch("pay", HttpRequest::new("POST", path.clone()), Self::call().paid());
        }
    }

    #[callback]
    fn paid(ctx: &mut Context<Self>, outcome: Outcome<HttpResponse>) {
        Self::add(ctx, "outcomes", matches!(outcome, Outcome::Applied(_)).into());
    }

    fn repeat(ctx: &mut Context<Self>, id: i64, task: Task) {
        match &task.via {
            Some(group) => {
                ctx.send(group, Remote::<()>::new("run", None, &json!({"id": id, "task": task})), None);
            }
            None => ctx.schedule(&id.to_string(), ctx.time(), Self::call().tick(id, task)),
        }
    }

    fn add(ctx: &mut Context<Self>, name: &str, amount: i64) -> i64 {
        let value = Self::COUNTERS.get(ctx, name).unwrap_or(0) + amount;
        Self::COUNTERS.put(ctx, name, &value);
        value
    }
}
