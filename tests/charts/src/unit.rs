//! Formats axis values with their unit and an SI prefix.

/// The unit of an axis's values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Unit {
    /// A plain count, without a unit symbol.
    #[default]
    Pieces,
    /// A rate per second.
    PerSecond,
    /// A duration in seconds.
    Seconds,
    /// A size in bytes.
    Bytes,
    /// A fraction of 1, displayed as a percentage.
    Share,
}

/// The SI prefixes above 1 and their factors, largest first.
static LARGER: [(f64, &str); 4] = [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")];
static SMALLER: [(f64, &str); 2] = [(1e-3, "m"), (1e-6, "µ")];
/// Allows for rounding errors: a value this close below a prefix's factor still gets that prefix.
const NEARLY: f64 = 0.999_999;

impl Unit {
    /// Formats a number as a tick label, such as `2.5 ms`.
    #[must_use]
    pub fn write(self, number: f64) -> String {
        let (unit, smaller) = match self {
            Self::Pieces => ("", &SMALLER[..0]),
            Self::PerSecond => ("/s", &SMALLER[..0]),
            Self::Seconds => ("s", &SMALLER[..]),
            Self::Bytes => ("B", &SMALLER[..0]),
            Self::Share => return format!("{} %", short(number * 100.0)),
        };
        let mut sizes = LARGER.iter().chain([&(1.0, "")]).chain(smaller);
        let (size, prefix) = sizes.find(|(size, _)| number.abs() >= size * NEARLY).unwrap_or(&(1.0, ""));
        format!("{} {prefix}{unit}", short(number / size)).trim_end().to_owned()
    }
}

/// Formats a number with at most three decimals and no trailing zeros.
fn short(number: f64) -> String {
    let long = format!("{number:.3}");
    long.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_short_and_have_their_unit() {
        for (unit, number, expected) in [
            (Unit::Pieces, 0.0, "0"),
            (Unit::Pieces, 0.25, "0.25"),
            (Unit::Pieces, 100.0, "100"),
            (Unit::Pieces, 12_500.0, "12.5 k"),
            (Unit::PerSecond, 2e6, "2 M/s"),
            (Unit::Seconds, -0.0025, "-2.5 ms"),
            (Unit::Seconds, 0.000_099_999_999_9, "100 µs"),
            (Unit::Bytes, 3e9, "3 GB"),
            (Unit::Share, 0.95, "95 %"),
        ] {
            assert_eq!(unit.write(number), expected);
        }
    }
}
