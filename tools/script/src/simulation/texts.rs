//! Generates strings that satisfy a schema. The same number gives the same string, so that calls collide.

use super::Choose;
use quorate_replica::Random;
use quorate_schema::Constraints;
use regex_syntax::hir::{Class, Hir, HirKind};
use serde_json::Value;
use std::collections::BTreeMap;

/// The most characters, and the most parts of a pattern, that one string takes.
const LENGTH_MAX: usize = 1024;
/// The number of matches of a pattern that are tried to find one of a permitted length.
const ATTEMPTS_MAX: u64 = 32;
const LETTERS: &[u8; 26] = b"abcdefghijklmnopqrstuvwxyz";
/// The length of a long string, if its schema has no maximum. A routing key and a row's key can be this long.
const UNDECLARED_LENGTH_MAX: usize = 200;
/// The number of matches of a pattern or format from which an unusual one is chosen.
const UNUSUAL_MATCHES: usize = 1_000;
/// Strings that code may confuse with the usual ones or with each other: by case, spaces, separators, numeric order,
/// Unicode normalization, escaping, or as properties of a JavaScript object.
const UNUSUAL_TEXTS: [&str; 22] = [
    "",
    " ",
    "A",
    "a ",
    "ab",
    "a:",
    "a:b",
    "a/b",
    "a-b",
    "a,b",
    "0",
    "01",
    "9",
    "10",
    "é",
    "e\u{301}",
    "ß",
    "😀",
    "\"\\\n",
    "null",
    "constructor",
    "__proto__",
];

/// A generator that remembers the patterns which it has parsed. Unsupported ones are `None`.
#[derive(Default)]
pub(super) struct Texts(BTreeMap<String, Option<Hir>>);

impl Texts {
    pub(super) fn is_free_form(constraints: &Constraints) -> bool {
        !["pattern", "format"].iter().any(|keyword| constraints.contains_key(*keyword))
    }

    /// Without a declared maximum, a long string is not permitted. Keys that a plugin builds from arguments, and that
    /// become arguments again, would otherwise grow until they exceed a limit of the host.
    pub(super) fn has_permitted_length(text: &str, constraints: &Constraints) -> bool {
        let (min, max) = lengths(constraints, UNDECLARED_LENGTH_MAX);
        (min..=max).contains(&text.chars().count())
    }

    /// Returns a string at a bound of its length, or with unusual characters. These also repeat.
    pub(super) fn unusual(&mut self, random: &mut Random, constraints: &Constraints) -> String {
        if !Self::is_free_form(constraints) {
            return self.nth(random.below_usize(UNUSUAL_MATCHES), constraints);
        }
        let (min, max) = lengths(constraints, UNDECLARED_LENGTH_MAX);
        let text = random.pick(&UNUSUAL_TEXTS).filter(|text| Self::has_permitted_length(text, constraints));
        match text.filter(|_| !random.one_in(4)) {
            Some(text) => (*text).to_owned(),
            None => {
                let letter = if random.one_in(4) { "é" } else { "a" };
                letter.repeat(if random.one_in(4) { min } else { max.min(LENGTH_MAX).max(min) })
            }
        }
    }

    /// If the constraints are not understood, the result may violate them, and the plugin then rejects the call.
    pub(super) fn nth(&mut self, number: usize, constraints: &Constraints) -> String {
        let text = |keyword: &str| constraints.get(keyword).and_then(Value::as_str);
        let (min, max) = lengths(constraints, LENGTH_MAX);
        let word = char::from(LETTERS[number % LETTERS.len()]).to_string().repeat(1 + number / LETTERS.len());
        match text("format") {
            Some("email") => return format!("{word}@example.com"),
            Some("uri") => return format!("https://example.com/{word}"),
            Some("uuid") => return format!("00000000-0000-4000-8000-{number:012}"),
            _ => {}
        }
        let pattern = text("pattern").and_then(|pattern| {
            self.0.entry(pattern.to_owned()).or_insert_with(|| regex_syntax::parse(pattern).ok()).as_ref()
        });
        let mut random = Random::new(number as u64);
        let matching = (0..ATTEMPTS_MAX).find_map(|attempt| {
            let (mut text, mut parts_left) = (String::new(), LENGTH_MAX);
            expand(pattern?, &mut random, attempt + 2, &mut parts_left, &mut text);
            (min.max(1)..=max).contains(&text.chars().count()).then_some(text)
        });
        matching.unwrap_or_else(|| format!("{word:0<min$}").chars().take(max).collect())
    }
}

/// Returns the least and the greatest permitted length.
fn lengths(constraints: &Constraints, default_max: usize) -> (usize, usize) {
    let length = |keyword: &str| usize::try_from(constraints.get(keyword)?.as_u64()?).ok();
    (length("minLength").unwrap_or(0).min(LENGTH_MAX), length("maxLength").unwrap_or(default_max))
}

/// Appends a match of `pattern`, in which each repetition exceeds its minimum by less than `spread`.
fn expand(pattern: &Hir, random: &mut Random, spread: u64, parts_left: &mut usize, text: &mut String) {
    let Some(left) = parts_left.checked_sub(1) else { return };
    *parts_left = left;
    let mut parts = Vec::new();
    match pattern.kind() {
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(Class::Bytes(_)) => {}
        HirKind::Literal(literal) => text.push_str(&String::from_utf8_lossy(&literal.0)),
        HirKind::Class(Class::Unicode(class)) => {
            // Engines agree on ASCII, but not on the rest of classes such as `\d`.
            let ascii: Vec<_> =
                class.iter().flat_map(|range| range.start().max(' ')..=range.end().min('~')).collect();
            text.extend(random.pick(&ascii).copied().or_else(|| Some(class.ranges().first()?.start())));
        }
        HirKind::Repetition(repetition) => {
            let count = (u64::from(repetition.min) + random.below(spread))
                .min(repetition.max.map_or(u64::MAX, u64::from));
            parts.extend((0..count).take(left).map(|_| &*repetition.sub));
        }
        HirKind::Capture(capture) => parts.push(&*capture.sub),
        HirKind::Concat(all) => parts.extend(all),
        HirKind::Alternation(choices) => parts.extend(random.pick(choices)),
    }
    for part in parts {
        expand(part, random, spread, parts_left, text);
    }
}
