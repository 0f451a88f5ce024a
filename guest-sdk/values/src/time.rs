//! Defines timestamps. The calendar arithmetic is implemented here, so that plugins need not compile a date
//! library.

use crate::{InvalidValue, is_digits};
use serde::{Serialize, Serializer};
use std::{
    fmt,
    ops::{Add, Range, Sub},
    str::FromStr,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const DAY_MS: i64 = 86_400_000;
const MARCH_0000_TO_EPOCH_DAYS: i64 = 719_468;
/// The form in which times are written.
const WRITTEN: [u8; 24] = *b"0000-00-00T00:00:00.000Z";
const VALID_MS: Range<i64> = first_day(1, 1) * DAY_MS..first_day(10_000, 1) * DAY_MS;

/// An instant in the years 0001 to 9999, with millisecond precision. Its text form is RFC 3339.
///
/// Adding or subtracting a [`Duration`] panics if the result is out of range. The default is the Unix epoch.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(i64);

impl Time {
    pub(crate) const INVALID: InvalidValue =
        InvalidValue("an RFC 3339 time in the years 0001 to 9999, such as \"2026-01-02T03:04:05Z\"");

    /// Converts milliseconds since the Unix epoch. Returns `None` if the time is out of range.
    #[must_use]
    pub fn from_unix_ms(ms: i64) -> Option<Self> {
        VALID_MS.contains(&ms).then_some(Self(ms))
    }

    /// Returns the milliseconds since the Unix epoch.
    #[must_use]
    pub fn unix_ms(self) -> i64 {
        self.0
    }

    /// Adds whole milliseconds. Returns `None` if the result is out of range.
    #[must_use]
    pub fn checked_add(self, duration: Duration) -> Option<Self> {
        Self::from_unix_ms(self.0.checked_add(duration.as_millis().try_into().ok()?)?)
    }

    /// Subtracts whole milliseconds. Returns `None` if the result is out of range.
    #[must_use]
    pub fn checked_sub(self, duration: Duration) -> Option<Self> {
        Self::from_unix_ms(self.0.checked_sub(duration.as_millis().try_into().ok()?)?)
    }
}

/// Returns the number of days from the Unix epoch to the start of a month. Month 13 is January of the next
/// year.
const fn first_day(year: i64, month: i64) -> i64 {
    // Counting years from March puts the leap day last.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 - MARCH_0000_TO_EPOCH_DAYS
}

fn number(text: &str, digits: usize, valid: Range<i64>) -> Option<i64> {
    text.parse().ok().filter(|number| text.len() == digits && is_digits(text) && valid.contains(number))
}

/// Parses `HH:MM` as a number of minutes.
fn parse_minutes(text: &str) -> Option<i64> {
    let (hour, minute) = text.split_once(':')?;
    Some(number(hour, 2, 0..24)? * 60 + number(minute, 2, 0..60)?)
}

fn parse(text: &str) -> Option<Time> {
    let (year, rest) = text.split_once('-')?;
    let (month, rest) = rest.split_once('-')?;
    let (day, rest) = rest.split_once(['T', 't'])?;
    let (year, month) = (number(year, 4, 1..10_000)?, number(month, 2, 1..13)?);
    let first = first_day(year, month);
    let days = first + number(day, 2, 1..first_day(year, month + 1) - first + 1)? - 1;

    let (clock, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
    let offset = match zone.split_at(1) {
        ("Z" | "z", "") => 0,
        ("+", offset) => parse_minutes(offset)?,
        ("-", offset) => -parse_minutes(offset)?,
        _ => return None,
    };
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let (clock, second) = clock.rsplit_once(':')?;
    let seconds = (parse_minutes(clock)? - offset) * 60 + number(second, 2, 0..60)?;
    let digits = is_digits(fraction).then_some(fraction)?.bytes().map(|digit| i64::from(digit - b'0'));
    let ms: i64 = digits.zip([100, 10, 1]).map(|(digit, weight)| digit * weight).sum();
    Time::from_unix_ms(days * DAY_MS + seconds * 1000 + ms)
}

/// Parses the form in which times are written, by position. `None` does not prove that the text is invalid.
fn parse_written(text: &[u8; 24]) -> Option<Time> {
    let digit = |at: usize| Some(text[at].wrapping_sub(b'0')).filter(|digit| *digit < 10).map(i64::from);
    let pair = |at: usize| Some(digit(at)? * 10 + digit(at + 1)?);
    let (year, month, day) = (pair(0)? * 100 + pair(2)?, pair(5)?, pair(8)?);
    let (hour, minute, second, ms) = (pair(11)?, pair(14)?, pair(17)?, pair(20)? * 10 + digit(22)?);
    let has_separators = [4, 7, 10, 13, 16, 19, 23].iter().all(|&at| text[at] == WRITTEN[at]);
    if !has_separators || year == 0 || !(1..=12).contains(&month) || hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    let days = first_day(year, month) + day - 1;
    let is_in_month = day > 0 && (day <= 28 || days < first_day(year, month + 1));
    is_in_month.then_some(Time(days * DAY_MS + ((hour * 60 + minute) * 60 + second) * 1000 + ms))
}

impl FromStr for Time {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        text.as_bytes().try_into().ok().and_then(parse_written).or_else(|| parse(text)).ok_or(Self::INVALID)
    }
}

impl Time {
    /// Writes the text by position, which costs a fraction of `write!`.
    fn write(self, buffer: &mut [u8; 24]) -> &str {
        const ERA_DAYS: u64 = 146_097;
        // This inverts `first_day`. An era has 400 years, and years start in March.
        let since_march_0000 = (self.0 + MARCH_0000_TO_EPOCH_DAYS * DAY_MS).unsigned_abs();
        let (days, ms) = (since_march_0000 / DAY_MS.unsigned_abs(), since_march_0000 % DAY_MS.unsigned_abs());
        let (era, day) = (days / ERA_DAYS, days % ERA_DAYS);
        let year = (day - day / 1460 + day / 36_524 - day / (ERA_DAYS - 1)) / 365;
        let day = day - (year * 365 + year / 4 - year / 100);
        let month = (5 * day + 2) / 153;
        let day = day - (153 * month + 2) / 5 + 1;
        let (year, month) =
            if month < 10 { (era * 400 + year, month + 3) } else { (era * 400 + year + 1, month - 9) };

        *buffer = WRITTEN;
        let mut put = |digits: Range<usize>, mut number: u64| {
            for digit in buffer[digits].iter_mut().rev() {
                (*digit, number) = (b'0' | (number % 10) as u8, number / 10);
            }
        };
        put(0..4, year);
        put(5..7, month);
        put(8..10, day);
        put(11..13, ms / 3_600_000);
        put(14..16, ms / 60_000 % 60);
        put(17..19, ms / 1000 % 60);
        put(20..23, ms % 1000);
        str::from_utf8(buffer).expect("the text is ASCII")
    }
}

impl fmt::Display for Time {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.write(&mut [0; 24]))
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.write(&mut [0; 24]))
    }
}

impl fmt::Debug for Time {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

impl Add<Duration> for Time {
    type Output = Self;

    #[track_caller]
    fn add(self, duration: Duration) -> Self {
        self.checked_add(duration).expect("the time is after the year 9999")
    }
}

impl Sub<Duration> for Time {
    type Output = Self;

    #[track_caller]
    fn sub(self, duration: Duration) -> Self {
        self.checked_sub(duration).expect("the time is before the year 0001")
    }
}

/// Rounds down to a whole millisecond.
impl TryFrom<SystemTime> for Time {
    type Error = InvalidValue;

    fn try_from(time: SystemTime) -> Result<Self, InvalidValue> {
        match time.duration_since(UNIX_EPOCH) {
            Ok(after) => Self(0).checked_add(after),
            Err(before) => Self(0).checked_sub(before.duration() + Duration::from_nanos(999_999)),
        }
        .ok_or(InvalidValue("a time in the years 0001 to 9999"))
    }
}

impl TryFrom<Time> for SystemTime {
    type Error = InvalidValue;

    fn try_from(time: Time) -> Result<Self, InvalidValue> {
        let distance = Duration::from_millis(time.0.unsigned_abs());
        if time.0 < 0 { UNIX_EPOCH.checked_sub(distance) } else { UNIX_EPOCH.checked_add(distance) }
            .ok_or(InvalidValue("a time that this platform can represent"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_calendar_agrees_with_a_date_library() {
        for ms in VALID_MS.step_by(53 * 86_400_000 + 1001) {
            let (time, text) = (Time(ms), Time(ms).to_string());
            let expected = time::OffsetDateTime::from(SystemTime::try_from(time).unwrap());
            let (hour, minute, second, fraction) = expected.to_hms_milli();
            assert_eq!(text, format!("{}T{hour:02}:{minute:02}:{second:02}.{fraction:03}Z", expected.date()));
            assert_eq!(text.parse(), Ok(time));
            assert_eq!(Time::try_from(SystemTime::from(expected) + Duration::from_micros(500)), Ok(time));
        }
    }

    #[test]
    fn parsing_by_position_agrees_with_the_general_parser() {
        for valid in ["0001-01-01T00:00:00.000Z", "2024-02-29T20:50:50.999Z", "2100-10-30T14:00:00.000Z"] {
            for (at, byte) in (0..valid.len()).flat_map(|at| b"0123456789/:-.TZ ".map(|byte| (at, byte))) {
                let mut text: [u8; 24] = valid.as_bytes().try_into().unwrap();
                text[at] = byte;
                let changed = str::from_utf8(&text).unwrap();
                assert_eq!(parse_written(&text), parse(changed), "{changed}");
            }
        }
    }
}
