package zookeeper

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"understudy/internal/tools/fleet"
)

// words are the four-letter words, with the part of the answer that is compared.
var words = map[string]func(s *side, answer string) []string{
	"ruok": exactly, "isro": exactly, "gtmk": exactly, "crst": exactly, "srst": exactly, "wchs": watchSummary,
	"srvr": fieldNames(":"), "conf": fieldNames("="), "dirs": fieldNames(":"), "envi": fieldNames("="),
	"stat": fieldNames(":"), "mntr": monitored, "wchc": watches, "wchp": watches, "cons": connections, "dump": owners,
	// No four-letter words: a server reads these bytes as the length of a frame, which is far too
	// long.
	"xyzt": exactly, "RUOK": exactly, "GET ": exactly,
}

// ask sends a word and shows the part of the answer that must be the same from both servers.
func (s *side) ask(addr, word string) []string {
	answer, err := fleet.FourLetterWord(addr, word)
	if err != nil && answer == "" {
		return []string{"no answer"}
	}
	return words[word](s, nonASCII.ReplaceAllString(strings.ToValidUTF8(answer, "?"), "?"))
}

// nonASCII matches characters that Java prints according to the system's settings.
var nonASCII = regexp.MustCompile(`[^\x00-\x3e\x40-\x7f]+|\?+`)

func exactly(_ *side, answer string) []string { return []string{fmt.Sprintf("%q", answer)} }

// watchSummary shows wchs without the connections: Apache also counts some that no longer watch
// anything.
func watchSummary(s *side, answer string) []string {
	_, paths, _ := strings.Cut(answer, "connections watching")
	return exactly(s, paths)
}

// fieldNames shows the text before the separator of each line, without the server's own values.
func fieldNames(separator string) func(*side, string) []string {
	return func(_ *side, answer string) (shown []string) {
		for line := range strings.Lines(answer) {
			name, _, _ := strings.Cut(strings.TrimRight(line, "\n"), separator)
			switch {
			case strings.HasPrefix(name, " /"): // a client of stat
				shown = append(shown, digits.ReplaceAllString(line, "N"))
			case name == "Node count":
				shown = append(shown, line)
			default:
				shown = append(shown, name)
			}
		}
		slices.Sort(shown)
		return slices.Compact(shown)
	}
}

var digits = regexp.MustCompile(`[0-9]+`)

// monitored shows what mntr counts of the tree, the sessions and the watches. The requests in
// progress are left out: Apache may count the end of one before its beginning, and show -1.
func monitored(_ *side, answer string) (shown []string) {
	for line := range strings.Lines(answer) {
		name, _, _ := strings.Cut(line, "\t")
		switch name {
		case "zk_znode_count", "zk_ephemerals_count", "zk_watch_count", "zk_approximate_data_size", "zk_global_sessions", "zk_local_sessions",
			"zk_num_alive_connections":
			shown = append(shown, line)
		}
	}
	slices.Sort(shown)
	return shown
}

// watches shows wchc and wchp with the sessions' names. Neither has an order, and Apache still
// lists sessions that no longer have watches.
func watches(s *side, answer string) []string {
	var groups []string
	for line := range strings.Lines(s.named(answer)) {
		if !strings.HasPrefix(line, "\t") || len(groups) == 0 {
			groups = append(groups, line)
			continue
		}
		groups[len(groups)-1] += line
	}
	for i, group := range groups {
		lines := strings.Split(group, "\n")
		slices.Sort(lines[1:])
		groups[i] = strings.Join(lines, "\n")
	}
	slices.Sort(groups)
	return slices.DeleteFunc(groups, func(group string) bool { return !strings.Contains(group, "\t") })
}

var sessionText = regexp.MustCompile(`0x[0-9a-f]{3,}`)

// named replaces the sessions' ids by their names.
func (s *side) named(text string) string {
	byText := map[string]string{}
	for id, name := range s.sessions {
		byText[fmt.Sprintf("0x%x", uint64(id))] = name
	}
	return sessionText.ReplaceAllStringFunc(text, func(id string) string {
		if name, known := byText[id]; known {
			return name
		}
		return id
	})
}

// connections shows the fields of cons, by session.
func connections(s *side, answer string) (shown []string) {
	for line := range strings.Lines(s.named(answer)) {
		_, fields, _ := strings.Cut(line, "(")
		var names []string
		for field := range strings.SplitSeq(strings.TrimSuffix(strings.TrimSpace(fields), ")"), ",") {
			name, value, _ := strings.Cut(field, "=")
			switch name {
			case "sid", "to", "lcxid", "lop":
				name += "=" + value
			}
			names = append(names, name)
		}
		shown = append(shown, strings.Join(names, ","))
	}
	slices.Sort(shown)
	return shown
}

// owners shows the ephemerals of dump. Apache still lists sessions that no longer have any.
func owners(s *side, answer string) []string {
	_, ephemerals, _ := strings.Cut(s.named(answer), "ephemeral nodes dump:\n")
	ephemerals, _, _ = strings.Cut(ephemerals, "Connections dump:")
	return watches(s, ephemerals)
}
