//! Renders line charts for the manual, with titles, axes, units and legends. One SVG can hold several charts.

mod scale;
mod unit;

pub use unit::Unit;

use plotters::{
    coord::Shift,
    prelude::{
        ChartBuilder, Color, DrawingArea, DrawingAreaErrorKind, IntoDrawingArea, IntoTextStyle, LineSeries,
        PathElement, RGBColor, SVGBackend, WHITE,
    },
    style::text_anchor::{HPos, Pos, VPos},
};
use scale::Scale;
use std::io;

/// Eight colors that color-blind readers can also distinguish.
const COLORS: [RGBColor; 8] = [
    RGBColor(0, 114, 178),
    RGBColor(213, 94, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(230, 159, 0),
    RGBColor(86, 180, 233),
    RGBColor(0, 0, 0),
    RGBColor(160, 160, 160),
];

const FONT: &str = "sans-serif";
/// Font sizes. `plotters` divides them by 1.24 to get pixels.
const TITLE_SIZE: i32 = 17;
const TEXT_SIZE: i32 = 14;
/// This and the following dimensions are in pixels.
const LINE_WIDTH: u32 = 2;
const MARKER_RADIUS: u32 = 3;
const MARGIN: i32 = 8;
/// Leaves space for the right half of the last tick label on the x axis.
const RIGHT_MARGIN: i32 = 16;
const TICK_LABELS_WIDTH: i32 = 52;
const TICK_LABELS_HEIGHT: i32 = 22;
const AXIS_NAME_HEIGHT: i32 = 18;
const LETTER_WIDTH: i32 = 6;
const LEGEND_LINE_HEIGHT: usize = 16;
const LEGEND_SAMPLE_WIDTH: i32 = 12;

/// The maximum number of tick labels on an axis.
const TICK_LABELS_MAX: usize = 5;

/// A set of curves that share their axes.
#[derive(Clone, Debug, Default)]
pub struct Chart {
    /// The heading above the chart.
    pub title: String,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// The data. Only curves that have a name appear in the legend.
    pub curves: Vec<Curve>,
}

/// An axis, whose range adapts to the values.
#[derive(Clone, Debug, Default)]
pub struct Axis {
    /// The axis label. Leave it empty if the chart's title makes it redundant.
    pub name: String,
    /// The unit of the tick labels.
    pub unit: Unit,
    /// Whether the scale is logarithmic rather than linear.
    pub is_logarithmic: bool,
    /// Values that the range must include even if no curve reaches them, such as 0.
    pub included_values: Vec<f64>,
}

/// A series of points, connected by a line.
#[derive(Clone, Debug, Default)]
pub struct Curve {
    /// The label in the legend. If it is empty, the curve has no legend entry.
    pub name: String,
    /// The points as `(x, y)`. A non-finite `y` leaves a gap in the line.
    pub points: Vec<(f64, f64)>,
    /// Whether to draw a marker at each point, which suits curves with few points.
    pub has_markers: bool,
}

/// The rectangle that a chart occupies in the image, in pixels.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bounds {
    /// The distance from the image's left edge.
    pub left: i32,
    /// The distance from the image's top edge.
    pub top: i32,
    /// The chart's width, including its legend.
    pub width: i32,
    /// The chart's height, including its title.
    pub height: i32,
}

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type DrawResult = Result<(), DrawingAreaErrorKind<io::Error>>;

/// Draws the charts into one SVG that is just large enough for all of them.
///
/// # Panics
/// If a chart does not fit into its bounds.
#[must_use]
pub fn draw(charts: &[(Bounds, Chart)]) -> String {
    let end =
        |edge: fn(&Bounds) -> i32| charts.iter().map(|(bounds, _)| edge(bounds)).max().unwrap_or_default();
    let (right, bottom) =
        (end(|bounds| bounds.left + bounds.width), end(|bounds| bounds.top + bounds.height));
    let size = (right.unsigned_abs(), bottom.unsigned_abs());
    let mut svg = String::new();
    draw_all(&SVGBackend::with_string(&mut svg, size).into_drawing_area(), charts)
        .expect("drawing into a string does not fail");
    svg
}

fn draw_all(area: &Area<'_>, charts: &[(Bounds, Chart)]) -> DrawResult {
    area.fill(&WHITE)?;
    for (Bounds { left, top, width, height }, chart) in charts {
        chart.draw(&area.clone().shrink((*left, *top), (*width, *height)), *width)?;
    }
    area.present()
}

impl Chart {
    fn draw(&self, area: &Area<'_>, width: i32) -> DrawResult {
        let area = area.titled(&self.title, (FONT, TITLE_SIZE))?;
        let (curves, legend) = area.split_horizontally(width - self.legend_width());
        self.draw_curves(&curves)?;
        self.draw_legend(&legend)
    }

    /// Returns the width that the longest curve name needs, or 0 if no curve has a name.
    fn legend_width(&self) -> i32 {
        let letters = self.curves.iter().map(|curve| curve.name.chars().count()).max();
        match letters.and_then(|letters| i32::try_from(letters).ok()) {
            None | Some(0) => 0,
            Some(letters) => LEGEND_SAMPLE_WIDTH + MARGIN + letters * LETTER_WIDTH,
        }
    }

    fn curves(&self) -> impl Iterator<Item = (&Curve, RGBColor)> {
        self.curves.iter().zip(COLORS.into_iter().cycle())
    }

    fn draw_curves(&self, area: &Area<'_>) -> DrawResult {
        let points = || self.curves.iter().flat_map(|curve| curve.points.iter().copied());
        let name_height = |axis: &Axis| if axis.name.is_empty() { 0 } else { AXIS_NAME_HEIGHT };
        let mut chart = ChartBuilder::on(area)
            .margin(MARGIN)
            .margin_right(RIGHT_MARGIN)
            .x_label_area_size(TICK_LABELS_HEIGHT + name_height(&self.x))
            .y_label_area_size(TICK_LABELS_WIDTH + name_height(&self.y))
            .build_cartesian_2d(
                Scale::covering(&self.x, points().map(|(x, _)| x)),
                Scale::covering(&self.y, points().map(|(_, y)| y)),
            )?;
        let mut mesh = chart.configure_mesh();
        mesh.x_labels(TICK_LABELS_MAX)
            .y_labels(TICK_LABELS_MAX)
            .max_light_lines(0)
            .label_style((FONT, TEXT_SIZE));
        if !self.x.name.is_empty() {
            mesh.x_desc(&self.x.name);
        }
        if !self.y.name.is_empty() {
            mesh.y_desc(&self.y.name);
        }
        mesh.draw()?;
        for (curve, color) in self.curves() {
            let style = color.filled().stroke_width(LINE_WIDTH);
            let marker_radius = if curve.has_markers { MARKER_RADIUS } else { 0 };
            for line in curve.points.split(|(_, y)| !y.is_finite()) {
                chart.draw_series(LineSeries::new(line.iter().copied(), style).point_size(marker_radius))?;
            }
        }
        Ok(())
    }

    fn draw_legend(&self, area: &Area<'_>) -> DrawResult {
        let text = (FONT, TEXT_SIZE).into_text_style(area).pos(Pos::new(HPos::Left, VPos::Center));
        let named = self.curves().filter(|(curve, _)| !curve.name.is_empty());
        for (y, (curve, color)) in (2 * MARGIN..).step_by(LEGEND_LINE_HEIGHT).zip(named) {
            let sample = vec![(0, y), (LEGEND_SAMPLE_WIDTH, y)];
            area.draw(&PathElement::new(sample, color.stroke_width(LINE_WIDTH)))?;
            area.draw_text(&curve.name, &text, (LEGEND_SAMPLE_WIDTH + MARGIN / 2, y))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn curves_are_drawn_with_optional_legend_and_markers_and_gaps_at_nan() {
        let points = vec![(1.0, 1.0), (2.0, 10.0), (3.0, f64::NAN), (4.0, 100.0), (5.0, 1_000.0)];
        let curve = |name: &str| Curve {
            name: name.to_owned(),
            points: points.clone(),
            has_markers: name.is_empty(),
        };
        for is_logarithmic in [false, true] {
            let chart = Chart {
                title: "What it costs".to_owned(),
                x: Axis { name: "callers".to_owned(), ..Axis::default() },
                y: Axis { unit: Unit::Seconds, is_logarithmic, ..Axis::default() },
                curves: vec![curve("one & two"), curve("")],
            };
            let bounds = Bounds { width: 400, height: 200, ..Bounds::default() };
            let svg = draw(&[(bounds, chart)]);
            for text in ["What it costs", "callers", "one &amp; two", "1 ks"] {
                assert!(svg.contains(text), "{text:?} is missing: {svg}");
            }
            let strokes = |color: &str| svg.matches(&format!("stroke=\"{color}\"")).count();
            assert_eq!(
                (strokes("#0072B2"), strokes("#D55E00")),
                (3, 2),
                "the named curve also appears in the legend: {svg}"
            );
            let markers =
                ["#0072B2", "#D55E00"].map(|color| svg.matches(&format!("fill=\"{color}\"")).count());
            assert_eq!(markers, [0, 4], "only the second curve has markers: {svg}");
            assert!(svg.trim_end().ends_with("</svg>"), "{svg}");
        }
    }

    #[test]
    fn empty_chart_has_axes() {
        let bounds = Bounds { width: 200, height: 120, ..Bounds::default() };
        let x = Axis { unit: Unit::Seconds, included_values: vec![0.0, 120.0], ..Axis::default() };
        let svg = draw(&[(bounds, Chart { x, ..Chart::default() })]);
        assert!(svg.contains("100 s"), "{svg}");
    }
}
