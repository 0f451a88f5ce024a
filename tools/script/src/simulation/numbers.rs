//! Represents the values of all numeric types and of times in one way, and draws them from the range of a type.

use super::Choose;
use quorate_replica::Random;
use quorate_schema::{Shape, Type};
use quorate_values::{SAFE_INTEGER_MAX, Time};
use serde_json::Value;

/// The most digits after the point. With it, the limit of every type still fits in 128 bits.
pub(super) const SCALE_MAX: u32 = 18;
/// The first millisecond of the year 1, and the last of the year 9999.
const TIME_LIMITS_MS: (i128, i128) = (-62_135_596_800_000, 253_402_300_799_999);
/// The bounds that the schemas of 32-bit integers have without their author's doing.
const IMPLIED_BOUNDS: [i128; 3] = [i32::MIN as i128, i32::MAX as i128, u32::MAX as i128];
/// The least distance between a declared bound and one that [`Range::confine`] sets.
const CONFINED_STEPS_MIN: i128 = 100;
const SMALL_STEPS: [i128; 12] = [-5, -1, 0, 1, 1, 2, 2, 3, 4, 5, 10, 100];

/// The number `units / 10^scale`. A time is its milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Number {
    pub(super) units: i128,
    pub(super) scale: u32,
}

impl Number {
    pub(super) fn whole(units: impl Into<i128>) -> Self {
        Self { units: units.into(), scale: 0 }
    }

    /// Reads a JSON number, a decimal string or a time, unless it is too large. Digits beyond [`SCALE_MAX`] are dropped.
    pub(super) fn parse(value: &Value) -> Option<Self> {
        let text = match value {
            // Unlike JSON, this has no exponent.
            Value::Number(number) if number.is_f64() => number.as_f64()?.to_string(),
            Value::Number(number) => number.to_string(),
            _ => value.as_str()?.to_owned(),
        };
        if let Ok(time) = text.parse::<Time>() {
            return Some(Self::whole(time.unix_ms()));
        }
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let fraction = fraction.get(..SCALE_MAX as usize).unwrap_or(fraction);
        let scale = u32::try_from(fraction.len()).ok().filter(|scale| *scale <= SCALE_MAX)?;
        Some(Self { units: [whole, fraction].concat().parse().ok()?, scale })
    }

    /// Returns the units at another scale, rounded down.
    pub(super) fn units_at(self, scale: u32) -> i128 {
        match scale.checked_sub(self.scale) {
            Some(digits) => self.units.saturating_mul(10_i128.pow(digits)),
            None => self.units.div_euclid(10_i128.pow(self.scale - scale)),
        }
    }

    fn negated(self) -> Self {
        Self { units: self.units.saturating_neg(), ..self }
    }

    fn to_text(self) -> String {
        let (unit, width) = (10_u128.pow(self.scale), self.scale as usize);
        let (sign, magnitude) = (if self.units < 0 { "-" } else { "" }, self.units.unsigned_abs());
        match width {
            0 => self.units.to_string(),
            _ => format!("{sign}{}.{:0width$}", magnitude / unit, magnitude % unit),
        }
    }
}

/// The values of a type that have a given number of digits after the point. All fields count units of that scale.
#[derive(Clone, Copy)]
pub(super) struct Range<'a> {
    shape: &'a Shape,
    pub(super) scale: u32,
    pub(super) step: i128,
    min: i128,
    max: i128,
    /// Whether the schema's author has set the minimum, and the maximum.
    is_declared: [bool; 2],
}

impl<'a> Range<'a> {
    /// Returns `None` if the type is not numeric, or has no such values. The type can overrule `scale`.
    pub(super) fn new(Type { shape, constraints }: &'a Type, scale: u32) -> Option<Self> {
        let safe = i128::from(SAFE_INTEGER_MAX);
        let ((low, high), scale) = match shape {
            Shape::Integer => ((-safe, safe), 0),
            Shape::Int64 => ((i64::MIN.into(), i64::MAX.into()), 0),
            Shape::Uint64 => ((0, u64::MAX.into()), 0),
            Shape::Time => (TIME_LIMITS_MS, 0),
            Shape::Decimal | Shape::Float => ((-safe, safe), scale),
            _ => return None,
        };
        let number = |keyword: &str| Number::parse(constraints.get(keyword)?);
        let factor = number("multipleOf").filter(|factor| factor.units > 0);
        let scale = factor.filter(|_| *shape == Shape::Float).map_or(scale, |factor| factor.scale);
        let (step, unit) = (factor.map_or(1, |factor| factor.units), 10_i128.pow(scale));
        // The minimum is the negated maximum of the negated numbers.
        let upper = |inclusive: Option<Number>, exclusive: Option<Number>, limit: i128| {
            let below =
                exclusive.map(|bound| bound.negated().units_at(scale).saturating_add(1).saturating_neg());
            let declared = inclusive.map(|bound| bound.units_at(scale)).into_iter().chain(below).min();
            let bound = declared.unwrap_or(i128::MAX).clamp(-high * unit - 1, limit * unit);
            (bound.div_euclid(step) * step, bound < limit * unit)
        };
        let negated = |keyword| number(keyword).map(Number::negated);
        let (negated_min, has_min) = upper(negated("minimum"), negated("exclusiveMinimum"), -low);
        let (max, has_max) = upper(number("maximum"), number("exclusiveMaximum"), high);
        let min = -negated_min;
        let is_declared =
            [(has_min, min), (has_max, max)].map(|(has, bound)| has && !IMPLIED_BOUNDS.contains(&bound));
        (min <= max).then_some(Self { shape, scale, step, min, max, is_declared })
    }

    /// Moves the bounds that the author has not declared towards zero: to `1 / divisor` of the type's limits, and
    /// within the whole numbers `limits`.
    pub(super) fn confine(mut self, divisor: u64, limits: Option<(i128, i128)>) -> Self {
        let (low, high) = limits.unwrap_or((-i128::MAX, i128::MAX));
        let [low, high] = [low, high].map(|limit| Number::whole(limit).units_at(self.scale));
        let (divisor, margin) = (i128::from(divisor), self.step.saturating_mul(CONFINED_STEPS_MIN));
        let [min, max] = [(self.min / divisor).max(low), (self.max / divisor).min(high)]
            .map(|bound| bound / self.step * self.step);
        if !self.is_declared[0] {
            self.min = self.min.max(min.min(self.max.saturating_sub(margin)));
        }
        if !self.is_declared[1] {
            self.max = self.max.min(max.max(self.min.saturating_add(margin)));
        }
        self
    }

    /// Returns the JSON form of a number, if it is in the range.
    pub(super) fn value(&self, units: i128) -> Option<Value> {
        if !(self.min..=self.max).contains(&units) || units % self.step != 0 {
            return None;
        }
        let text = Number { units, scale: self.scale }.to_text();
        Some(match self.shape {
            Shape::Integer => i64::try_from(units).ok()?.into(),
            Shape::Float => text.parse::<f64>().ok()?.into(),
            Shape::Time => Time::from_unix_ms(units.try_into().ok()?)?.to_string().into(),
            _ => text.into(),
        })
    }

    /// Returns the number that is nearest to zero.
    pub(super) fn simplest(&self) -> i128 {
        0.clamp(self.min, self.max)
    }

    /// Returns one of a few numbers, so that calls collide.
    pub(super) fn small(&self, random: &mut Random) -> i128 {
        let step = if self.step == 1 && !random.one_in(4) { 10_i128.pow(self.scale) } else { self.step };
        let steps = random.pick(&SMALL_STEPS).copied().unwrap_or_default();
        self.simplest().saturating_add(step.saturating_mul(steps)).clamp(self.min, self.max)
    }

    /// Returns any number. Bounds, powers of two and of ten, and their neighbors are likelier than the others.
    pub(super) fn any(&self, random: &mut Random) -> i128 {
        let (first, last, simplest) =
            (self.min / self.step, self.max / self.step, self.simplest() / self.step);
        let is_negative = last == simplest || (first < simplest && random.one_in(4));
        let (sign, extent) = if is_negative { (-1, simplest - first) } else { (1, last - simplest) };
        let steps = match random.below(8) {
            0 => *random.pick(&[first, first, first + 1, last - 1, last, last]).unwrap_or(&first),
            1 => {
                let base: i128 = if random.one_in(2) { 2 } else { 10 };
                let exponent = random.below(u64::from((simplest.abs() + extent).max(1).ilog(base)) + 1);
                sign * base.pow(exponent.try_into().unwrap_or_default()) + random.nudge()
            }
            2 | 3 => simplest + sign * random.up_to(extent),
            _ => simplest + sign * random.magnitude(extent),
        };
        steps.clamp(first, last) * self.step
    }
}
