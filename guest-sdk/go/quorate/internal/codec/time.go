package codec

import "time"

// timeLayout is the form in which every SDK writes a time. The direct reader and writer handle it by position, because
// package time interprets a layout anew for each value.
const timeLayout = "2006-01-02T15:04:05.000Z"

// parseTime accepts only a valid time in exactly the form of timeLayout.
func parseTime(text string) (_ time.Time, ok bool) {
	if len(text) != len(timeLayout) || text[4] != '-' || text[7] != '-' || text[10] != 'T' || text[13] != ':' ||
		text[16] != ':' || text[19] != '.' || text[23] != 'Z' {
		return time.Time{}, false
	}
	year, month, day := parseDigits(text[:4]), time.Month(parseDigits(text[5:7])), parseDigits(text[8:10])
	hour, minute, second := parseDigits(text[11:13]), parseDigits(text[14:16]), parseDigits(text[17:19])
	milli := parseDigits(text[20:23])
	if year < 1 || month < 1 || month > 12 || day < 1 || hour|minute|second|milli < 0 ||
		hour > 23 || minute > 59 || second > 59 {
		return time.Time{}, false
	}
	value := time.Date(year, month, day, hour, minute, second, milli*1e6, time.UTC)
	// Date carries surplus days into the next month.
	return value, day <= 28 || value.Day() == day
}

// parseDigits returns -1 unless the text has only digits.
func parseDigits(text string) (number int) {
	for i := range len(text) {
		digit := text[i] - '0'
		if digit > 9 {
			return -1
		}
		number = number*10 + int(digit)
	}
	return number
}

// appendTime appends a JSON string, unless the time has no JSON form.
func appendTime(out []byte, value time.Time) (_ []byte, ok bool) {
	value = value.UTC()
	year, month, day := value.Date()
	if year < 1 || year > 9999 {
		return out, false
	}
	hour, minute, second := value.Clock()
	milli := value.Nanosecond() / 1e6
	digit := func(number int, unit uint) byte { return '0' + byte(uint(number)/unit%10) }
	return append(out, '"', digit(year, 1000), digit(year, 100), digit(year, 10), digit(year, 1),
		'-', digit(int(month), 10), digit(int(month), 1), '-', digit(day, 10), digit(day, 1),
		'T', digit(hour, 10), digit(hour, 1), ':', digit(minute, 10), digit(minute, 1),
		':', digit(second, 10), digit(second, 1), '.', digit(milli, 100), digit(milli, 10), digit(milli, 1), 'Z', '"'), true
}
