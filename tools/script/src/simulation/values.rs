//! Generates the arguments of calls from schemas, configured pools and earlier results.

use super::{Choose, Simulation, texts::Texts};
use crate::scenario::SuccessfulCall;
use crate::script::{NULL_KEY, RESULT_KEY, TypedCall};
use quorate_replica::Random;
use quorate_schema::{Constraints, Description, Method, Record, Shape, Type};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

/// The numbers of distinct strings from which a seed chooses. Few make calls collide, and many let them create rows.
const TEXT_COUNTS: [usize; 4] = [2, 4, 12, 40];
/// The nesting from which optional parts are omitted, and at which generation stops.
const DEPTH_SHALLOW: usize = 4;
const DEPTH_MAX: usize = 16;
/// The maximum number of values in one call.
const VALUES_MAX: usize = 2_000;
/// Larger bounds are usually those of a machine type. They are not tried, because any sum of them overflows.
const TRIED_BOUND_MAX: u64 = 1_000_000;
/// The number of results that count as recent, and are preferred.
const RECENT_RESULTS: usize = 4;
/// The distances of generated times from the log time.
const TIME_OFFSETS_MS: [i64; 5] = [-1_000, 0, 1_000, 60_000, 3_600_000];
/// The end of the year 9999.
const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// A part of an earlier result.
struct Collected {
    reference: String,
    is_text: bool,
    /// The arguments of the call that returned it.
    args: Value,
}

/// The source of arguments for one seed.
pub(super) struct Values<'a> {
    simulation: &'a Simulation,
    random: Random,
    texts: Texts,
    text_count: usize,
    /// The results by the name of the field that takes them.
    collected: BTreeMap<String, Vec<Collected>>,
    calls_seen: usize,
    values_left: usize,
}

/// The call whose arguments are being generated.
pub(super) struct Target<'a> {
    pub(super) group: usize,
    pub(super) description: &'a Description,
    pub(super) method: &'a Method,
    pub(super) time_ms: u64,
}

impl<'a> Values<'a> {
    pub(super) fn new(simulation: &'a Simulation, seed: u64) -> Self {
        let mut random = Random::new(seed);
        let text_count = TEXT_COUNTS[random.below_usize(TEXT_COUNTS.len())];
        Self {
            simulation,
            random,
            texts: Texts::default(),
            text_count,
            collected: BTreeMap::new(),
            calls_seen: 0,
            values_left: 0,
        }
    }

    /// Adds the results of the calls that are new in the run's history to the pools.
    pub(super) fn collect(&mut self, history: &[SuccessfulCall]) {
        let Simulation { config, workload, .. } = self.simulation;
        for call in &history[self.calls_seen..] {
            let Some(TypedCall { method, args, name: Some(name) }) = &call.named else { continue };
            let result = &call.record["result"];
            // By default, a field takes the results of the method, or the fields of results, that have its name.
            let fields =
                result.as_object().into_iter().flat_map(Map::keys).map(|field| (field, format!("/{field}")));
            let implied = fields.chain([(method, String::new())]).filter(|(pool, pointer)| {
                let is_scalar = result.pointer(pointer).is_some_and(|part| part.is_string() || part.is_i64());
                is_scalar && !config.values.contains_key(*pool) && !workload.results.contains_key(*pool)
            });
            let configured = workload
                .results
                .iter()
                .filter(|(_, (source, _))| source.0 == call.group && source.1 == *method);
            for (pool, pointer) in
                implied.chain(configured.map(|(pool, (_, pointer))| (pool, pointer.clone())))
            {
                if let Some(part) = result.pointer(&pointer).filter(|part| !part.is_null()) {
                    self.collected.entry(pool.clone()).or_default().push(Collected {
                        reference: format!("{name}{pointer}"),
                        is_text: part.is_string(),
                        args: args.clone().map_or(Value::Null, |args| args.0),
                    });
                }
            }
        }
        self.calls_seen = history.len();
    }

    pub(super) fn arguments(&mut self, target: &Target<'_>) -> Value {
        self.values_left = VALUES_MAX;
        self.generate(target, &target.method.args, "", 0)
    }

    fn record(&mut self, target: &Target<'_>, record: &Record, depth: usize) -> Value {
        let (mut fields, mut related) = (Map::new(), Value::Null);
        for field in &record.fields {
            if self.method_pool(target, &field.name).is_none()
                && let Some(collected) = self.earlier_result(&field.name, &field.ty)
            {
                fields.insert(field.name.clone(), json!({RESULT_KEY: collected.reference}));
                related = collected.args.clone();
            }
        }
        for field in &record.fields {
            let is_optional = field.optional || field.default.is_some();
            if fields.contains_key(&field.name)
                || (is_optional && (depth >= DEPTH_SHALLOW || self.random.one_in(2)))
            {
                continue;
            }
            // An ID is usually valid only with the arguments that produced it, such as a hold with its seat.
            let may_inherit = self.method_pool(target, &field.name).is_none();
            let value = match related.get(&field.name) {
                Some(value) if may_inherit && !self.random.one_in(8) => value.clone(),
                _ => self.generate(target, &field.ty, &field.name, depth + 1),
            };
            fields.insert(field.name.clone(), value);
        }
        fields.into()
    }

    fn earlier_result(&mut self, field: &str, ty: &Type) -> Option<&Collected> {
        let pool = self.collected.get(field)?;
        let first = if self.random.one_in(2) { pool.len().saturating_sub(RECENT_RESULTS) } else { 0 };
        let collected = self.random.pick(&pool[first..])?;
        let fits = match ty.shape {
            _ if self.simulation.workload.results.contains_key(field) => true,
            Shape::Text | Shape::Int64 | Shape::Uint64 | Shape::Bytes => collected.is_text,
            Shape::Integer => !collected.is_text,
            _ => false,
        };
        (fits && !self.random.one_in(4)).then_some(collected)
    }

    fn method_pool(&self, target: &Target<'_>, field: &str) -> Option<&'a str> {
        let key = ((target.group, target.method.name.clone()), field.to_owned());
        self.simulation.workload.method_pools.get(&key).map(String::as_str)
    }

    fn generate(&mut self, target: &Target<'_>, ty: &Type, field: &str, depth: usize) -> Value {
        let Type { shape, constraints } = ty;
        let null = || json!({NULL_KEY: true});
        if depth > DEPTH_MAX || self.values_left == 0 {
            return null();
        }
        self.values_left -= 1;
        let pool = self.simulation.config.values.get(self.method_pool(target, field).unwrap_or(field));
        // A pool of single values supplies the items of a list.
        if let Some(value) = pool.and_then(|pool| self.random.pick(pool))
            && (value.0.is_array() || !is_list(ty))
        {
            return value.0.clone();
        }
        let listed =
            constraints.get("enum").and_then(Value::as_array).and_then(|values| self.random.pick(values));
        if let Some(value) = listed.or(constraints.get("const")) {
            return if toml::Value::try_from(value).is_ok() { value.clone() } else { null() };
        }
        match shape {
            Shape::Null => null(),
            Shape::Boolean => self.random.one_in(2).into(),
            Shape::Integer => self.integer(constraints).into(),
            Shape::Float => self.float(constraints).into(),
            Shape::Any | Shape::Text => self.text(constraints).into(),
            Shape::Int64 => self.integer(constraints).to_string().into(),
            Shape::Uint64 => self.integer(constraints).unsigned_abs().to_string().into(),
            Shape::Decimal => {
                format!("{}.{:02}", self.integer(constraints), 25 * self.random.below(4)).into()
            }
            Shape::Bytes => json!(self.random.pick(&["", "AA==", "YQ==", "/wAB"])),
            Shape::Time => {
                let offset_ms = self.random.pick(&TIME_OFFSETS_MS).copied().unwrap_or_default();
                let time =
                    Duration::from_millis(target.time_ms.saturating_add_signed(offset_ms).min(TIME_MS_MAX));
                humantime::format_rfc3339_millis(UNIX_EPOCH + time).to_string().into()
            }
            Shape::Enum(id) => json!(self.random.pick(&target.description[*id].values)),
            Shape::Record(id) => self.record(target, &target.description[*id], depth),
            Shape::List(item) => (0..self.length(constraints, ["minItems", "maxItems"], depth))
                .map(|_| self.generate(target, item, field, depth + 1))
                .collect(),
            Shape::Map(item) => (0..self.length(constraints, ["minProperties", "maxProperties"], depth))
                .map(|_| (self.text(&Constraints::new()), self.generate(target, item, "", depth + 1)))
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

    fn text(&mut self, constraints: &Constraints) -> String {
        self.texts.nth(self.random.below_usize(self.text_count), constraints)
    }

    fn length(&mut self, constraints: &Constraints, keywords: [&str; 2], depth: usize) -> u64 {
        let [min, max] = keywords.map(|keyword| constraints.get(keyword).and_then(Value::as_u64));
        let extra = if depth >= DEPTH_SHALLOW { 0 } else { self.random.below(4) };
        min.unwrap_or(0).saturating_add(extra).min(max.unwrap_or(u64::MAX)).min(self.values_left as u64)
    }

    /// Returns mostly small numbers, and sometimes a declared bound.
    fn integer(&mut self, constraints: &Constraints) -> i64 {
        let [min, max, factor] = ["minimum", "maximum", "multipleOf"]
            .map(|keyword| constraints.get(keyword).and_then(Value::as_i64));
        let (min, max, factor) =
            (min.unwrap_or(i64::MIN), max.unwrap_or(i64::MAX), factor.unwrap_or(1).max(1));
        let bound = if self.random.one_in(2) { min } else { max };
        if self.random.one_in(16) && bound.unsigned_abs() <= TRIED_BOUND_MAX && bound % factor == 0 {
            return bound;
        }
        let steps = self.random.pick(&[-5, -1, 0, 1, 1, 2, 2, 3, 4, 5, 10, 100]).copied().unwrap_or(0);
        let base = min.max(0).min(max) / factor * factor;
        base.saturating_add(factor.saturating_mul(steps)).max(min).min(max)
    }

    fn float(&mut self, constraints: &Constraints) -> f64 {
        let bound =
            |keywords: [&str; 2]| keywords.iter().find_map(|keyword| constraints.get(*keyword)?.as_f64());
        let min = bound(["minimum", "exclusiveMinimum"]).unwrap_or(f64::MIN);
        let max = bound(["maximum", "exclusiveMaximum"]).unwrap_or(f64::MAX);
        let low = min.max((max - 10.0).min(-2.0));
        low + (max - low).min(10.0) * self.random.pick(&[0.1, 0.2, 0.25, 0.5, 0.9]).copied().unwrap_or(0.0)
    }
}

fn is_list(ty: &Type) -> bool {
    match &ty.shape {
        Shape::Nullable(inner) => is_list(inner),
        shape => matches!(shape, Shape::List(_)),
    }
}
