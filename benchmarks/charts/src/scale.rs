//! Implements the linear and logarithmic scales of chart axes.

use crate::{Axis, Unit};
use plotters::coord::{
    combinators::{IntoLogRange, LogCoord},
    ranged1d::{KeyPointHint, NoDefaultFormatting, Ranged, ValueFormatter},
    types::RangedCoordf64,
};
use std::ops::Range;

/// Maps the values of an axis to pixel positions, and formats its tick labels.
pub(crate) struct Scale {
    coordinates: Coordinates,
    unit: Unit,
}

enum Coordinates {
    Linear(RangedCoordf64),
    Logarithmic(LogCoord<f64>),
}

impl Scale {
    /// Creates a scale that covers `values`. Ignores values that are not finite, or not positive on a
    /// logarithmic axis.
    pub(crate) fn covering(axis: &Axis, values: impl Iterator<Item = f64>) -> Self {
        let is_plottable = |value: &f64| value.is_finite() && (!axis.is_logarithmic || *value > 0.0);
        let (min, max) = values
            .chain(axis.included_values.iter().copied())
            .filter(is_plottable)
            .fold((f64::INFINITY, f64::NEG_INFINITY), |(min, max), value| (min.min(value), max.max(value)));
        let range = if min < max {
            min..max
        } else if axis.is_logarithmic {
            1.0..10.0
        } else {
            0.0..f64::max(1.0, max)
        };
        let coordinates = if axis.is_logarithmic {
            Coordinates::Logarithmic(range.log_scale().into())
        } else {
            Coordinates::Linear(range.into())
        };
        Self { coordinates, unit: axis.unit }
    }
}

impl Ranged for Scale {
    type FormatOption = NoDefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, limit: (i32, i32)) -> i32 {
        match &self.coordinates {
            Coordinates::Linear(coordinates) => coordinates.map(value, limit),
            Coordinates::Logarithmic(coordinates) => coordinates.map(value, limit),
        }
    }

    fn key_points<Hint: KeyPointHint>(&self, hint: Hint) -> Vec<f64> {
        match &self.coordinates {
            Coordinates::Linear(coordinates) => coordinates.key_points(hint),
            Coordinates::Logarithmic(coordinates) => coordinates.key_points(hint),
        }
    }

    fn range(&self) -> Range<f64> {
        match &self.coordinates {
            Coordinates::Linear(coordinates) => coordinates.range(),
            Coordinates::Logarithmic(coordinates) => coordinates.range(),
        }
    }
}

impl ValueFormatter<f64> for Scale {
    fn format_ext(&self, value: &f64) -> String {
        self.unit.format(*value)
    }
}
