//! Draws the growth benchmark's results for the manual, with one column of charts per dimension.

use super::{Dimension, SettingResults};
use crate::figures::median;
use quorate_charts::{Axis, Bounds, Chart, Curve, Unit};

/// The size of a chart, in pixels.
const WIDTH: i32 = 250;
const HEIGHT: i32 = 210;
/// More columns would be too small to read on a page, so further dimensions wrap to new rows.
const COLUMNS_MAX: i32 = 3;

/// Extracts the value that a row of charts plots.
type Metric = fn(&SettingResults) -> f64;

/// Draws the throughput and memory of each setting, as SVG.
pub(super) fn draw(measured: &[(Dimension, Vec<SettingResults>)]) -> String {
    let throughput = Axis { name: "commands/s".to_owned(), is_logarithmic: true, ..Axis::default() };
    let memory =
        Axis { name: "memory".to_owned(), unit: Unit::Bytes, included_values: vec![0.0], ..Axis::default() };
    let rows: [(Axis, Metric); 2] = [
        (throughput, |figures| median(&figures.per_second)),
        (memory, |figures| median(&figures.resident_bytes)),
    ];
    let mut charts = Vec::new();
    for (row, (mut y, metric)) in (0..).zip(rows) {
        // All charts of a metric share the same y-axis, so that they can be compared.
        y.included_values.extend(measured.iter().flat_map(|(_, figures)| figures).map(metric));
        for (column, (dimension, figures)) in (0..).zip(measured) {
            let (left, top) = (column % COLUMNS_MAX * WIDTH, (column / COLUMNS_MAX * 2 + row) * HEIGHT);
            let place = Bounds { left, top, width: WIDTH, height: HEIGHT };
            let x = dimension.settings.iter().map(dimension.value_of);
            let points = x.zip(figures.iter().map(metric)).collect();
            let chart = Chart {
                title: dimension.title.clone(),
                x: Axis { unit: dimension.unit, is_logarithmic: true, ..Axis::default() },
                y: y.clone(),
                curves: vec![Curve { points, has_markers: true, ..Curve::default() }],
            };
            charts.push((place, chart));
        }
    }
    quorate_charts::draw(&charts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::growth::dimension;

    #[test]
    fn every_benchmark_setting_is_plotted_in_both_throughput_and_memory_charts() {
        let figures = |number: usize| SettingResults {
            warm_up_per_second: 10.0,
            per_second: vec![30.0, 20_000.0 / (number + 1) as f64, 1e6],
            per_entry: vec![1.0],
            resident_bytes: vec![1e8],
            peak_bytes: 2e8,
        };
        let [callers, groups, _, values, _] = dimension::defaults();
        let measured = [callers, groups, values, dimension::largest_state(1)].map(|dimension| {
            let figures: Vec<SettingResults> = (0..dimension.settings.len()).map(figures).collect();
            (dimension, figures)
        });
        let svg = draw(&measured);
        let settings: usize = measured.iter().map(|(_, figures)| figures.len()).sum();
        assert_eq!(svg.matches("<circle").count(), 2 * settings, "{svg}");
        for (dimension, _) in &measured {
            assert_eq!(svg.matches(&dimension.title).count(), 2, "{}: {svg}", dimension.title);
        }
        for text in ["commands/s", "10 k", "100 MB", "10 GB"] {
            assert!(svg.contains(text), "{text:?} is missing: {svg}");
        }
    }
}
