//! Finds the future moments at which a plugin's behavior may change, so that calls can be aimed at them.

use super::Choose;
use super::facts::{Fact, Facts};
use quorate_replica::Random;
use quorate_values::Time;
use serde_json::Value;
use std::{ops::RangeInclusive, rc::Rc};

/// The words that mark an integer as a log time.
const INSTANT_WORDS: [&str; 13] = [
    "at",
    "closes",
    "deadline",
    "due",
    "ends",
    "expiration",
    "expires",
    "expiry",
    "opens",
    "starts",
    "time",
    "timestamp",
    "until",
];
/// The words that mark an integer as a duration, with their units in milliseconds. The first match counts.
const DURATION_WORDS: [(&[&str], u64); 5] = [
    (&["ms", "millis", "milliseconds"], 1),
    (&["minutes", "mins"], 60_000),
    (&["hours"], 3_600_000),
    (&["days"], 86_400_000),
    (&["seconds", "secs", "duration", "timeout", "ttl", "delay"], 1_000),
];
/// The timeouts that a plugin may have as constants, and add to a time that it has stored.
const COMMON_TIMEOUTS_MS: [u64; 9] =
    [1_000, 5_000, 10_000, 30_000, 60_000, 300_000, 600_000, 3_600_000, 86_400_000];
/// The number of moments that count as near, and are preferred. A distant one skips all those before it.
const NEAR_MOMENTS: usize = 4;

/// What a number says about time. A schema cannot express this for an integer, so its name decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timing {
    Instant,
    Duration { unit_ms: u64 },
}

impl Timing {
    pub(super) fn of_name(name: &str) -> Option<Self> {
        let (mut spaced, mut follows_lowercase) = (String::new(), false);
        for letter in name.chars() {
            spaced.extend((follows_lowercase && letter.is_ascii_uppercase()).then_some('_'));
            spaced.push(letter.to_ascii_lowercase());
            follows_lowercase = letter.is_ascii_lowercase();
        }
        let has_any = |words: &[&str]| spaced.split(['_', '-']).any(|word| words.contains(&word));
        let unit_ms = DURATION_WORDS.iter().find(|(words, _)| has_any(words)).map(|(_, unit_ms)| *unit_ms);
        if has_any(&INSTANT_WORDS) && unit_ms.is_none_or(|unit_ms| unit_ms == 1) {
            return Some(Self::Instant);
        }
        unit_ms.map(|unit_ms| Self::Duration { unit_ms })
    }

    pub(super) fn of_value(name: &str, value: &Value) -> Option<Self> {
        let is_time = value.as_str().is_some_and(|text| text.parse::<Time>().is_ok());
        if is_time { Some(Self::Instant) } else { Self::of_name(name) }
    }
}

/// Chooses a log time within `window_ms`, with the fact that suggests it.
pub(super) fn pick(
    facts: &Facts,
    window_ms: &RangeInclusive<u64>,
    random: &mut Random,
) -> Option<(u64, Rc<Fact>)> {
    let moments_of = if random.one_in(4) { guessed } else { stated };
    let moments =
        facts.all().flat_map(|fact| moments_of(fact).into_iter().map(move |time_ms| (time_ms, fact)));
    let mut moments = Vec::from_iter(moments.filter(|(time_ms, _)| window_ms.contains(time_ms)));
    moments.sort_by_key(|(time_ms, _)| *time_ms);
    moments.truncate(if random.one_in(4) { usize::MAX } else { NEAR_MOMENTS });
    let weighted = Vec::from_iter(moments.iter().map(|moment| (*moment, moment.1.weight())));
    random.pick_weighted(&weighted).map(|(time_ms, fact)| (time_ms, fact.clone()))
}

fn integers(fact: &Fact) -> impl Iterator<Item = (u64, Option<Timing>)> {
    fact.values.iter().filter_map(|known| Some((known.number?.units_at(0).try_into().ok()?, known.timing)))
}

/// Returns the times in a fact, and the ends of its durations.
fn stated(fact: &Fact) -> Vec<u64> {
    let moments = integers(fact).filter_map(|(number, timing)| match timing? {
        Timing::Instant => Some(number),
        Timing::Duration { unit_ms } => number.checked_mul(unit_ms)?.checked_add(fact.time_ms),
    });
    moments.collect()
}

/// Returns the moments that matter if a name is misleading, or if the plugin has a constant timeout.
fn guessed(fact: &Fact) -> Vec<u64> {
    let mut moments = Vec::from(COMMON_TIMEOUTS_MS.map(|timeout_ms| fact.time_ms.saturating_add(timeout_ms)));
    for (number, timing) in integers(fact) {
        match timing {
            Some(Timing::Instant) => {
                let around =
                    |timeout_ms| [number.saturating_sub(timeout_ms), number.saturating_add(timeout_ms)];
                moments.extend(COMMON_TIMEOUTS_MS.into_iter().flat_map(around));
                moments.push(number.saturating_mul(1_000));
            }
            Some(Timing::Duration { .. }) => moments.extend([number, fact.time_ms.saturating_add(number)]),
            None => moments.push(number),
        }
    }
    moments
}
