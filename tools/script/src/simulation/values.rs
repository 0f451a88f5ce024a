//! Generates the arguments of calls from schemas, configured pools and the values that the run has shown.

mod numeric;

use super::facts::{Fact, Known, stem};
use super::{Choose, Simulation, texts::Texts};
use crate::script::NULL_KEY;
use quorate_replica::Random;
use quorate_schema::{Constraints, Description, Method, Record, Shape, Type};
use quorate_values::Bytes;
use serde_json::{Map, Value, json};

/// The numbers of distinct strings from which a seed chooses. Few make calls collide, and many let them create rows.
const TEXT_COUNTS: [usize; 4] = [2, 4, 12, 40];
/// The shares of values that a seed draws from their whole range, in eighths. The others are small.
const WIDE_EIGHTHS: [u64; 4] = [1, 2, 4, 7];
/// Unusual strings and long lists are this much rarer than other wide values, because they are slow or rejected.
const UNUSUAL_RARITY: u64 = 6;
/// The nesting from which optional parts are omitted, and at which generation stops.
const DEPTH_SHALLOW: usize = 4;
const DEPTH_MAX: usize = 16;
/// The maximum number of values in one call.
const VALUES_MAX: usize = 2_000;
/// The most items by which a list exceeds its minimum, if it declares a maximum and if it does not.
const DECLARED_ITEMS_MAX: u64 = 256;
const UNDECLARED_ITEMS_MAX: u64 = 32;
/// How much likelier a value of the call's focus is chosen than one of a related fact.
const FOCUS_WEIGHT: u64 = 16;

/// The source of arguments for one seed.
pub(super) struct Values<'a> {
    simulation: &'a Simulation,
    random: Random,
    texts: Texts,
    text_count: usize,
    wide_eighths: u64,
    values_left: usize,
    /// The identifiers that the current call has taken.
    taken: Vec<Value>,
}

/// The call whose arguments are being generated.
pub(super) struct Target<'a> {
    pub(super) group: usize,
    pub(super) description: &'a Description,
    pub(super) method: &'a Method,
    /// The log time at which it will run.
    pub(super) time_ms: u64,
    /// The fact that the call is about, if any, and then the related ones.
    pub(super) facts: &'a [&'a Fact],
    /// The number of its candidates that the plugin has rejected.
    pub(super) rejections: usize,
}

impl<'a> Values<'a> {
    pub(super) fn new(simulation: &'a Simulation, seed: u64) -> Self {
        let mut random = Random::new(seed);
        Self {
            simulation,
            text_count: TEXT_COUNTS[random.below_usize(TEXT_COUNTS.len())],
            wide_eighths: WIDE_EIGHTHS[random.below_usize(WIDE_EIGHTHS.len())],
            random,
            texts: Texts::default(),
            values_left: 0,
            taken: Vec::new(),
        }
    }

    pub(super) fn arguments(&mut self, target: &Target<'_>) -> Value {
        self.values_left = VALUES_MAX;
        self.taken.clear();
        self.generate(target, &target.method.args, "", 0)
    }

    fn record(&mut self, target: &Target<'_>, record: &Record, depth: usize) -> Value {
        let mut fields = Map::new();
        for field in &record.fields {
            let is_optional = field.optional || field.default.is_some();
            if !is_optional || (depth < DEPTH_SHALLOW && self.random.one_in(2)) {
                fields.insert(field.name.clone(), self.generate(target, &field.ty, &field.name, depth + 1));
            }
        }
        fields.into()
    }

    fn generate(&mut self, target: &Target<'_>, ty: &Type, field: &str, depth: usize) -> Value {
        let Type { shape, constraints } = ty;
        let null = || json!({NULL_KEY: true});
        if depth > DEPTH_MAX || self.values_left == 0 {
            return null();
        }
        self.values_left -= 1;
        if let Some(value) = self.configured(target, ty, field) {
            return value;
        }
        let listed =
            constraints.get("enum").and_then(Value::as_array).and_then(|values| self.random.pick(values));
        if let Some(value) = listed.or(constraints.get("const")) {
            return if toml::Value::try_from(value).is_ok() { value.clone() } else { null() };
        }
        match shape {
            Shape::Null => null(),
            Shape::Boolean => self.random.one_in(2).into(),
            Shape::Integer | Shape::Float | Shape::Int64 | Shape::Uint64 | Shape::Decimal | Shape::Time => {
                self.number(target, ty, field).unwrap_or_else(null)
            }
            Shape::Any | Shape::Text => self.text(target, constraints, field),
            Shape::Bytes => self.bytes(target, field),
            Shape::Enum(id) => json!(self.random.pick(&target.description[*id].values)),
            Shape::Record(id) => self.record(target, &target.description[*id], depth),
            Shape::List(item) => self.list(target, item, constraints, field, depth),
            Shape::Map(item) => (0..self.length(constraints, ["minProperties", "maxProperties"], depth))
                .map(|_| {
                    (self.new_text(target, &Constraints::new()), self.generate(target, item, "", depth + 1))
                })
                .collect(),
            Shape::Tuple(items) => {
                items.iter().map(|item| self.generate(target, item, "", depth + 1)).collect()
            }
            Shape::Nullable(_) if depth >= DEPTH_SHALLOW || self.random.one_in(4) => null(),
            Shape::Nullable(inner) => self.generate(target, inner, field, depth),
            Shape::Union(members) => self
                .random
                .pick(members)
                .map_or_else(null, |member| self.generate(target, member, field, depth)),
        }
    }

    /// Returns a value from the field's pool in `[results]` or `[values]`, if it has one.
    fn configured(&mut self, target: &Target<'_>, ty: &Type, field: &str) -> Option<Value> {
        let Simulation { config, workload, .. } = self.simulation;
        let name = workload.pool_name(target.group, &target.method.name, field);
        // A pool of single values supplies the items of a list.
        let fits = |value: &Value| value.is_array() || !is_list(ty);
        if name == field && workload.results.contains_key(field) && !self.random.one_in(8) {
            let result = self.namesake(target, field, |known| known.is_key && fits(&known.value));
            if let Some(known) = result.filter(|known| known.reference.is_some() || known.value.is_string()) {
                return Some(known.argument());
            }
        }
        let pool = config.values.get(name)?;
        let is_pooled = |known: &Known| pool.iter().any(|value| value.0 == known.value);
        let known = self.identifier(target, field, is_pooled).map(|known| &known.value);
        known.or_else(|| Some(&self.random.pick(pool)?.0)).filter(|value| fits(value)).cloned()
    }

    /// Chooses one of the values that the call's facts have, if any is eligible.
    fn known<'t>(&mut self, target: &Target<'t>, is_eligible: impl Fn(&Known) -> bool) -> Option<&'t Known> {
        let mut weighted = Vec::new();
        for (index, fact) in target.facts.iter().enumerate() {
            let weight = fact.weight() * if index == 0 { FOCUS_WEIGHT } else { 1 };
            weighted
                .extend(fact.values.iter().filter(|known| is_eligible(known)).map(|known| (known, weight)));
        }
        self.random.pick_weighted(&weighted)
    }

    fn namesake<'t>(
        &mut self,
        target: &Target<'t>,
        field: &str,
        fits: impl Fn(&Known) -> bool,
    ) -> Option<&'t Known> {
        let stem = stem(field);
        self.known(target, |known| known.stem == stem && fits(known))
    }

    /// Chooses a value with the field's name, or else a key that no other field of the call has taken.
    fn identifier<'t>(
        &mut self,
        target: &Target<'t>,
        field: &str,
        fits: impl Fn(&Known) -> bool,
    ) -> Option<&'t Known> {
        let taken = self.taken.clone();
        let is_free = |known: &Known| fits(known) && !taken.contains(&known.value);
        let known = match self.random.below(16) {
            0 | 1 => None,
            2 => self.known(target, &fits),
            _ => self
                .namesake(target, field, is_free)
                .or_else(|| self.known(target, |known| known.is_key && is_free(known))),
        }?;
        self.taken.push(known.value.clone());
        Some(known)
    }

    fn is_wide(&mut self) -> bool {
        self.random.below(8) < self.wide_eighths
    }

    fn is_unusual(&mut self) -> bool {
        self.is_wide() && self.random.one_in(UNUSUAL_RARITY)
    }

    fn text(&mut self, target: &Target<'_>, constraints: &Constraints, field: &str) -> Value {
        // Only the plugin can check a pattern, but a value with the same name or a key probably matches it.
        let (is_free_form, stem) = (Texts::is_free_form(constraints), stem(field));
        let fits = |known: &Known| {
            let is_its_result = known.reference.is_some() && known.stem == stem;
            known
                .value
                .as_str()
                .is_some_and(|text| is_its_result || Texts::has_permitted_length(text, constraints))
                && (is_free_form || known.is_key || known.stem == stem)
        };
        self.identifier(target, field, fits)
            .map_or_else(|| self.new_text(target, constraints).into(), Known::argument)
    }

    fn new_text(&mut self, target: &Target<'_>, constraints: &Constraints) -> String {
        if self.is_unusual() {
            return self.texts.unusual(&mut self.random, constraints);
        }
        // After a rejection, all of the usual strings may be in use.
        self.texts.nth(self.random.below_usize(self.text_count << target.rejections), constraints)
    }

    fn bytes(&mut self, target: &Target<'_>, field: &str) -> Value {
        let is_base64 =
            |known: &Known| known.value.as_str().is_some_and(|text| text.parse::<Bytes>().is_ok());
        if let Some(known) = self.namesake(target, field, is_base64).filter(|_| !self.random.one_in(4)) {
            return known.argument();
        }
        if !self.is_wide() {
            return json!(self.random.pick(&["", "AA==", "YQ==", "/wAB"]));
        }
        let bytes = (0..self.random.below(2 * UNDECLARED_ITEMS_MAX + 1)).map(|_| self.random.below(256));
        Bytes(bytes.map(|byte| byte.to_le_bytes()[0]).collect()).to_string().into()
    }

    fn list(
        &mut self,
        target: &Target<'_>,
        item: &Type,
        constraints: &Constraints,
        field: &str,
        depth: usize,
    ) -> Value {
        let (length, mut items) = (self.length(constraints, ["minItems", "maxItems"], depth), Vec::new());
        // Repeats need further attempts, but the type may have too few values.
        for _ in 0..4 * length {
            if items.len() == length || self.values_left == 0 {
                break;
            }
            let value = self.generate(target, item, field, depth + 1);
            if !constraints.contains_key("uniqueItems") || !items.contains(&value) {
                items.push(value);
            }
        }
        items.into()
    }

    fn length(&mut self, constraints: &Constraints, keywords: [&str; 2], depth: usize) -> usize {
        let [min, max] = keywords.map(|keyword| constraints.get(keyword).and_then(Value::as_u64));
        let min = min.unwrap_or(0);
        let room = max.map_or(UNDECLARED_ITEMS_MAX, |max| max.saturating_sub(min).min(DECLARED_ITEMS_MAX));
        let extra = match depth {
            DEPTH_SHALLOW.. => 0,
            // Only an argument itself is long, because the lengths of nested lists multiply.
            1 if self.is_unusual() => self.random.below(2 * room),
            _ => self.random.below(4),
        };
        usize::try_from(min.saturating_add(extra.min(room))).unwrap_or(usize::MAX).min(self.values_left)
    }
}

fn is_list(ty: &Type) -> bool {
    match &ty.shape {
        Shape::Nullable(inner) => is_list(inner),
        shape => matches!(shape, Shape::List(_)),
    }
}
