//! Generates numbers and times: new ones, and those next to the values that the run has shown.

use super::{Target, Values};
use crate::simulation::numbers::{Number, Range, SCALE_MAX};
use crate::simulation::{Choose, facts::Known, moments::Timing};
use quorate_schema::{Shape, Type};
use serde_json::Value;

/// The usual numbers of digits after the point.
const SCALES: [u32; 8] = [0, 1, 2, 2, 2, 2, 3, 6];
/// The usual distances of a time from that of its call.
const TIME_OFFSETS_MS: [i128; 8] = [-1_000, -1, 0, 1, 1_000, 10_000, 60_000, 3_600_000];
/// Floats that have no short decimal form. JavaScript writes the last two with an exponent.
const ODD_FLOATS: [f64; 4] = [1.0 / 3.0, 0.1 + 0.2, 1e-7, f64::MIN_POSITIVE];
const EXTREME_FLOATS: [f64; 3] = [1e21, f64::MAX, f64::MIN];

impl Values<'_> {
    /// Returns `None` if the type has no values.
    pub(super) fn number(&mut self, target: &Target<'_>, ty: &Type, field: &str) -> Option<Value> {
        let timing = match ty.shape {
            Shape::Time => Some(Timing::Instant),
            Shape::Decimal => None,
            _ => Timing::of_name(field),
        };
        if let Some(value) = self.known_number(target, ty, field, timing).or_else(|| self.odd_float(ty)) {
            return Some(value);
        }
        let scale = self.random.pick(&SCALES).copied().unwrap_or_default();
        let range = (scale..=SCALE_MAX).find_map(|scale| self.range(target, ty, scale, timing))?;
        if timing == Some(Timing::Instant) && !self.random.one_in(4) {
            let offset_ms = match self.is_wide() {
                true => self.random.magnitude(self.horizon_ms()),
                false => self.random.pick(&TIME_OFFSETS_MS).copied().unwrap_or_default(),
            };
            let time = Number::whole(i128::from(target.time_ms) + offset_ms);
            if let Some(value) = range.value(time.units_at(range.scale)) {
                return Some(value);
            }
        }
        range.value(if self.is_wide() { range.any(&mut self.random) } else { range.small(&mut self.random) })
    }

    /// The longest time ahead that a call names, which leaves the rest of settling for its consequences.
    fn horizon_ms(&self) -> i128 {
        (self.simulation.config.settle_ms() / 2).into()
    }

    fn range<'t>(
        &self,
        target: &Target<'_>,
        ty: &'t Type,
        scale: u32,
        timing: Option<Timing>,
    ) -> Option<Range<'t>> {
        let (config, range) = (&self.simulation.config, Range::new(ty, scale)?);
        if config.extremes {
            return Some(range);
        }
        // The sum of one number from each call must fit the type.
        let divisor = 2 * config.calls();
        Some(match timing {
            Some(Timing::Instant) => {
                range.confine(1, Some((0, i128::from(target.time_ms) + self.horizon_ms())))
            }
            Some(Timing::Duration { unit_ms }) => {
                let limit = self.horizon_ms() / i128::from(unit_ms);
                range.confine(divisor, Some((-limit, limit)))
            }
            None => range.confine(divisor, None),
        })
    }

    /// Returns a known number, its negation, a sum or difference of two, or a neighbor of these. Checks compare
    /// with such values.
    fn known_number(
        &mut self,
        target: &Target<'_>,
        ty: &Type,
        field: &str,
        timing: Option<Timing>,
    ) -> Option<Value> {
        let is_comparable = |known: &Known| {
            known.number.is_some()
                && (known.timing == Some(Timing::Instant)) == (timing == Some(Timing::Instant))
        };
        if matches!(ty.shape, Shape::Integer | Shape::Int64 | Shape::Uint64) {
            let range = self.range(target, ty, 0, timing)?;
            let fits = |known: &Known| {
                known.number.and_then(|number| range.value(number.units)).as_ref() == Some(&known.value)
            };
            // An integer that is a key, or is named like one, is an identifier.
            let key = self.namesake(target, field, |known| known.is_key && fits(known));
            if (key.is_some() || field == "id" || ["Id", "ID", "_id"].iter().any(|end| field.ends_with(end)))
                && let Some(known) = self.identifier(target, field, fits)
            {
                return Some(known.argument());
            }
        }
        let known = match self.random.below(4) {
            0 => return None,
            1 => self.namesake(target, field, is_comparable).or_else(|| self.known(target, is_comparable)),
            _ => self.known(target, is_comparable),
        }?;
        let range = self.range(target, ty, known.number?.scale, timing)?;
        let mut units = known.number?.units_at(range.scale);
        if self.random.one_in(4)
            && let Some(other) = self.known(target, |other| other.timing != Some(Timing::Instant))
            && let Some(other) = other.number.map(|number| number.units_at(range.scale))
        {
            units = if self.random.one_in(3) { units.checked_sub(other) } else { units.checked_add(other) }?;
        }
        // A change by the negated total is the largest withdrawal.
        if range.value(-range.step).is_some() && self.random.one_in(4) {
            units = units.checked_neg()?;
        }
        let nudge = if self.random.one_in(4) { 0 } else { self.random.nudge() };
        let value = range.value(units.checked_add(nudge * range.step)?)?;
        Some(if value == known.value { known.argument() } else { value })
    }

    fn odd_float(&mut self, Type { shape, constraints }: &Type) -> Option<Value> {
        if *shape != Shape::Float || constraints.contains_key("multipleOf") || !self.is_unusual() {
            return None;
        }
        let bound =
            |keywords: [&str; 2]| keywords.iter().find_map(|keyword| constraints.get(*keyword)?.as_f64());
        let (min, max) = (bound(["minimum", "exclusiveMinimum"]), bound(["maximum", "exclusiveMaximum"]));
        let extremes = EXTREME_FLOATS.into_iter().filter(|_| self.simulation.config.extremes);
        let inclusive =
            ["minimum", "maximum"].into_iter().filter_map(|keyword| constraints.get(keyword)?.as_f64());
        let mut floats = Vec::from_iter(ODD_FLOATS.into_iter().chain(extremes));
        floats.retain(|float| min.is_none_or(|min| *float > min) && max.is_none_or(|max| *float < max));
        floats.extend(inclusive);
        self.random.pick(&floats).map(|float| (*float).into())
    }
}
