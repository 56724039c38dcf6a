package console

import (
	"bytes"
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"

	"understudy/internal/tools/admin"
)

// pager shows some of many rows.
type pager struct {
	Query      string // what the rows have in their names
	Sort       string
	Keep       map[string]string // the parameters that a search does not change
	From, To   int               // of the rows that match, from 1
	Matching   int
	All        int
	Back, Next string // addresses; "": there is none
	query      url.Values
}

const rowsMax = 50

// paged returns the part of the rows that the request asks for.
func paged[T any](r *request, rows []T, all int) ([]T, pager) {
	query := r.URL.Query()
	from, err := strconv.Atoi(query.Get("from"))
	if err != nil || from < 0 || from >= len(rows) {
		from = 0
	}
	to := min(from+rowsMax, len(rows))
	p := pager{Query: query.Get("q"), Sort: query.Get("sort"), From: from + 1, To: to, Matching: len(rows), All: all, query: query}
	p.Keep = map[string]string{"sort": p.Sort}
	if query.Has("internal") {
		p.Keep["internal"] = "1"
	}
	if from > 0 {
		p.Back = addressWith(query, "from", strconv.Itoa(max(0, from-rowsMax)))
	}
	if to < len(rows) {
		p.Next = addressWith(query, "from", strconv.Itoa(to))
	}
	return rows[from:to], p
}

// By returns the address of the list in another order.
func (p pager) By(sort string) string { return addressWith(p.query, "sort", sort) }

// addressWith returns the address of the beginning of the same list, with one parameter changed.
func addressWith(query url.Values, name, value string) string {
	changed := maps.Clone(query)
	changed.Del("done")
	if changed.Del("from"); value != "" && value != "0" {
		changed.Set(name, value)
	} else {
		changed.Del(name)
	}
	return "?" + changed.Encode()
}

// search returns a function that reports whether a name has all words of a query.
func search(query string) func(name string) bool {
	const wordsMax = 16
	words := bytes.Fields(admin.FoldCase([]byte(query)))
	words = words[:min(len(words), wordsMax)]
	return func(name string) bool {
		folded := admin.FoldCase([]byte(name))
		return !slices.ContainsFunc(words, func(word []byte) bool { return !bytes.Contains(folded, word) })
	}
}

// largestFirst sorts rows by a figure, which it computes once for each. Equal rows keep their order.
func largestFirst[T any, N cmp.Ordered](rows []T, figure func(T) N) {
	type ranked struct {
		figure N
		at     int
	}
	ranks, before := make([]ranked, len(rows)), slices.Clone(rows)
	for i, row := range rows {
		ranks[i] = ranked{figure(row), i}
	}
	slices.SortFunc(ranks, func(a, b ranked) int { return cmp.Or(cmp.Compare(b.figure, a.figure), a.at-b.at) })
	for i, rank := range ranks {
		rows[i] = before[rank.at]
	}
}

// lastIf is for sorting by a condition.
func lastIf(last bool) int {
	if last {
		return 1
	}
	return 0
}
