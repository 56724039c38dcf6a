package acl

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"understudy/internal/streaming/access"
)

// twin is a Table that looks at every entry.
type twin map[Pattern][]Entry

func (w twin) matching(f *Filter) (found []Binding) {
	for pattern, entries := range w {
		for _, entry := range entries {
			if b := (Binding{pattern, entry}); f.Matches(b) {
				found = append(found, b)
			}
		}
	}
	return found
}

func (w twin) judge(client Client, operation access.Operation, counts func(Pattern) bool) verdict {
	v := verdict{client: client, operation: operation}
	for _, b := range w.matching(&Filter{Kind: access.TopicKind}) {
		if v.listed = v.listed || counts(b.Pattern); counts(b.Pattern) && (b.Principal == client.Principal || b.Principal == Anybody) {
			v.addEntry(&b.Entry)
		}
	}
	return v
}

func (w twin) allowsAny(client Client, operation access.Operation) bool {
	all := Pattern{Literal, access.TopicKind, Wildcard}
	return slices.ContainsFunc(slices.Collect(maps.Keys(w)), func(p Pattern) bool {
		covers := func(other Pattern) bool {
			return other == p || other == all || other.Type == Prefixed && p != all && strings.HasPrefix(p.Name, other.Name)
		}
		return w.judge(client, operation, func(other Pattern) bool { return other == p }).allowed && !w.judge(client, operation, covers).denied
	})
}

func oneOf[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

func sortedTexts(bindings []Binding) (texts []string) {
	for _, b := range bindings {
		texts = append(texts, fmt.Sprint(b))
	}
	slices.Sort(texts)
	return texts
}

func TestTableAgreesWithItsTwin(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	name := func() string { return oneOf(rng, Wildcard, "a", "ab", "abc", "abd", "abcde", "b", "ba", "bb") }
	principal := func() string { return oneOf(rng, "User:a", "User:ab", Anybody) }
	operation := func() access.Operation { return oneOf(rng, access.Write, access.Describe) }
	table, w := &Table{}, twin{}
	for step := range 5000 {
		list := List{Pattern: Pattern{oneOf(rng, Literal, Prefixed), oneOf(rng, access.TopicKind, access.GroupKind), name()}}
		for range oneOf(rng, 0, 0, 1, 3) {
			list.Entries = append(list.Entries,
				Entry{Principal: principal(), Host: oneOf(rng, "h", "i", Wildcard), Operation: oneOf(rng, All, operation()), Deny: rng.IntN(4) == 0})
		}
		old, before := table, table.Matching(&Filter{})
		if table, w[list.Pattern] = table.With(list), list.Entries; step%50 == 0 {
			table = table.Without(list.Type)
			maps.DeleteFunc(w, func(p Pattern, _ []Entry) bool { return p.Type == list.Type })
		}
		if !slices.Equal(old.Matching(&Filter{}), before) {
			t.Fatalf("step %d has changed the old table", step)
		}
		f := &Filter{
			Type: oneOf(rng, AnyPattern, MatchPattern, Literal, Prefixed), Kind: oneOf(rng, 0, access.TopicKind),
			Name: oneOf(rng, nil, new(name())), Principal: oneOf(rng, nil, new(principal())),
		}
		if got, want := sortedTexts(table.Matching(f)), sortedTexts(w.matching(f)); !slices.Equal(got, want) {
			t.Fatalf("step %d: %+v selects %v, not %v", step, f, got, want)
		}
		client, asked, topic := Client{principal(), "h"}, operation(), name()
		want := w.judge(client, asked, (&Filter{Type: MatchPattern, Name: &topic}).matchesPattern)
		if got := table.judge(client, asked, access.Topic(topic)); got != want {
			t.Fatalf("step %d: topic %s: %+v, not %+v", step, topic, got, want)
		}
		if got := table.AllowsAny(client, asked, access.TopicKind); got != w.allowsAny(client, asked) {
			t.Fatalf("step %d: AllowsAny(%v, %d) is %v", step, client, asked, got)
		}
	}
	if table.Empty() || !table.Without(Literal).Without(Prefixed).Empty() {
		t.Error("Empty is wrong")
	}
}

// largeTable has literal and prefixed patterns of many lengths, which let User:app read.
func largeTable(resources int) *Table {
	lists := make([]List, resources)
	for i := range lists {
		pattern := Pattern{Literal + PatternType(i%2), access.TopicKind, fmt.Sprint("topic-", i, strings.Repeat("-", i%100))}
		lists[i] = List{pattern, []Entry{{Principal: "User:app", Host: Wildcard, Operation: access.Read}}}
	}
	return new(Table).With(lists...)
}

// tableWork has a use of each kind.
func tableWork(table *Table) map[string]func() {
	client, topic := Client{"User:app", "h"}, "topic-1"+strings.Repeat("-", 100)
	list := List{Pattern{Prefixed, access.TopicKind, "topic-new"}, []Entry{{Principal: "User:new", Host: Wildcard, Operation: All}}}
	return map[string]func(){
		"Allows":       func() { table.Allows(client, access.Read, access.Topic(topic)) },
		"AllowsAny":    func() { table.AllowsAny(client, access.Write, access.TopicKind) },
		"With":         func() { table.With(list) },
		"by name":      func() { table.Matching(&Filter{Type: MatchPattern, Name: &topic}) },
		"by principal": func() { table.Matching(&Filter{Type: AnyPattern, Principal: new("User:other")}) },
	}
}

func TestWorkDoesNotGrowWithTheResources(t *testing.T) {
	small, large := tableWork(largeTable(100)), tableWork(largeTable(3000))
	for name := range small {
		few, many := testing.AllocsPerRun(10, small[name]), testing.AllocsPerRun(10, large[name])
		if many > few {
			t.Errorf("%s: %v allocations among few resources, %v among many", name, few, many)
		}
	}
}

func BenchmarkTable(b *testing.B) {
	for _, resources := range []int{10, 50_000} {
		for name, work := range tableWork(largeTable(resources)) {
			b.Run(fmt.Sprint(name, "/", resources), func(b *testing.B) {
				for b.Loop() {
					work()
				}
			})
		}
	}
}
