//! pgbench's default transaction, and pages of its history. `../README.md` specifies the methods.

use quorate_typed::{Context, Entry, Limit, Page, PageRequest, Table, Time, View, plugin};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const TELLER_COUNT: u32 = 10;
const FILLER_BYTES: usize = 84;
const SUM_ROWS_MAX: usize = 500;

#[derive(Serialize, Deserialize, JsonSchema)]
struct Holder {
    bid: u32,
    balance: i64,
    filler: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Branch {
    bid: u32,
    balance: i64,
    filler: String,
    changes: u32,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Change {
    tid: u32,
    bid: u32,
    aid: u32,
    delta: i64,
    mtime: Time,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Line {
    id: u32,
    account: u32,
    amount: i64,
    time: Time,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Summed {
    Accounts,
    Tellers,
    Branches,
    History,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
struct Sum {
    total: i64,
    rows: u32,
    last: u32,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Plain {
    amount: i64,
    kind: String,
    note: String,
    fee: i64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Credit,
    Debit,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Rich {
    amount: u32,
    kind: Kind,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(default)]
    fee: u16,
}

struct Bank;

#[plugin]
impl Bank {
    const ACCOUNTS: Table<u32, Holder> = Table::new("accounts");
    const TELLERS: Table<u32, Holder> = Table::new("tellers");
    const BRANCHES: Table<u32, Branch> = Table::new("branches");
    const HISTORY: Table<u32, Change> = Table::new("history");
    const PLAIN: Table<u32, Plain> = Table::new("plain");
    const RICH: Table<u32, Rich> = Table::new("rich");

    #[command]
    fn load(ctx: &mut Context<Self>, first: u32, count: u32) {
        let empty = Holder { bid: 0, balance: 0, filler: " ".repeat(FILLER_BYTES) };
        for id in first..first + count {
            Self::ACCOUNTS.put(ctx, id, &empty);
            if id < TELLER_COUNT {
                Self::TELLERS.put(ctx, id, &empty);
            }
        }
        if first == 0 {
            Self::BRANCHES.put(ctx, 0, &Branch { bid: 0, balance: 0, filler: empty.filler, changes: 0 });
        }
    }

    #[command]
    fn transact(ctx: &mut Context<Self>, aid: u32, tid: u32, delta: i64) -> i64 {
        let mut add = |table: &Table<u32, Holder>, id: u32| {
            let mut row = table.get(ctx, id).expect("the account and the teller are loaded");
            row.balance += delta;
            table.put(ctx, id, &row);
            row.balance
        };
        let (balance, _) = (add(&Self::ACCOUNTS, aid), add(&Self::TELLERS, tid));
        let mut branch = Self::BRANCHES.get(ctx, 0).expect("the branch is loaded");
        Self::HISTORY.put(ctx, branch.changes, &Change { tid, bid: 0, aid, delta, mtime: ctx.time() });
        (branch.balance, branch.changes) = (branch.balance + delta, branch.changes + 1);
        Self::BRANCHES.put(ctx, 0, &branch);
        balance
    }

    #[query]
    fn statement(ctx: &View, first: u32) -> Page<u32, Change> {
        Self::HISTORY.scan(ctx).gte(first).page(&PageRequest::default())
    }

    #[query]
    fn lines(ctx: &View, first: u32) -> Vec<Line> {
        let line = |Entry { key, value }: Entry<u32, Change>| Line {
            id: key,
            account: value.aid,
            amount: value.delta,
            time: value.mtime,
        };
        Self::statement(ctx, first).rows.into_iter().map(line).collect()
    }

    #[query]
    fn sum(ctx: &View, table: Summed, first: u32) -> Sum {
        match table {
            Summed::Accounts => add_up(Self::ACCOUNTS.scan(ctx).gte(first).rows(), |row| row.balance),
            Summed::Tellers => add_up(Self::TELLERS.scan(ctx).gte(first).rows(), |row| row.balance),
            Summed::Branches => add_up(Self::BRANCHES.scan(ctx).gte(first).rows(), |row| row.balance),
            Summed::History => add_up(Self::HISTORY.scan(ctx).gte(first).rows(), |row| row.delta),
        }
    }

    #[command]
    fn swap_plain(ctx: &mut Context<Self>, id: u32, row: Plain) -> Option<Plain> {
        let previous = Self::PLAIN.get(ctx, id);
        Self::PLAIN.put(ctx, id, &row);
        previous
    }

    #[command]
    fn swap_rich(ctx: &mut Context<Self>, id: u32, row: Rich) -> Option<Rich> {
        let previous = Self::RICH.get(ctx, id);
        Self::RICH.put(ctx, id, &row);
        previous
    }

    #[query]
    fn page_plain(ctx: &View, limit: Limit) -> Page<u32, Plain> {
        Self::PLAIN.page(ctx, &PageRequest { after: None, limit: Some(limit) })
    }

    #[query]
    fn page_rich(ctx: &View, limit: Limit) -> Page<u32, Rich> {
        Self::RICH.page(ctx, &PageRequest { after: None, limit: Some(limit) })
    }

    #[query]
    fn values_plain(ctx: &View, limit: Limit) -> Vec<Plain> {
        Self::page_plain(ctx, limit).rows.into_iter().map(|entry| entry.value).collect()
    }

    #[query]
    fn values_rich(ctx: &View, limit: Limit) -> Vec<Rich> {
        Self::page_rich(ctx, limit).rows.into_iter().map(|entry| entry.value).collect()
    }
}

fn add_up<V>(rows: impl Iterator<Item = (u32, V)>, amount: fn(&V) -> i64) -> Sum {
    rows.take(SUM_ROWS_MAX).fold(Sum::default(), |sum, (key, row)| Sum {
        total: sum.total + amount(&row),
        rows: sum.rows + 1,
        last: key,
    })
}
