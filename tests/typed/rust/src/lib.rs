//! The Rust version of `probe`, the plugin with which every typed SDK is tested. `tests/typed/README.md`
//! specifies it.

#[cfg(test)]
mod tests;
mod values;

use quorate_typed::{
    Caller, Context, Cursor, Limit, Migration, Page, PageRequest, Table, Time, View, events, plugin,
    rejections,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use values::Values;

#[derive(Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
struct Row {
    value: String,
}

#[events]
#[derive(Debug, PartialEq)]
enum Event {
    Echoed(Box<Values>),
    /// A counter changed.
    Added {
        name: String,
        total: i64,
    },
    Ran {
        id: String,
        attempt: i64,
    },
}

#[rejections]
#[derive(Debug, PartialEq)]
enum Rejection {
    /// The total would be negative.
    #[message("the total would be {total}")]
    Negative {
        total: i64,
    },
    Refused,
}

struct Probe;

#[plugin(events = Event, rejections = Rejection)]
impl Probe {
    const ROWS: Table<(String, i64), Row> = Table::new("rows");
    const COUNTERS: Table<String, i64> = Table::new("counters");

    /// Emits and returns its arguments.
    #[command]
    fn echo(ctx: &mut Context<Self>, #[args] values: Values) -> Values {
        ctx.emit(Event::Echoed(values.clone().into()));
        values
    }

    #[query]
    fn native(_: &View, #[args] values: Values) -> String {
        values.native()
    }

    /// Adds to a counter, and returns its total.
    #[command]
    fn add(
        ctx: &mut Context<Self>,
        name: String,
        /// Negative to subtract.
        amount: i64,
    ) -> Result<i64, Rejection> {
        let total = Self::COUNTERS.get(ctx, &name).unwrap_or(0) + amount;
        Self::COUNTERS.put(ctx, &name, &total);
        ctx.emit(Event::Added { name, total });
        if total < 0 { Err(Rejection::Negative { total }) } else { Ok(total) }
    }

    #[command(routing_key = route)]
    fn fill(ctx: &mut Context<Self>, route: String, name: String, start: i64, count: i64, value: String) {
        let row = Row { value };
        for number in start..start + count {
            Self::ROWS.put(ctx, (&name, number), &row);
        }
    }

    #[command(routing_key = route)]
    fn remove(ctx: &mut Context<Self>, route: String, name: String, number: i64) {
        Self::ROWS.delete(ctx, (name, number));
    }

    #[query(routing_key = route)]
    fn get(ctx: &View, route: String, name: String, number: i64) -> Option<Row> {
        Self::ROWS.get(ctx, (name, number))
    }

    #[query(routing_key = route)]
    fn list(
        ctx: &View,
        route: String,
        name: Option<String>,
        #[serde(default)] reverse: bool,
        after: Option<Cursor>,
        limit: Option<Limit>,
    ) -> Page<(String, i64), Row> {
        let mut rows = Self::ROWS.scan(ctx).reverse(reverse);
        if let Some(name) = name {
            rows = rows.prefix(name);
        }
        rows.page(&PageRequest { after, limit })
    }

    #[command(routing_key = route)]
    fn plan(ctx: &mut Context<Self>, route: String, id: String, at: Time, failure: Option<String>) {
        ctx.schedule(&id, at, Self::call().run(&id, failure));
    }

    #[command(routing_key = route)]
    fn cancel(ctx: &mut Context<Self>, route: String, id: String) {
        ctx.cancel(&id);
    }

    #[scheduled]
    fn run(ctx: &mut Context<Self>, id: String, failure: Option<String>) -> Result<(), Rejection> {
        let attempt = i64::from(ctx.attempt());
        Self::ROWS.put(ctx, (&id, attempt), &Row { value: "ran".to_owned() });
        ctx.emit(Event::Ran { id, attempt });
        match failure.as_deref().filter(|_| attempt <= 2) {
            Some("reject") => Err(Rejection::Refused),
            Some("trap") => panic!("planned failure"),
            _ => Ok(()),
        }
    }

    #[command]
    fn sign(ctx: &mut Context<Self>) -> Option<Caller> {
        ctx.caller()
    }

    #[query]
    fn whoami(ctx: &View) -> Option<Caller> {
        ctx.caller()
    }

    #[command]
    fn crash(ctx: &mut Context<Self>) {
        ctx.info("about to crash");
        panic!("probe crashed");
    }

    #[migrate(version = 1)]
    fn migrate(state: &mut Migration, _from: u32) -> Result<(), String> {
        state.convert(&Self::ROWS, |_, old: Row| Row { value: old.value + "!" });
        Ok(())
    }
}
