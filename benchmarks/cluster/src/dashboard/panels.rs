//! Draws the panels of a Grafana dashboard as SVG, without Grafana.

use quorate_charts::{Axis, Bounds, Chart, Curve, Unit};
use serde_json::Value;

/// The size of a cell in Grafana's layout grid, in pixels.
const COLUMN_WIDTH: u32 = 50;
const ROW_HEIGHT: u32 = 30;
/// The value of `$__rate_interval`. Grafana uses four times the scrape interval.
const RATE_INTERVAL: &str = "4s";
/// The interval between two samples of a series.
const STEP_SECONDS: f64 = 1.0;

/// Draws a dashboard's panels for the period from `start` to `end`, in seconds since the Unix epoch. `query`
/// returns the series of a PromQL expression.
pub(super) fn draw(dashboard: &[u8], start: u64, end: u64, query: impl Fn(&str) -> Vec<Value>) -> String {
    let dashboard: Value = serde_json::from_slice(dashboard).expect("a dashboard is JSON");
    let panels = dashboard["panels"].as_array().expect("a dashboard has panels").iter();
    let chart = |panel: &Value| {
        let targets = panel["targets"].as_array().expect("a panel has expressions").iter();
        Chart {
            title: text(&panel["title"]).to_owned(),
            x: Axis {
                unit: Unit::Seconds,
                included_values: vec![0.0, (end - start) as f64],
                ..Axis::default()
            },
            y: Axis { unit: unit(panel), included_values: vec![0.0], ..Axis::default() },
            curves: targets.flat_map(|target| curves(target, start as f64, &query)).collect(),
        }
    };
    // Rows are only headings, so their space stays empty.
    let charts =
        panels.filter(|panel| panel["type"] != "row").map(|panel| (panel_bounds(panel), chart(panel)));
    quorate_charts::draw(&charts.collect::<Vec<_>>())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string"))
}

fn panel_bounds(panel: &Value) -> Bounds {
    let pixels = |side: &str, size: u32| {
        let cells = panel["gridPos"][side].as_u64().expect("a panel has a grid position");
        i32::try_from(cells * u64::from(size)).expect("the position fits in i32")
    };
    Bounds {
        left: pixels("x", COLUMN_WIDTH),
        top: pixels("y", ROW_HEIGHT),
        width: pixels("w", COLUMN_WIDTH),
        height: pixels("h", ROW_HEIGHT),
    }
}

fn unit(panel: &Value) -> Unit {
    match text(&panel["fieldConfig"]["defaults"]["unit"]) {
        "short" => Unit::Count,
        "ops" => Unit::PerSecond,
        "s" => Unit::Seconds,
        "bytes" => Unit::Bytes,
        "percentunit" => Unit::Fraction,
        other => panic!("unsupported unit {other}"),
    }
}

fn curves(target: &Value, start: f64, query: &impl Fn(&str) -> Vec<Value>) -> Vec<Curve> {
    let expression = text(&target["expr"]).replace("$instance", ".*");
    let series = query(&expression.replace("$__rate_interval", RATE_INTERVAL));
    let name = |labels: &Value| {
        let labels = labels.as_object().into_iter().flatten();
        labels.fold(text(&target["legendFormat"]).to_owned(), |name, (label, value)| {
            name.replace(&format!("{{{{{label}}}}}"), text(value))
        })
    };
    let curve = |series: &Value| Curve {
        name: name(&series["metric"]),
        points: points(&series["values"], start),
        ..Curve::default()
    };
    series.iter().map(curve).collect()
}

/// Converts a series to `(seconds since start, value)` points. Inserts a NaN point where samples are missing,
/// to break the line.
fn points(values: &Value, start: f64) -> Vec<(f64, f64)> {
    let mut points: Vec<(f64, f64)> = Vec::new();
    for value in values.as_array().into_iter().flatten() {
        let second = value[0].as_f64().expect("a sample has a timestamp") - start;
        if points.last().is_some_and(|(last, _)| second - last > 1.5 * STEP_SECONDS) {
            points.push((second, f64::NAN));
        }
        points.push((second, text(&value[1]).parse().expect("a value is a number")));
    }
    points
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_panel_is_drawn_with_its_unit_and_its_series() {
        let dashboard = include_bytes!("../../../../observability/dashboard.json");
        let labels = json!({ "instance": "node 1", "peer": "2", "hop": "disk" });
        let series =
            json!({ "metric": labels, "values": [[1000, "1"], [1001, "NaN"], [1002.0, "2"], [1009, "3"]] });
        let svg = draw(dashboard, 1_000, 1_010, |expression| {
            assert!(!expression.contains('$'), "{expression}");
            vec![series.clone()]
        });
        let panels: Value = serde_json::from_slice(dashboard).expect("JSON");
        for panel in
            panels["panels"].as_array().expect("a list").iter().filter(|panel| panel["type"] != "row")
        {
            assert!(svg.contains(text(&panel["title"])), "{} is missing", panel["title"]);
        }
        assert!(svg.contains("node 1 to node 2") && !svg.contains("{{hop}}"), "labels are filled in");
    }

    #[test]
    fn series_has_gap_where_samples_are_missing() {
        let found = points(&json!([[100, "1"], [101, "2"], [105, "0.5"]]), 100.0);
        assert_eq!((found[0], found[1], found[3]), ((0.0, 1.0), (1.0, 2.0), (5.0, 0.5)));
        assert!(found[2].1.is_nan());
    }
}
