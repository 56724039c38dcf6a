package journal

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Span is a range of partition numbers, both ends included.
type Span struct{ First, Last int32 }

// Spans are partition numbers, ascending. Their text is "0-3,7".
type Spans []Span

func spansOf(numbers []int32) Spans {
	slices.Sort(numbers)
	var spans Spans
	for _, number := range slices.Compact(numbers) {
		if last := len(spans) - 1; last >= 0 && spans[last].Last+1 == number {
			spans[last].Last = number
		} else {
			spans = append(spans, Span{number, number})
		}
	}
	return spans
}

// with returns the union of two lists.
func (s Spans) with(other Spans) Spans {
	all := slices.Concat(s, other)
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.First, b.First) })
	var merged Spans
	for _, span := range all {
		if last := len(merged) - 1; last >= 0 && int64(span.First) <= int64(merged[last].Last)+1 {
			merged[last].Last = max(merged[last].Last, span.Last)
		} else {
			merged = append(merged, span)
		}
	}
	return merged
}

// Contains reports whether the list has the number.
func (s Spans) Contains(number int32) bool {
	return slices.ContainsFunc(s, func(span Span) bool { return span.First <= number && number <= span.Last })
}

// MarshalText writes "0-3,7".
func (s Spans) MarshalText() ([]byte, error) {
	var text []byte
	for i, span := range s {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(text, int64(span.First), 10)
		if span.Last > span.First {
			text = append(text, '-')
			text = strconv.AppendInt(text, int64(span.Last), 10)
		}
	}
	return text, nil
}

// UnmarshalText reads what MarshalText writes.
func (s *Spans) UnmarshalText(text []byte) error {
	*s = nil
	if len(text) == 0 {
		return nil
	}
	for part := range strings.SplitSeq(string(text), ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, err := strconv.ParseUint(first, 10, 31)
		to, errTo := strconv.ParseUint(last, 10, 31)
		overlaps := len(*s) > 0 && int64(from) <= int64((*s)[len(*s)-1].Last)
		if err != nil || errTo != nil || to < from || overlaps {
			return fmt.Errorf("%q is not a list of partitions", text)
		}
		*s = append(*s, Span{int32(from), int32(to)})
	}
	return nil
}

func sortedKeys[K interface{ ~string | ~int32 }, V any](m map[K]V) []K {
	return slices.Sorted(maps.Keys(m))
}
