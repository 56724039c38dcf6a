package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

const introduction = `# Reliability: faults of real processes

The command bench/chaos writes this file; do not edit it.

## The same mishap on both

    go run ./bench/mishap -seeds 100 -lazy

plays seeded schedules on our cluster and on Apache's: restarts in any order, late starts, power
cuts that drop the page cache, short freezes and cuts. Sizes, replicas, permissions and producers
(librdkafka, franz-go, sarama) vary. A server that exits is started again. Ours is *worse* if,
beyond the [exceptions](../guarantees.md):

- it does not return within 100 s, or its servers exit more often;
- it loses or doubles over a quarter more records, apart from 50 ms in flight when a broker ends;
- writes pause longer than the fault requires and than at Apache's, by 2 s plus the client's
  backoff;
- it loses a znode, or its replicas differ.

With -lazy, Apache's side runs only if ours is worse than a perfect cluster. A schedule that
cannot be set up has *no verdict*, and fails the run.

## The fault matrix

Each cell of the matrix is a fresh cluster of three coordinators and three brokers. They have
default settings, except where the row says otherwise. Topics have three replicas and
min.insync.replicas 2. These clients work from before the fault until the cluster has recovered:

- an idempotent producer (acks=all) and a consumer group that commits offsets;
- a prober that sends one record at a time, and asks the next broker after 50 ms;
- a client that commits rising offsets;
- three writers that create znodes, each with its own session.

The victim is the server that has the role at that moment, according to the cluster itself.
Partition leader, follower, controller and group coordinator are different brokers. "All at once" is
all six servers, or all three that have such a file. A *lasting* fault does not heal before all
these clients work again. The command prints how long each client waited;
[performance.md](../performance.md) has such times, next to those of Apache's servers.

Afterwards a new client reads every acknowledged record, from the first offset on and without gaps.
The committed offset is read, and every acknowledged znode from each coordinator. Then the servers
are stopped, and the logs of the brokers are compared byte by byte.

- **ok**: nothing acknowledged was lost, duplicated, reordered or changed. No committed offset moved
  back. All replicas and all coordinators are identical. All servers returned without help.
- **ok, restarted**: a server exited, as it should, and was started again.
- **ok, helped**: a server refused to start, and an operator did what its message said.
- **refuses to start**: too many servers refused for the others to have the data. They serve
  nothing.
- **loses**: the fault destroyed every copy of some data.
`

// document returns the whole page.
func (m *matrix) document() string {
	var text strings.Builder
	text.WriteString(introduction)
	m.writeTable(&text)
	m.writeLegend(&text)
	m.writeSenseless(&text)
	return wrapped(text.String())
}

// wrapped breaks long lines at 100 columns, except those of tables. A line that continues a list
// item is indented like its text.
func wrapped(text string) string {
	var page strings.Builder
	for line := range strings.Lines(text) {
		indent := line[:len(line)-len(strings.TrimLeft(line, " "))]
		if strings.HasPrefix(line[len(indent):], "- ") {
			indent += "  "
		}
		for !strings.HasPrefix(line, "|") && !strings.HasPrefix(line, "#") && utf8.RuneCountInString(line) > columnsMax+1 {
			end := len(string([]rune(line)[:columnsMax+1]))
			space := strings.LastIndexByte(line[:end], ' ')
			if space <= len(indent) { // a long word
				if space = strings.IndexByte(line[len(indent):], ' ') + len(indent); space < len(indent) {
					break
				}
			}
			page.WriteString(line[:space] + "\n")
			line = indent + line[space+1:]
		}
		page.WriteString(line)
	}
	return page.String()
}

const columnsMax = 100

// result returns the result of a cell, or nil if the cell was not chosen.
func (m *matrix) result(f *fault, r *role) *result {
	for _, result := range m.results {
		if result.fault == f && result.role == r {
			return result
		}
	}
	return nil
}

// rows and columns return those with at least one chosen cell.
func (m *matrix) rows() (rows []*fault) {
	for _, f := range faults {
		if slices.ContainsFunc(m.results, func(r *result) bool { return r.fault == f }) {
			rows = append(rows, f)
		}
	}
	return rows
}

func (m *matrix) columns() (columns []*role) {
	for _, r := range roles {
		if slices.ContainsFunc(m.results, func(result *result) bool { return result.role == r }) {
			columns = append(columns, r)
		}
	}
	return columns
}

func (m *matrix) writeTable(text *strings.Builder) {
	text.WriteString("\n## Its results\n\nA dash marks a combination that makes no sense; the reasons are at the end.\n\n| fault |")
	columns := m.columns()
	for _, r := range columns {
		fmt.Fprintf(text, " %s |", r.title)
	}
	text.WriteString("\n| --- |" + strings.Repeat(" --- |", len(columns)) + "\n")
	for _, f := range m.rows() {
		text.WriteString(m.tableRow(f, columns) + "\n")
	}
}

func (m *matrix) tableRow(f *fault, columns []*role) string {
	row := "| `" + f.name + "`: " + f.title
	if f.lasts {
		row += ", lasting"
	}
	row += " |"
	for _, r := range columns {
		row += " " + m.result(f, r).short() + " |"
	}
	return row
}

// short is a cell's text in the table.
func (r *result) short() string {
	switch {
	case r == nil:
		return "not run"
	case r.fault.senseless(r.role) != "":
		return "–"
	case r.skipped != "":
		return "skipped"
	case len(r.violations) > 0:
		return "**violation**"
	case len(r.refused) > 0 && !r.helped:
		return "refuses to start"
	case r.excused != "":
		return "loses"
	case r.helped:
		return "ok, helped"
	case r.restarted:
		return "ok, restarted"
	}
	return "ok"
}

func (m *matrix) writeLegend(text *strings.Builder) {
	var hooked []string
	expected := map[string][]string{} // text -> the rows that share it
	for _, f := range m.rows() {
		if f.needs&(hook|unsyncedHook|clockHook) != 0 {
			hooked = append(hooked, "`"+f.name+"`")
		}
		expected[f.expected] = append(expected[f.expected], "`"+f.name+"`")
	}
	text.WriteString("\n## What each row expects\n\nThe names select rows, as in `go run ./bench/chaos -faults kill`.")
	if len(hooked) > 0 {
		fmt.Fprintf(text, " %s run a program that the command builds with the tag `chaos`, the others the program as shipped.", strings.Join(hooked, ", "))
	}
	text.WriteString("\n\n")
	for _, f := range m.rows() {
		if rows := expected[f.expected]; rows != nil {
			fmt.Fprintf(text, "- %s: %s\n", strings.Join(rows, ", "), f.expected)
			delete(expected, f.expected)
		}
	}
}

// writeSenseless gives each reason for a dash once, with its rows.
func (m *matrix) writeSenseless(text *strings.Builder) {
	text.WriteString("\n## Cells that make no sense\n\n")
	rows := map[string][]string{} // by reason
	for _, f := range m.rows() {
		for _, r := range m.columns() {
			if why := f.senseless(r); why != "" {
				rows[why] = append(rows[why], "`"+f.name+"`")
			}
		}
	}
	for _, why := range slices.Sorted(maps.Keys(rows)) {
		fmt.Fprintf(text, "- %s: %s\n", strings.Join(slices.Compact(rows[why]), ", "), why)
	}
}
