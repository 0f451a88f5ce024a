//! Simplifies the arguments of a failed run's calls, within their schemas. Values from configured pools stay.

use super::Shrinker;
use crate::script::RESULT_KEY;
use crate::simulation::numbers::{Number, Range};
use crate::simulation::{Simulation, SimulationError, texts::Texts};
use quorate_schema::{Description, Shape, Type};
use serde_json::Value;

/// The number of usual strings among which an unused one replaces a longer string.
const PLAIN_TEXTS: usize = 26;
/// The number of simplest values that are all tried. Bisection skips those that fail only here and there.
const SIMPLEST_NUMBERS: usize = 20;

/// A part of a call's arguments.
#[derive(Clone)]
struct Part<'a> {
    /// A JSON pointer into the list of steps.
    pointer: String,
    ty: &'a Type,
    value: Value,
    /// Whether it is an optional field, or an item of a list or map.
    is_removable: bool,
}

impl<'a> Shrinker<'a> {
    pub(super) fn simplify_arguments(&mut self) -> Result<(), SimulationError> {
        // Backwards, because a removal changes the pointers of later items.
        for part in self.parts().iter().rev().filter(|part| part.is_removable) {
            let mut steps = Value::from(self.steps.clone());
            if remove(&mut steps, &part.pointer).is_some() {
                self.try_steps(steps.as_array().map_or(&[], Vec::as_slice))?;
            }
        }
        for index in 0..self.parts().len() {
            // A failure often needs values to stay equal, or one apart, so these first shrink together.
            for is_joint in [true, false] {
                let parts = self.parts();
                let Some(part) = parts.get(index) else { break };
                let mut others = Vec::from_iter(parts.iter().filter(|other| is_close(part, other)).cloned());
                others.retain(|other| is_joint && other.pointer != part.pointer);
                match part.ty.shape {
                    _ if is_joint && others.is_empty() => {}
                    Shape::Text | Shape::Any => self.simplify_text(part, &others, &parts)?,
                    _ => self.simplify_number(part, &others)?,
                }
            }
        }
        Ok(())
    }

    fn simplify_text(
        &mut self,
        part: &Part<'_>,
        equal: &[Part<'_>],
        all: &[Part<'_>],
    ) -> Result<(), SimulationError> {
        let (mut texts, length) = (Texts::default(), part.value.as_str().map_or(0, str::len));
        let mut plain = (0..PLAIN_TEXTS).map(|number| texts.nth(number, &part.ty.constraints));
        if let Some(text) =
            plain.find(|text| text.len() < length && all.iter().all(|part| part.value != *text))
        {
            self.try_values([part].into_iter().chain(equal).map(|part| (part, Some(text.as_str().into()))))?;
        }
        Ok(())
    }

    /// Moves a number towards zero. The `close` ones keep their distance from it.
    fn simplify_number(&mut self, part: &Part<'_>, close: &[Part<'_>]) -> Result<(), SimulationError> {
        let Some((original, range)) = numeric(part) else { return Ok(()) };
        let mut try_number = |number: Number| {
            self.try_values([part].into_iter().chain(close).map(|part| {
                let moved = numeric(part).and_then(|(own, _)| {
                    let range = Range::new(part.ty, number.scale)?;
                    range.value(number.units_at(range.scale).checked_add(own.units - original.units)?)
                });
                (part, moved)
            }))
        };
        let (simplest, scale) = (range.simplest(), original.scale);
        // The last digits alone keep a remainder, on which a rounding error depends.
        let last_digits = (1..original.units.unsigned_abs().max(1).ilog10() + 1)
            .map(|digits| Number { units: original.units % 10_i128.pow(digits), scale });
        let fewer_digits =
            (0..scale).map(|kept| Number { units: original.units / 10_i128.pow(scale - kept), scale: kept });
        let stride = range.step * (original.units - simplest).signum();
        let nearest = (0..).map(|steps| Number { units: simplest + stride * steps, scale });
        let nearest = nearest.take(SIMPLEST_NUMBERS).take_while(|number| *number != original);
        for number in nearest.chain(fewer_digits).chain(last_digits) {
            // The next round continues from there.
            if try_number(number)? {
                return Ok(());
            }
        }
        let (mut passing, mut failing) = (simplest / range.step, original.units / range.step);
        while passing.abs_diff(failing) > 1 {
            let middle = passing.midpoint(failing);
            *if try_number(Number { units: middle * range.step, scale })? {
                &mut failing
            } else {
                &mut passing
            } = middle;
        }
        Ok(())
    }

    /// Replaces parts, unless one of the values is `None`, and keeps the change if the failure remains.
    fn try_values<'p>(
        &mut self,
        values: impl Iterator<Item = (&'p Part<'p>, Option<Value>)>,
    ) -> Result<bool, SimulationError> {
        let mut steps = Value::from(self.steps.clone());
        for (part, value) in values {
            let Some((slot, value)) = steps.pointer_mut(&part.pointer).zip(value) else { return Ok(false) };
            *slot = value;
        }
        if steps.as_array() == Some(&self.steps) {
            return Ok(false);
        }
        self.try_steps(steps.as_array().map_or(&[], Vec::as_slice))
    }

    /// Lists the parts of all calls' arguments, each before its own parts.
    fn parts(&self) -> Vec<Part<'a>> {
        let (simulation, mut parts) = (self.simulation, Vec::new());
        for (index, step) in self.steps.iter().enumerate() {
            let mut groups = simulation.script.groups.iter();
            let Some(group) = groups.position(|group| step["group"] == group.info.name.name()) else {
                continue;
            };
            let Some(description) = simulation.workload.descriptions.get(&group) else { continue };
            let calls = match &step["call"] {
                Value::Array(calls) => {
                    calls.iter().zip(0..).map(|(call, at)| (call, format!("/{at}"))).collect()
                }
                call => vec![(call, String::new())],
            };
            for (call, position) in calls {
                let Some(method) = call["method"].as_str().and_then(|name| description.method(name)) else {
                    continue;
                };
                let (pointer, value) = (format!("/{index}/call{position}/args"), call["args"].clone());
                let mut walk =
                    Walk { simulation, group, description, method: &method.name, parts: &mut parts };
                walk.visit(&Part { pointer, ty: &method.args, value, is_removable: false });
            }
        }
        parts
    }
}

/// Collects the parts of one call's arguments.
struct Walk<'a, 'p> {
    simulation: &'a Simulation,
    group: usize,
    description: &'a Description,
    method: &'a str,
    parts: &'p mut Vec<Part<'a>>,
}

impl<'a> Walk<'a, '_> {
    fn visit(&mut self, part: &Part<'a>) {
        let Simulation { config, workload, .. } = self.simulation;
        if let Shape::Nullable(ty) = &part.ty.shape {
            return self.visit(&Part { ty, ..part.clone() });
        }
        self.parts.push(part.clone());
        let child = |name: &str, ty, value: &Value, is_removable| Part {
            pointer: format!("{}/{}", part.pointer, name.replace('~', "~0").replace('/', "~1")),
            ty,
            value: value.clone(),
            is_removable,
        };
        // Several may be removed in a row, so a minimum keeps them all.
        let may_be_empty =
            !["minItems", "minProperties"].iter().any(|key| part.ty.constraints.contains_key(*key));
        match (&part.ty.shape, &part.value) {
            (_, value) if value.get(RESULT_KEY).is_some() => {}
            (Shape::Record(id), Value::Object(values)) => {
                for field in &self.description[*id].fields {
                    let pool = workload.pool_name(self.group, self.method, &field.name);
                    if let Some(value) = values.get(&field.name).filter(|_| !config.values.contains_key(pool))
                    {
                        self.visit(&child(
                            &field.name,
                            &field.ty,
                            value,
                            field.optional || field.default.is_some(),
                        ));
                    }
                }
            }
            (Shape::Map(ty), Value::Object(values)) => {
                values.iter().for_each(|(name, value)| self.visit(&child(name, ty, value, may_be_empty)));
            }
            (Shape::List(ty), Value::Array(items)) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(&child(&index.to_string(), ty, item, may_be_empty));
                }
            }
            (Shape::Tuple(types), Value::Array(items)) => {
                for (index, (ty, item)) in types.iter().zip(items).enumerate() {
                    self.visit(&child(&index.to_string(), ty, item, false));
                }
            }
            _ => {}
        }
    }
}

/// Returns the number in a part, and its range. A time is simple only in relation to the log time, so it stays.
fn numeric<'a>(part: &Part<'a>) -> Option<(Number, Range<'a>)> {
    let is_free = part.ty.shape != Shape::Time && !part.ty.constraints.contains_key("enum");
    let number = Number::parse(&part.value).filter(|_| is_free)?;
    let range = Range::new(part.ty, number.scale)?;
    let units = number.units_at(range.scale);
    range.value(units).map(|_| (Number { units, scale: range.scale }, range))
}

fn is_close(part: &Part<'_>, other: &Part<'_>) -> bool {
    match (numeric(part), numeric(other)) {
        // Numbers that are already simple are close by coincidence, and would hold the others back.
        (Some((a, _)), Some((b, range))) => {
            a.scale == b.scale && a.units.abs_diff(b.units) <= 1 && b.units != range.simplest()
        }
        _ => other.ty.shape == Shape::Text && part.value.is_string() && part.value == other.value,
    }
}

fn remove(steps: &mut Value, pointer: &str) -> Option<Value> {
    let (parent, name) = pointer.rsplit_once('/')?;
    match steps.pointer_mut(parent)? {
        Value::Array(items) => {
            name.parse().ok().filter(|index| *index < items.len()).map(|at| items.remove(at))
        }
        parent => parent.as_object_mut()?.remove(&name.replace("~1", "/").replace("~0", "~")),
    }
}
