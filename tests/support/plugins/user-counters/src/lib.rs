//! The plugin of `cargo xtask bench users`: counters whose methods are the same for users and tokens.

use quorate_typed::{Context, Table, View, plugin};

struct Counters;

#[plugin]
impl Counters {
    const ROWS: Table<i64, i64> = Table::new("rows");

    /// Adds 1 to a row, and returns its new value.
    #[command(access = [user, token])]
    fn increment(ctx: &mut Context<Self>, row: i64) -> i64 {
        let value = Self::ROWS.get(ctx, row).unwrap_or(0) + 1;
        Self::ROWS.put(ctx, row, &value);
        value
    }

    #[query(access = [user, token])]
    fn get(ctx: &View, row: i64) -> i64 {
        Self::ROWS.get(ctx, row).unwrap_or(0)
    }

    #[query(access = [user])]
    fn subject(ctx: &View) -> Option<String> {
        ctx.user().map(|user| user.subject)
    }
}
