//! Defines timestamps. The calendar arithmetic is implemented here, so that plugins need not compile a date
//! library.

use crate::{InvalidValue, is_digits};
use std::{
    fmt,
    ops::{Add, Range, Sub},
    str::FromStr,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const DAY_MS: i64 = 86_400_000;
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
    const MARCH_0000_TO_EPOCH_DAYS: i64 = 719_468;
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

impl FromStr for Time {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        parse(text).ok_or(Self::INVALID)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (days, ms) = (self.0.div_euclid(DAY_MS), self.0.rem_euclid(DAY_MS));
        let mut year = 1 + (days - first_day(1, 1)) / 365;
        while first_day(year, 1) > days {
            year -= 1;
        }
        let month = (2..=12).rfind(|month| first_day(year, *month) <= days).unwrap_or(1);
        let day = days - first_day(year, month) + 1;
        let (hour, minute, second, ms) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60, ms % 1000);
        write!(formatter, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{ms:03}Z")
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
            assert_eq!(text[..10], expected.date().to_string());
            assert_eq!(text.parse(), Ok(time));
            assert_eq!(Time::try_from(SystemTime::from(expected) + Duration::from_micros(500)), Ok(time));
        }
    }
}
