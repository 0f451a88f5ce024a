use quorate_typed::{Context, Page, PageRequest, Table, View, events, plugin, rejections};

#[events]
enum Event {
    /// A counter changed.
    Added { name: String, total: i64 },
}

#[rejections]
#[derive(Debug, PartialEq)]
enum Rejection {
    /// The total would be negative.
    Negative,
}

#[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
struct StoredCounter {
    value: i64,
}

struct Counters;

// `operators` lets `quorate group calls` retry and cancel failing calls.
#[plugin(events = Event, rejections = Rejection, operators)]
impl Counters {
    const COUNTERS: Table<String, i64> = Table::new("counters");

    /// Adds to a counter, and returns its total.
    #[command]
    fn add(ctx: &mut Context<Self>, name: String, amount: i64) -> Result<i64, Rejection> {
        let total = Self::COUNTERS.get(ctx, &name).unwrap_or(0) + amount;
        if total < 0 {
            return Err(Rejection::Negative);
        }
        Self::COUNTERS.put(ctx, &name, &total);
        ctx.emit(Event::Added { name, total });
        Ok(total)
    }

    /// Lists the counters by name.
    #[query]
    fn list(ctx: &View, #[args] page: PageRequest) -> Page<String, i64> {
        Self::COUNTERS.page(ctx, &page)
    }

    /// The invariant in simulation.toml: no counter is negative.
    #[query]
    fn valid(_ctx: &View, rows: Vec<StoredCounter>) -> bool {
        rows.into_iter().all(|row| row.value >= 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_typed::testing::Harness;

    #[test]
    fn a_counter_is_never_negative() {
        let (mut group, call) = (Harness::new(), Counters::call());
        assert_eq!(group.run(call.add("tea", 2)), Ok(2));
        assert_eq!(group.run(call.add("tea", -3)), Err(Rejection::Negative));
        assert_eq!(group.run(call.add("tea", 1)), Ok(3));
    }
}
