//! Reads numbers with the decimal marks and digit groups of any region, and refuses those with two readings.

const NOT_A_NUMBER: &str = "which is not a number";
/// Marks that only ever separate groups of digits.
const GROUP_MARKS: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];

/// What is known about the file's numbers. Errors continue a sentence that has quoted the cell.
#[derive(Clone, Copy)]
pub(crate) struct Marks {
    pub(crate) decimal: Option<char>,
    /// Programs write such files with a decimal point, so `1.234` must then work without an option.
    pub(crate) is_comma_separated: bool,
}

impl Marks {
    /// Returns the number as JSON writes it, but keeps trailing zeros.
    pub(crate) fn exact(self, text: &str) -> Result<String, &'static str> {
        if text.split_once(['e', 'E']).is_some_and(|(_, exponent)| exponent.parse::<i32>().is_ok()) {
            return Err(
                "which has an exponent, and so may have lost digits; save the column with all its digits",
            );
        }
        let negative = text.strip_prefix(['-', '−']);
        let digits = negative.or(text.strip_prefix('+')).unwrap_or(text);
        let mark = self.decimal_mark(digits)?;
        let (whole, fraction) = mark.and_then(|mark| digits.rsplit_once(mark)).unwrap_or((digits, ""));
        let whole = ungrouped(whole, mark).ok_or(NOT_A_NUMBER)?;
        if !is_digits(fraction) || whole.is_empty() && fraction.is_empty() {
            return Err(NOT_A_NUMBER);
        }
        let whole = Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty()).unwrap_or("0");
        let is_zero = whole == "0" && fraction.bytes().all(|digit| digit == b'0');
        let sign = if negative.is_some() && !is_zero { "-" } else { "" };
        Ok([sign, whole, if fraction.is_empty() { "" } else { "." }, fraction].concat())
    }

    pub(crate) fn integer(self, text: &str) -> Result<String, &'static str> {
        // Both readings of `1.000` are integers, and a program that writes integers adds no decimals.
        let exact = Self { is_comma_separated: false, ..self }.exact(text)?;
        match exact.split_once('.') {
            None => Ok(exact),
            Some((whole, fraction)) if fraction.bytes().all(|digit| digit == b'0') => Ok(whole.to_owned()),
            Some(_) => Err("which is not an integer"),
        }
    }

    pub(crate) fn float(self, text: &str) -> Result<String, &'static str> {
        let Some((mantissa, exponent)) = text.split_once(['e', 'E']) else { return self.exact(text) };
        let exponent: i32 = exponent.parse().map_err(|_| NOT_A_NUMBER)?;
        // A mantissa has no groups of digits.
        let decimal = self.decimal.or(mantissa.chars().find(|mark| ['.', ','].contains(mark)));
        let json = format!("{}e{exponent}", Self { decimal, ..self }.exact(mantissa)?);
        if json.parse().is_ok_and(f64::is_finite) {
            Ok(json)
        } else {
            Err("which is beyond the range of a float")
        }
    }

    pub(crate) fn decimal_mark(self, digits: &str) -> Result<Option<char>, &'static str> {
        let (None, Some(at)) = (self.decimal, digits.rfind(['.', ','])) else { return Ok(self.decimal) };
        let (before, mark, after) = (&digits[..at], char::from(digits.as_bytes()[at]), &digits[at + 1..]);
        if before.contains(mark) {
            return Ok(None);
        }
        let may_be_group = after.len() == 3 && is_first_group(before) && is_digits(after);
        if may_be_group && !(mark == '.' && self.is_comma_separated) {
            return Err("whose mark may separate decimals or thousands; pass --decimal-mark");
        }
        Ok(Some(mark))
    }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_first_group(text: &str) -> bool {
    (1..=3).contains(&text.len()) && is_digits(text) && !text.starts_with('0')
}

/// Removes the marks between groups of digits. Returns `None` unless the groups are regular.
fn ungrouped(whole: &str, decimal_mark: Option<char>) -> Option<String> {
    let Some(mark) = whole.chars().find(|character| !character.is_ascii_digit()) else {
        return Some(whole.to_owned());
    };
    let groups: Vec<_> = whole.split(mark).collect();
    let [first, middle @ .., last] = groups.as_slice() else { return None };
    // India groups the higher digits in twos.
    let is_regular = is_first_group(first)
        && last.len() == 3
        && [2, 3]
            .iter()
            .any(|length| first.len() <= *length && middle.iter().all(|group| group.len() == *length));
    let is_group_mark =
        GROUP_MARKS.contains(&mark) || ['.', ','].contains(&mark) && Some(mark) != decimal_mark;
    Some(groups.concat()).filter(|digits| is_regular && is_group_mark && is_digits(digits))
}
