package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Some lists the first names, and says how many follow.
func Some(names []string) string {
	const most = 4
	if len(names) > most+1 {
		return strings.Join(names[:most], ", ") + fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names, ", ")
}

// BrokerList names brokers, each once: broker 1; brokers 1, 2.
func BrokerList(ids []int32) string {
	ids = slices.Clone(ids)
	slices.Sort(ids)
	ids = slices.Compact(ids)
	return "broker" + Plural(len(ids)) + " " + Join(ids, ", ")
}

// Join writes numbers or names next to each other.
func Join[T any](values []T, separator string) string {
	texts := make([]string, len(values))
	for i, value := range values {
		texts[i] = fmt.Sprint(value)
	}
	return strings.Join(texts, separator)
}

// Plural returns the end of a noun after a count.
func Plural(count int) string {
	if count == 1 {
		return ""
	}
	return "s"
}

func TimeText(at time.Time) string { return at.UTC().Format(time.DateTime) + " UTC" }
