//! Formats axis values with their unit and an SI prefix.

/// The unit of an axis's values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Unit {
    /// A plain count, without a unit symbol.
    #[default]
    Count,
    /// A rate per second.
    PerSecond,
    /// A duration in seconds.
    Seconds,
    /// A size in bytes.
    Bytes,
    /// A fraction of 1, displayed as a percentage.
    Fraction,
}

/// The SI prefixes above 1 and their factors, largest first.
static LARGE_PREFIXES: [(f64, &str); 4] = [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")];
static SMALL_PREFIXES: [(f64, &str); 2] = [(1e-3, "m"), (1e-6, "µ")];
/// Allows for rounding errors: a value this close below a prefix's factor still gets that prefix.
const ROUNDING_TOLERANCE: f64 = 0.999_999;

impl Unit {
    /// Formats a number as a tick label, such as `2.5 ms`.
    #[must_use]
    pub fn format(self, number: f64) -> String {
        let (unit, small_prefixes) = match self {
            Self::Count => ("", &SMALL_PREFIXES[..0]),
            Self::PerSecond => ("/s", &SMALL_PREFIXES[..0]),
            Self::Seconds => ("s", &SMALL_PREFIXES[..]),
            Self::Bytes => ("B", &SMALL_PREFIXES[..0]),
            Self::Fraction => return format!("{} %", format_decimal(number * 100.0)),
        };
        let mut prefixes = LARGE_PREFIXES.iter().chain([&(1.0, "")]).chain(small_prefixes);
        let (factor, prefix) =
            prefixes.find(|(factor, _)| number.abs() >= factor * ROUNDING_TOLERANCE).unwrap_or(&(1.0, ""));
        format!("{} {prefix}{unit}", format_decimal(number / factor)).trim_end().to_owned()
    }
}

/// Formats a number with at most three decimals and no trailing zeros.
fn format_decimal(number: f64) -> String {
    let padded = format!("{number:.3}");
    padded.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_numbers_with_prefix_and_unit() {
        for (unit, number, expected) in [
            (Unit::Count, 0.0, "0"),
            (Unit::Count, 0.25, "0.25"),
            (Unit::Count, 100.0, "100"),
            (Unit::Count, 12_500.0, "12.5 k"),
            (Unit::PerSecond, 2e6, "2 M/s"),
            (Unit::Seconds, -0.0025, "-2.5 ms"),
            (Unit::Seconds, 0.000_099_999_999_9, "100 µs"),
            (Unit::Bytes, 3e9, "3 GB"),
            (Unit::Fraction, 0.95, "95 %"),
        ] {
            assert_eq!(unit.format(number), expected);
        }
    }
}
