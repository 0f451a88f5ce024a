//! Shapes, which recognize the exact JSON text that a plugin would write for a row.
//!
//! `wit/machine.wit` specifies the steps. This shape matches `{"seat":7}` and `{"seat":7,"paid":true}`:
//!
//! ```text
//! text {"seat":
//! integer 1 100
//! skip 3 }
//! text ,"paid":
//! skip 1 true}
//! text false}
//! ```
//!
//! No step goes back, so the work is linear in the sizes of the shape and the text. Replicas must agree on every result,
//! so what a shape matches can never change.

use quorate_values::{Decimal, Time};
use std::{ops::RangeInclusive, str::FromStr};

const SHAPE_BYTES_MAX: usize = 64 * 1024;

pub(super) struct Shape<'a>(Vec<Step<'a>>);

enum Step<'a> {
    Text(&'a str),
    Skip {
        steps: usize,
        text: &'a str,
    },
    Integer(RangeInclusive<i64>),
    /// The bounds are in code points.
    String(RangeInclusive<u32>),
    Decimal,
    Time,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum InvalidShape {
    #[error("the shape exceeds {SHAPE_BYTES_MAX} bytes")]
    TooLong,
    #[error("line {0} of the shape is not a step; see `store-text` in machine.wit")]
    Step(usize),
}

impl<'a> Shape<'a> {
    pub(super) fn parse(text: &'a str) -> Result<Self, InvalidShape> {
        if text.len() > SHAPE_BYTES_MAX {
            return Err(InvalidShape::TooLong);
        }
        let steps = text
            .split('\n')
            .zip(1..)
            .map(|(line, number)| Step::parse(line).ok_or(InvalidShape::Step(number)));
        steps.collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn matches(&self, mut text: &str) -> bool {
        let mut next = 0_usize;
        while let Some(step) = self.0.get(next) {
            next += 1;
            match (step.consume(text), step) {
                (Some(rest), Step::Skip { steps, .. }) => (text, next) = (rest, next.saturating_add(*steps)),
                (Some(rest), _) => text = rest,
                (None, Step::Skip { .. }) => {}
                (None, _) => return false,
            }
        }
        text.is_empty()
    }
}

fn two_numbers<T: FromStr>(text: &str) -> Option<(T, T)> {
    let (first, second) = text.split_once(' ')?;
    Some((first.parse().ok()?, second.parse().ok()?))
}

impl<'a> Step<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        match line.split_once(' ') {
            Some(("text", text)) => Some(Self::Text(text)),
            Some(("skip", rest)) => {
                let (steps, text) = rest.split_once(' ')?;
                Some(Self::Skip { steps: steps.parse::<u32>().ok()? as usize, text })
            }
            Some(("integer", bounds)) => two_numbers(bounds).map(|(min, max)| Self::Integer(min..=max)),
            Some(("string", bounds)) => two_numbers(bounds).map(|(min, max)| Self::String(min..=max)),
            None if line == "decimal" => Some(Self::Decimal),
            None if line == "time" => Some(Self::Time),
            _ => None,
        }
    }

    /// Returns the text after the part that this step matches.
    fn consume<'t>(&self, text: &'t str) -> Option<&'t str> {
        match self {
            Self::Text(expected) | Self::Skip { text: expected, .. } => text.strip_prefix(expected),
            Self::Integer(bounds) => {
                let digits = text.strip_prefix('-').unwrap_or(text);
                let rest = digits.trim_start_matches(|character: char| character.is_ascii_digit());
                let integer = &text[..text.len() - rest.len()];
                let is_shortest = integer == "0" || !digits.starts_with('0');
                (is_shortest && bounds.contains(&integer.parse().ok()?)).then_some(rest)
            }
            Self::String(bounds) => {
                let (code_points, rest) = split_string(text)?;
                bounds.contains(&code_points.try_into().ok()?).then_some(rest)
            }
            Self::Decimal => {
                let (decimal, rest) = text.strip_prefix('"')?.split_once('"')?;
                decimal.parse::<Decimal>().is_ok().then_some(rest)
            }
            Self::Time => {
                let (time, rest) = text.strip_prefix('"')?.split_once('"')?;
                // Of all valid times, only those such as 2026-01-02T03:04:05.000Z have this length and these letters.
                let is_written_form = time.len() == 24 && time.as_bytes()[10] == b'T' && time.ends_with('Z');
                (is_written_form && time.parse::<Time>().is_ok()).then_some(rest)
            }
        }
    }
}

/// Reads a JSON string that has only the shortest necessary escapes. Returns its length in code points, and the text
/// after it.
fn split_string(text: &str) -> Option<(usize, &str)> {
    let mut rest = text.strip_prefix('"')?.as_bytes();
    let mut code_points = 0;
    loop {
        rest = match rest {
            [b'"', rest @ ..] => {
                return Some((code_points, &text[text.len() - rest.len()..]));
            }
            [b'\\', b'"' | b'\\' | b'b' | b'f' | b'n' | b'r' | b't', rest @ ..]
            | [b'\\', b'u', b'0', b'0', b'0', b'0'..=b'7' | b'b' | b'e' | b'f', rest @ ..]
            | [b'\\', b'u', b'0', b'0', b'1', b'0'..=b'9' | b'a'..=b'f', rest @ ..] => rest,
            [] | [b'\\' | ..b' ', ..] => return None,
            [..0x80, rest @ ..] | [..0xe0, _, rest @ ..] | [..0xf0, _, _, rest @ ..] => rest,
            [_, rest @ ..] => rest.get(3..)?,
        };
        code_points += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_matches(shape: &str, matching: &[&str], others: &[&str]) {
        let parsed = Shape::parse(shape).unwrap();
        for text in matching.iter().chain(others) {
            assert_eq!(parsed.matches(text), matching.contains(text), "{shape:?} on {text}");
        }
    }

    #[test]
    fn integers_are_in_bounds_and_in_their_shortest_form() {
        let others = ["", "-", "-0", "00", "07", "-07", "+7", "7.0", "7e0", "7 ", "11", "-11", "٧"];
        assert_matches("integer -10 10", &["0", "7", "10", "-10"], &others);
        let all = format!("integer {} {}", i64::MIN, i64::MAX);
        assert_matches(&all, &["-9223372036854775808", "9223372036854775807"], &["9223372036854775808"]);
    }

    #[test]
    fn strings_have_only_the_escapes_that_writers_use() {
        for code in (0..0x100).chain([0x2028, 0xffff, 0x1_f600]) {
            let written = serde_json::to_string(&char::from_u32(code)).unwrap();
            let raw = format!("\"{}\"", char::from_u32(code).unwrap());
            let [lower, upper] = [format!(r#""\u{code:04x}""#), format!(r#""\u{code:04X}""#)];
            assert_matches("string 1 2", &[&written], &[&raw, &lower, &upper]);
        }
        assert_matches(
            "string 0 9",
            &[r#""""#],
            &["", "\"", r#""a"#, r#""\""#, r#""\/""#, r#""\ud800""#, "a\""],
        );
    }

    #[test]
    fn string_bounds_count_code_points() {
        let matching = [r#""ab""#, r#""é名\n""#, r#""😀a""#, r#""😀😀😀""#];
        assert_matches("string 2 3", &matching, &[r#""a""#, r#""😀""#, r#""abcd""#, r#""😀😀😀😀""#]);
    }

    #[test]
    fn times_and_decimals_are_valid_and_in_their_written_form() {
        let times = [
            r#""2023-02-29T00:00:00.000Z""#,
            r#""0000-01-01T00:00:00.000Z""#,
            r#""2024-02-29T24:00:00.000Z""#,
            r#""2024-02-29t23:59:59.999Z""#,
            r#""2024-02-29T23:59:59.999z""#,
            r#""2024-02-29T23:59:59Z""#,
            r#""2024-02-29T23:59:59.9990Z""#,
            r#""2024-02-29T23:59:59.999+00:00""#,
        ];
        assert_matches("time", &[r#""2024-02-29T23:59:59.999Z""#], &times);
        let long = format!("\"{}\"", "1".repeat(101));
        assert_matches(
            "decimal",
            &[r#""-19.90""#, r#""0""#],
            &[r#""01""#, r#""1.""#, r#""1e3""#, "1", &long],
        );
    }

    #[test]
    fn skips_express_optional_fields_and_choices() {
        let shape = "text {\"seat\":\ninteger 1 100\nskip 3 }\ntext ,\"paid\":\nskip 1 true}\ntext false}";
        let matching = [r#"{"seat":7}"#, r#"{"seat":7,"paid":true}"#, r#"{"seat":7,"paid":false}"#];
        assert_matches(shape, &matching, &[r#"{"seat":7"#, r#"{"seat":7}}"#, r#"{"seat":7,"paid":null}"#]);
        assert_matches("skip 4294967295 \ntime", &[""], &["a"]);
    }

    #[test]
    fn invalid_shapes_name_their_line() {
        for line in
            ["", "text", "time ", "skip 1", "skip -1 a", "integer 1", "integer 1 2 3", "string 0 4294967296"]
        {
            assert_eq!(Shape::parse(&format!("time\n{line}")).err(), Some(InvalidShape::Step(2)), "{line}");
        }
        assert_eq!(Shape::parse(&"a".repeat(SHAPE_BYTES_MAX + 1)).err(), Some(InvalidShape::TooLong));
    }
}
