//! Tests pages whose `after` has the form `START..END`.

use super::{
    orders::{self, Order},
    probe::{Probe, assert_invalid, request},
    tables::fill,
};
use serde_json::{Value, json};

/// The rows have the numbers from 0 to below this one.
const ROWS: i64 = 8;

/// A paged method, and how to change the row with a number.
struct Paged {
    method: &'static str,
    /// The bounds that admit only the rows from 2 to 5.
    bounds: fn() -> Value,
    put: fn(&mut Probe, i64),
    delete: fn(&mut Probe, i64),
}

const TABLE: Paged = Paged {
    method: "list",
    bounds: || json!({"gte": {"name": "n", "number": 2}, "lte": {"name": "n", "number": 5}}),
    put: |probe, number| fill(probe, "r", "n", number, 1, "v"),
    delete: |probe, number| {
        probe.command("remove", &json!({"route": "r", "name": "n", "number": number}));
    },
};

const INDEX: Paged = Paged {
    method: "ordersByStatus",
    bounds: || json!({"status": "s", "gte": "2", "lte": "5"}),
    put: |probe, total| {
        orders::put(&mut probe.replica, "r", total, &Order { total, ..Order::new("s", None) }).unwrap();
    },
    delete: |probe, id| orders::delete(&mut probe.replica, "r", id),
};

impl Paged {
    /// Returns the numbers of a page's rows, and its `next`.
    fn page(&self, probe: &mut Probe, args: &Value) -> (Vec<i64>, Option<String>) {
        let page = probe.query(self.method, args);
        let number = |row: &Value| row["key"].as_i64().or(row["key"][1].as_i64()).unwrap();
        let rows = page["rows"].as_array().unwrap();
        (rows.iter().map(number).collect(), page["next"].as_str().map(str::to_owned))
    }

    /// Puts the rows, and returns the cursor of each.
    fn fill(&self, probe: &mut Probe) -> Vec<String> {
        (0..=ROWS).for_each(|number| (self.put)(probe, number));
        let cursor = |limit| self.page(probe, &json!({"route": "r", "limit": limit})).1.unwrap();
        let cursors = (1..=ROWS).map(cursor).collect();
        (self.delete)(probe, ROWS);
        cursors
    }

    /// Follows the cursors from `start` to `end`, and returns the numbers of each page.
    fn pages(&self, probe: &mut Probe, mut args: Value, start: &str, end: &str) -> Vec<Vec<i64>> {
        let (mut pages, mut start) = (Vec::new(), Some(start.to_owned()));
        while let Some(cursor) = start {
            assert!(pages.len() < 100, "the pages do not end");
            args["after"] = json!(format!("{cursor}..{end}"));
            let (rows, next) = self.page(probe, &args);
            pages.push(rows);
            start = next;
        }
        pages
    }
}

pub(super) fn pages_end_at_a_cursor(probe: &mut Probe) {
    for paged in [TABLE, INDEX] {
        let cursors = paged.fill(probe);
        let cursor = |number: i64| &*cursors[usize::try_from(number).unwrap()];
        // The cursor of a deleted row still marks its position.
        (paged.delete)(probe, 4);
        for (reverse, is_bounded) in [(false, false), (false, true), (true, false), (true, true)] {
            let mut args = if is_bounded { (paged.bounds)() } else { json!({}) };
            (args["route"], args["reverse"], args["limit"]) = (json!("r"), json!(reverse), json!(2));
            let sign = if reverse { -1 } else { 1 };
            let starts = [None, Some(1), Some(4), Some(6)];
            for (start, end) in starts.into_iter().flat_map(|start| [0, 1, 4, 5, 7].map(|end| (start, end))) {
                let mut rows: Vec<_> = (0..ROWS)
                    .filter(|row| *row != 4 && (!is_bounded || (2..=5).contains(row)))
                    .filter(|row| start.is_none_or(|start| sign * row > sign * start))
                    .filter(|row| sign * row <= sign * end)
                    .collect();
                rows.sort_by_key(|row| sign * row);
                let expected = if rows.is_empty() { vec![&rows[..]] } else { rows.chunks(2).collect() };
                let found = paged.pages(probe, args.clone(), start.map_or("", cursor), cursor(end));
                assert_eq!(found, expected, "{} {args} from {start:?} to {end}", paged.method);
            }
        }

        let too_long = format!("..{}", "A".repeat(8000));
        for form in ["..", "#..", "#..?", "?..#", "#...#", "..#..#", &too_long] {
            let after = form.replace('#', cursor(0));
            let request = request(paged.method, &json!({"route": "r", "after": after}));
            assert_invalid(&probe.replica.query(&request).unwrap(), "after");
        }
    }
}

/// Otherwise, a live page would rerun after changes to the pages that follow it.
pub(super) fn pages_read_nothing_beyond_their_end(probe: &mut Probe) {
    for paged in [TABLE, INDEX] {
        let cursors = paged.fill(probe);
        for (reverse, last, beyond) in [(false, 3, 4), (true, 3, 2)] {
            let args = json!({"route": "r", "reverse": reverse, "after": format!("..{}", cursors[3])});
            let replica = probe.replica.replica();
            let (call, reads) = replica
                .read_point()
                .unwrap()
                .record_reads(|point| replica.observer().query(point, &request(paged.method, &args)));
            call.unwrap();
            for (number, is_read) in [(last, true), (beyond, false)] {
                let mut changed = probe.replica.pairs();
                (paged.delete)(probe, number);
                let kept = probe.replica.pairs();
                changed.retain(|key, _| !kept.contains_key(key));
                (paged.put)(probe, number);
                let reruns = changed.keys().any(|key| reads.iter().any(|read| read.keys.contains(key)));
                assert_eq!(reruns, is_read, "{} {args}, row {number}", paged.method);
            }
        }
    }
}
