package doctor

import (
	"fmt"
	"slices"
	"strings"
)

// Alike is a finding with the later ones of its kind.
type Alike struct {
	Finding
	More   int      // how many there are
	Others Findings // the first of them
}

// Grouped puts together the findings that differ only in their subjects: they begin with the same word, and have the same
// severity, reason and remedy, apart from numbers and paths.
func (f Findings) Grouped() (groups []Alike) {
	const othersMax = 20
	places := map[string]int{}
	for _, one := range f {
		first, _, _ := strings.Cut(one.Problem, " ")
		words := slices.DeleteFunc(strings.Fields(first+" "+one.Remedy), func(word string) bool { return strings.ContainsAny(word, "/0123456789") })
		kind := fmt.Sprint(one.Severity, one.Kind, one.reason, words)
		at, known := places[kind]
		if !known {
			places[kind], groups = len(groups), append(groups, Alike{Finding: one})
		} else if groups[at].More++; groups[at].More <= othersMax {
			groups[at].Others = append(groups[at].Others, one)
		}
	}
	return groups
}
