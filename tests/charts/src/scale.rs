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
    places: Places,
    unit: Unit,
}

enum Places {
    Linear(RangedCoordf64),
    Logarithmic(LogCoord<f64>),
}

impl Scale {
    /// Creates a scale that covers `values`. Ignores values that are not finite, or not positive on a
    /// logarithmic axis.
    pub(crate) fn of(axis: &Axis, values: impl Iterator<Item = f64>) -> Self {
        let has_place = |value: &f64| value.is_finite() && (!axis.is_logarithmic || *value > 0.0);
        let (least, most) = values
            .chain(axis.shows.iter().copied())
            .filter(has_place)
            .fold((f64::INFINITY, f64::NEG_INFINITY), |(least, most), value| {
                (least.min(value), most.max(value))
            });
        let range = if least < most {
            least..most
        } else if axis.is_logarithmic {
            1.0..10.0
        } else {
            0.0..f64::max(1.0, most)
        };
        let places = if axis.is_logarithmic {
            Places::Logarithmic(range.log_scale().into())
        } else {
            Places::Linear(range.into())
        };
        Self { places, unit: axis.unit }
    }
}

impl Ranged for Scale {
    type FormatOption = NoDefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, limit: (i32, i32)) -> i32 {
        match &self.places {
            Places::Linear(places) => places.map(value, limit),
            Places::Logarithmic(places) => places.map(value, limit),
        }
    }

    fn key_points<Hint: KeyPointHint>(&self, hint: Hint) -> Vec<f64> {
        match &self.places {
            Places::Linear(places) => places.key_points(hint),
            Places::Logarithmic(places) => places.key_points(hint),
        }
    }

    fn range(&self) -> Range<f64> {
        match &self.places {
            Places::Linear(places) => places.range(),
            Places::Logarithmic(places) => places.range(),
        }
    }
}

impl ValueFormatter<f64> for Scale {
    fn format_ext(&self, value: &f64) -> String {
        self.unit.write(*value)
    }
}
