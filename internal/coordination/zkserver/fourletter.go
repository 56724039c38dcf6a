package zkserver

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/jute"
	"understudy/internal/platform/metric"
	"understudy/internal/platform/release"
)

// word is one four-letter word: what it answers, and whether it does so without a quorum.
type word struct {
	answer        func(r reporter, b *strings.Builder)
	withoutQuorum bool
}

// words are ZooKeeper's four-letter words, and disk. A reporter collects what they print.
var words = map[string]word{
	"ruok": {answer: func(_ reporter, b *strings.Builder) { b.WriteString("imok") }, withoutQuorum: true},
	"isro": {answer: printISRO, withoutQuorum: true},
	"srvr": {answer: printSRVR},
	"stat": {answer: printSTAT},
	"mntr": {answer: printMNTR},
	"conf": {answer: printCONF},
	"cons": {answer: printCONS},
	"crst": {answer: resetConnections},
	"srst": {answer: resetServer},
	"dump": {answer: printDUMP},
	"envi": {answer: printENVI, withoutQuorum: true},
	"wchs": {answer: printWCHS},
	"wchc": {answer: func(r reporter, b *strings.Builder) { printWatches(r, b, false) }},
	"wchp": {answer: func(r reporter, b *strings.Builder) { printWatches(r, b, true) }},
	"dirs": {answer: printDIRS},
	"disk": {answer: printDISK, withoutQuorum: true}, // a full disk can be why there is none
	"hash": {answer: printHASH},
	"gtmk": {answer: printTraceMask, withoutQuorum: true},
	"stmk": {answer: printTraceMask, withoutQuorum: true}, // after fourLetters has read the new mask
}

const (
	telnetClose = "\xff\xf4\xff\xfd"
	notServing  = "This ZooKeeper instance is not currently serving requests"
)

// fourLetters answers a connection whose first four bytes are a word; false if they are not.
func (c *conn) fourLetters(first string) bool {
	w, known := words[first]
	if !known && first != telnetClose {
		return false
	}
	var b strings.Builder
	switch {
	case first == telnetClose:
	case !c.server.whitelisted(first):
		fmt.Fprintf(&b, "%s is not executed because it is not in the whitelist.\n", first)
		if _, logged := c.server.refusedWords.LoadOrStore(first, true); !logged { // ZooKeeper 3.4 needed no whitelist
			c.server.config.Logger.Info("refused a four-letter word; to allow it, add it to 4lw.commands.whitelist", "word", first)
		}
	case !w.withoutQuorum && !c.server.member.Serving() && !c.server.readOnly():
		b.WriteString(notServing + "\n")
	case first == "stmk" && !c.readTraceMask():
	default:
		w.answer(reporter{c.server}, &b)
	}
	c.mu.Lock()
	c.mu.out = append(c.mu.out, b.String()...)
	c.mu.last = true
	c.mu.Unlock()
	return true
}

// readTraceMask takes the eight bytes after stmk; false if they do not come.
func (c *conn) readTraceMask() bool {
	input, err := c.in.Peek(4 + 8)
	if err == nil {
		c.server.traceMask.Store(int64(binary.BigEndian.Uint64(input[4:])))
	}
	return err == nil
}

func printTraceMask(r reporter, b *strings.Builder) { fmt.Fprint(b, r.server.traceMask.Load()) }

func (s *Server) whitelisted(name string) bool {
	if name == "isro" && s.config.ReadOnlyMode {
		return true // read-only clients look for a quorum with it
	}
	return name == "srvr" || name == "disk" || // for zkServer.sh status, and for doctor
		slices.ContainsFunc(s.config.FourLetterWhitelist, func(w string) bool { return w == "*" || w == name })
}

func printISRO(r reporter, b *strings.Builder) {
	switch {
	case r.server.member.Serving():
		b.WriteString("rw")
	case r.server.readOnly():
		b.WriteString("ro")
	default:
		b.WriteString("null")
	}
}

func printSRVR(r reporter, b *strings.Builder) {
	o := r.overview()
	fmt.Fprintf(b, "Zookeeper version: %s\n", o.version)
	o.print(b)
}

func printSTAT(r reporter, b *strings.Builder) {
	o := r.overview()
	fmt.Fprintf(b, "Zookeeper version: %s\nClients:\n", o.version)
	for _, c := range r.clients() {
		fmt.Fprintf(b, " %s[1](queued=%d,recved=%d,sent=%d)\n", c.remote, c.queued, c.stats.received, c.stats.sent)
	}
	b.WriteString("\n")
	o.print(b)
}

func (o *overview) print(b *strings.Builder) {
	latency := &o.traffic.latency
	fmt.Fprintf(b, "Latency min/avg/max: %d/%s/%d\n", latency.min, decimal(latency.average()), latency.max)
	fmt.Fprintf(b, "Received: %d\nSent: %d\nConnections: %d\nOutstanding: %d\n", o.traffic.received, o.traffic.sent, o.connections, o.outstanding)
	fmt.Fprintf(b, "Zxid: 0x%x\nMode: %s\nNode count: %d\n", uint64(o.zxid), o.status.Mode, o.nodes)
	if o.status.Mode == ensemble.ModeLeader {
		sizes := o.status.Proposed.OrUnknown()
		fmt.Fprintf(b, "Proposal sizes last/min/max: %d/%d/%d\n", sizes.Last, sizes.Min, sizes.Max)
	}
}

// decimal prints a number as Java does, with four decimals at most and one at least.
func decimal(n float64) json.Number {
	text := strings.TrimRight(strconv.FormatFloat(n, 'f', 4, 64), "0")
	if strings.HasSuffix(text, ".") {
		text += "0"
	}
	return json.Number(text)
}

func printMNTR(r reporter, b *strings.Builder) {
	r.monitor(func(key string, value any) { fmt.Fprintf(b, "zk_%s\t%v\n", key, value) })
}

// monitor calls line with each figure of mntr.
func (r reporter) monitor(line func(key string, value any)) {
	status := r.server.status()
	mode := status.Mode
	line("version", r.server.config.Version)
	line("server_state", mode)
	if mode != ensemble.ModeStandalone {
		line("peer_state", peerState(mode))
	}
	if mode == ensemble.ModeObserver {
		line("observer_master_id", status.Leader)
	}
	for _, m := range r.metrics() {
		switch {
		case m.Kind == metric.Summary:
			printSummary(line, &m)
		case m.Fraction:
			line(m.Name, decimal(m.Value))
		default:
			line(m.Name, int64(m.Value))
		}
	}
}

// printSummary prints a summary in milliseconds.
func printSummary(line func(key string, value any), m *metric.Metric) {
	t := m.Times
	average := 0.0
	if t.Count > 0 {
		average = t.Sum.Seconds() * 1000 / float64(t.Count)
	}
	line("avg_"+m.Name, decimal(average))
	line("min_"+m.Name, t.Min.Milliseconds())
	line("max_"+m.Name, t.Max.Milliseconds())
	line("cnt_"+m.Name, t.Count)
	line("sum_"+m.Name, t.Sum.Milliseconds())
	if m.Quantiles {
		recent := t.Recent(metric.ThisMinute())
		line("p50_"+m.Name, recent.Quantile(0.5).Milliseconds())
		line("p95_"+m.Name, recent.Quantile(0.95).Milliseconds())
		line("p99_"+m.Name, recent.Quantile(0.99).Milliseconds())
		line("p999_"+m.Name, recent.Quantile(0.999).Milliseconds())
	}
}

func peerState(mode ensemble.Mode) string {
	switch mode {
	case ensemble.ModeLeader:
		return "leading - broadcast"
	case ensemble.ModeFollower:
		return "following - broadcast"
	case ensemble.ModeObserver:
		return "observing - broadcast"
	}
	return "looking"
}

func printSettings(b *strings.Builder, settings []setting) {
	for _, s := range settings {
		fmt.Fprintf(b, "%s=%v\n", s.key, s.value)
	}
}

func printENVI(r reporter, b *strings.Builder) {
	b.WriteString("Environment:\n")
	printSettings(b, r.environment())
}

func printDIRS(r reporter, b *strings.Builder) {
	dataBytes, logBytes := r.diskUse()
	fmt.Fprintf(b, "datadir_size: %d\nlogdir_size: %d\n", dataBytes, logBytes)
}

func printDISK(r reporter, b *strings.Builder) {
	status := r.server.member.Status()
	room := status.Room
	fmt.Fprintf(b, "Full: %t\n", room.Full)
	if room.Lasts >= 0 {
		fmt.Fprintf(b, "Seconds left: %d\n", room.Lasts/time.Second)
	}
	switch {
	case status.LacksVote:
		b.WriteString("Votes: false\n")
	case status.Recovering && !status.Damaged:
		b.WriteString("Data: none\n")
	}
	if release.Version != release.Unknown { // here, because tools read the version in srvr as ZooKeeper's
		fmt.Fprintf(b, "Release: %s\n", release.Version)
	}
}

func printCONS(r reporter, b *strings.Builder) {
	for _, c := range r.clients() {
		st := &c.stats
		fmt.Fprintf(b, " %s[1](queued=%d,recved=%d,sent=%d", c.remote, c.queued, st.received, st.sent)
		if c.session != 0 {
			fmt.Fprintf(b, ",sid=%s,lop=%s,est=%d,to=%d", sessionText(c.session), st.lastOp, c.opened.UnixMilli(), c.timeoutMs)
			if st.lastCxid >= 0 {
				fmt.Fprintf(b, ",lcxid=0x%x", st.lastCxid)
			}
			fmt.Fprintf(b, ",lzxid=0x%x,lresp=%d,llat=%d,minlat=%d,avglat=%d,maxlat=%d", uint64(st.lastZxid),
				st.lastResponse.UnixMilli(), st.lastLatency, st.latency.min, int64(st.latency.average()), st.latency.max)
		}
		b.WriteString(")\n")
	}
	b.WriteString("\n")
}

func resetConnections(r reporter, b *strings.Builder) {
	r.resetConnections()
	b.WriteString("Connection stats reset.\n")
}

func (r reporter) resetConnections() {
	for _, c := range r.server.connections() {
		c.mu.Lock()
		c.mu.stats.reset()
		c.mu.Unlock()
	}
}

func resetServer(r reporter, b *strings.Builder) {
	r.server.stats.reset()
	b.WriteString("Server stats reset.\n")
}

func printDUMP(r reporter, b *strings.Builder) {
	sessions := r.sessions()
	b.WriteString("SessionTracker dump:\n")
	if mode := r.server.member.Status().Mode; mode != ensemble.ModeLeader && mode != ensemble.ModeStandalone {
		fmt.Fprintf(b, "Global Sessions(%d):\n", len(sessions))
		for _, s := range sessions {
			fmt.Fprintf(b, "%s\t%dms\n", sessionText(s.id), s.timeoutMs)
		}
	} else {
		printSessionSets(b, sessions)
	}
	withEphemerals := slices.DeleteFunc(sessions, func(s sessionReport) bool { return len(s.ephemerals) == 0 })
	fmt.Fprintf(b, "ephemeral nodes dump:\nSessions with Ephemerals (%d):\n", len(withEphemerals))
	for _, s := range withEphemerals {
		fmt.Fprintf(b, "%s:\n", sessionText(s.id))
		for _, path := range s.ephemerals {
			fmt.Fprintf(b, "\t%s\n", path)
		}
	}
	clients := r.clients()
	fmt.Fprintf(b, "Connections dump:\nConnections Sets (1)/(%d):\n%d expire at %s:\n", len(clients), len(clients), javaDate(time.Now()))
	for _, c := range clients {
		fmt.Fprintf(b, "\tip: %s sessionId: %s\n", c.remote, sessionText(c.session))
	}
}

// printSessionSets prints a leader's sessions, in sets that expire together. Only the ensemble's
// clock knows when that is, so this prints the latest possible time.
func printSessionSets(b *strings.Builder, sessions []sessionReport) {
	sets := make(map[int32][]jute.SessionID)
	for _, s := range sessions {
		sets[s.timeoutMs] = append(sets[s.timeoutMs], s.id)
	}
	fmt.Fprintf(b, "Session Sets (%d)/(%d):\n", len(sets), len(sessions))
	for _, timeoutMs := range slices.Sorted(maps.Keys(sets)) {
		set := sets[timeoutMs]
		fmt.Fprintf(b, "%d expire at %s:\n", len(set), javaDate(time.Now().Add(time.Duration(timeoutMs)*time.Millisecond)))
		for _, id := range set {
			fmt.Fprintf(b, "\t%s\n", sessionText(id))
		}
	}
}

func javaDate(t time.Time) string { return t.Format("Mon Jan 02 15:04:05 MST 2006") }

func printWCHS(r reporter, b *strings.Builder) {
	summary := r.watchSummary()
	fmt.Fprintf(b, "%d connections watching %d paths\nTotal watches:%d\n", summary.Watchers, summary.Paths, summary.Watches)
}

// printWatches prints the data watches in groups, by path or by session.
func printWatches(r reporter, b *strings.Builder, byPath bool) {
	groups := make(map[string][]string)
	for _, w := range r.dataWatches() {
		key, value := sessionText(w.session), w.path
		if byPath {
			key, value = value, key
		}
		groups[key] = append(groups[key], value)
	}
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		fmt.Fprintln(b, key)
		slices.Sort(groups[key])
		for _, value := range groups[key] {
			fmt.Fprintf(b, "\t%s\n", value)
		}
	}
	b.WriteString("\n")
}

func printHASH(r reporter, b *strings.Builder) {
	zxid, sum := r.checksum()
	fmt.Fprintf(b, "%x: %x\n", uint64(zxid), sum)
}
