package console

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// pager shows some of many rows.
type pager struct {
	Query      string // what the rows have in their names
	From, To   int    // of the rows that match, from 1
	Matching   int
	All        int
	Back, Next string // addresses; "": there is none
}

const rowsMax = 50

// paged returns the part of the rows that the request asks for.
func paged[T any](r *request, rows []T, all int) ([]T, pager) {
	query := r.URL.Query()
	from := 0
	if _, err := fmt.Sscan(query.Get("from"), &from); err != nil || from < 0 || from >= len(rows) {
		from = 0
	}
	to := min(from+rowsMax, len(rows))
	p := pager{Query: query.Get("q"), From: from + 1, To: to, Matching: len(rows), All: all}
	address := func(from int) string {
		changed := r.URL.Query()
		changed.Set("from", fmt.Sprint(from))
		if from == 0 {
			changed.Del("from")
		}
		changed.Del("done")
		return "?" + changed.Encode()
	}
	if from > 0 {
		p.Back = address(max(0, from-rowsMax))
	}
	if to < len(rows) {
		p.Next = address(to)
	}
	return rows[from:to], p
}

// addressWith returns the address of the same page with other parameters.
func addressWith(parameters map[string]string, query string) string {
	values := url.Values{}
	for name, value := range parameters {
		if value != "" {
			values.Set(name, value)
		}
	}
	if query != "" {
		values.Set("q", query)
	}
	return "?" + values.Encode()
}

// search returns a function that reports whether a name has all words of a query.
func search(query string) func(name string) bool {
	const wordsMax = 16
	words := strings.Fields(strings.ToLower(query))
	words = words[:min(len(words), wordsMax)]
	return func(name string) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(strings.ToLower(name), word) })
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

// order is for sorting by a condition.
func order(last bool) int {
	if last {
		return 1
	}
	return 0
}
