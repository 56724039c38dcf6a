package console

import (
	"fmt"
	"html/template"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"

	"understudy/internal/tools/admin"
)

// functions write figures and addresses in templates.
var functions = template.FuncMap{
	"bytes": bytesText, "chart": chart, "clock": clock, "count": countOf, "peak": peak, "plain": visibleText, "plural": pluralOf,
	"rate": rateText, "span": spanText, "dict": dict, "last": series.last, "long": long, "role": func(class string) string { return roles[class] },
	"known": known, "sections": func() []section { return sections }, "text": func(value any) string { return fmt.Sprint(value) },
}

// section is a part of the console in its navigation.
type section struct{ Key, Title, URL string }

var sections = []section{
	{"overview", "Overview", "/"}, {"topics", "Topics", "/topics"}, {"groups", "Groups", "/groups"},
	{"brokers", "Brokers", "/brokers"}, {"acls", "ACLs", "/acls"}, {"elections", "Elections", "/elections"}, {"znodes", "Znodes", "/znodes/"},
}

// roles are the words for the states of replicas.
var roles = map[string]string{"leader": "leader", "insync": "in sync", "behind": "behind", "down": "not running"}

// long makes one type of the integers that templates pass.
func long(number any) int64 {
	value, _ := strconv.ParseInt(fmt.Sprint(number), 10, 64) // nothing else is passed
	return value
}

func countOf(number any) string { return count(long(number)) }

// known writes a number, or a dash for a negative one, which is not known.
func known(number int64) string {
	if number < 0 {
		return "–"
	}
	return count(number)
}

func pluralOf(number any) string { return admin.Plural(int(long(number))) }

// count writes a number with separators: 40,000.
func count[N int | int32 | int64](number N) string {
	digits := strconv.FormatInt(int64(number), 10)
	for at := len(digits) - 3; at > 0 && digits[at-1] != '-'; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}

// bytesText writes a size with the unit that gives few digits.
func bytesText(size int64) string {
	if size < 0 {
		return "–"
	}
	units := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	value, unit := float64(size), 0
	for value >= 1000 && unit < len(units)-1 {
		value /= 1024
		unit++
	}
	if value < 10 && unit > 0 {
		return strconv.FormatFloat(value, 'f', 1, 64) + " " + units[unit]
	}
	return strconv.FormatFloat(value, 'f', 0, 64) + " " + units[unit]
}

// rateText writes records per second.
func rateText(rate float32) string {
	switch {
	case rate == 0:
		return "0"
	case rate < 1:
		return "< 1"
	}
	return count(int64(rate + 0.5))
}

// spanText writes for how long a chart goes back.
func spanText(span time.Duration) string {
	if span < 2*time.Minute {
		return fmt.Sprintf("%d seconds", int(span.Seconds()))
	}
	return fmt.Sprintf("%d minutes", int(span.Minutes()))
}

// dict makes the data of a template that needs several values.
func dict(pairs ...any) map[string]any {
	values := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		values[fmt.Sprint(pairs[i])] = pairs[i+1]
	}
	return values
}

// clock shows a time of day, with the date unless it is of today.
func clock(at time.Time) string {
	at = at.UTC()
	if now := time.Now().UTC(); now.YearDay() == at.YearDay() && now.Year() == at.Year() {
		return at.Format("15:04:05")
	}
	return at.Format("2006-01-02 15:04:05")
}

// capital begins a sentence.
func capital(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}
