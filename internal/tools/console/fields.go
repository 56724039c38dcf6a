package console

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"understudy/internal/tools/admin"
)

var separatedDigits = regexp.MustCompile(`^[-+]?\d{1,3}(,\d{3})+$`)

// parseCount reads a whole number, also with the separators that the pages write: 1,451.
func parseCount(text string) (int64, bool) {
	if text = strings.TrimSpace(text); separatedDigits.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	number, err := strconv.ParseInt(text, 10, 64)
	return number, err == nil
}

func parseOffset(text string) (int64, error) {
	number, ok := parseCount(text)
	if !ok || number < 0 {
		return 0, badRequest("%q is no offset: write a number, such as 1500.", text)
	}
	return number, nil
}

// parseTime reads a time in UTC, as the browser's field for it writes it or with more precision.
func parseTime(text string) (time.Time, error) {
	iso := strings.Replace(strings.TrimSpace(text), " ", "T", 1)
	for _, layout := range []string{"2006-01-02T15:04", "2006-01-02"} {
		if at, err := time.Parse(layout, iso); err == nil {
			return at, nil
		}
	}
	at, err := admin.ParseTime(iso)
	if err != nil {
		return at, badRequest("%q is no time: write 2026-12-24 18:30:00, in UTC.", text)
	}
	return at, nil
}
