package streaming

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"understudy/internal/coordination/znode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
	"understudy/sim/engine"
)

// A census has the largest size of each kind of table, file and znode, on any machine. It knows no list of them, so it
// also measures those that the product gets later.
type census map[measure]int

type measure struct{ of, unit string }

// Units of a census.
const (
	inEntries = "entries"
	inBytes   = "bytes"
	inNames   = "names of clients"
)

// leeway is what does not count as growth: an entry for each broker or partition, and longer numbers.
var leeway = map[string]int{inEntries: 4, inBytes: 200}

// exemption lets the measures whose names match stay larger than in a new cluster, up to a limit.
type exemption struct {
	names, unit string
	limit       int
}

func (l *lifetime) exemptions() []exemption {
	const segments = 12
	elections, weeks := 5*(len(l.Schedule)+1), l.Counts["visits"]
	return []exemption{
		// These histories have a fixed length.
		{`^znode /understudy/elections$`, inEntries, journal.WavesMax + 1},
		{`^znode /understudy/elections/N$`, inBytes, journal.WaveBytesMax},
		{`\.deletedEpochs$`, inEntries, 1000},
		{`\.deletedEpochs\.Topic$`, inNames, 1},
		{`^znode /understudy/deleted_epochs$`, inBytes, 50 * 1000},
		{`epochHistory\.epochs$`, inEntries, 256},
		{`/leader-epoch-history$`, inBytes, 25 * 256},
		{`^registration\.Keeper\.mu\.old$`, inEntries, 16},
		{`offsetRanges\.ranges$`, inEntries, 256},
		// A metric has a few labels.
		{`^metric\..*\.byValue$`, inEntries, 12},
		{`^tiering\.counts\.values$`, inEntries, 24},
		// A broker gets some of its connections only with use, and a log some of its small files.
		{`^connections$`, inEntries, 24},
		{`^file /logs/t-N$`, inEntries, 10},
		// The last log that was created, and the last takeover with its topics and torn transactions.
		{`\.Creating\.Topic$`, inNames, 1},
		{`/standby(-opened\.json)?$`, inBytes, 500 + l.tornBytes()},
		{`^znode /understudy/standby/topics$`, inNames, 2},
		{`\.state\.State\.Loss\.Torn\.ID$`, inNames, 1},
		// The next append removes the last refused ones.
		{`\.refused\.first\.tp\.Topic$`, inNames, 1},
		// Followers abandon their sessions in each skip, and those stay for a day.
		{`FetchSessions\.byID$`, inEntries, 20},
		// As in Kafka, a log that gets no records is not cleaned again, and keeps its snapshot files.
		{`^file /logs/__[a-z_]+-N$`, inEntries, 5 * segments},
		{`^file /logs/__.*\.log$`, inBytes, int(l.source.config.segmentBytes)},
		{`^commitlog\..*\.(segments|snapshots|listed)$`, inEntries, segments},
		{`\.snapshot$`, inBytes, 500},
		// As in Kafka, the start of a compacted log never moves, so it keeps each leader epoch that had records.
		{`epochCache\.entries$`, inEntries, elections},
		{`^file /logs/__.*/leader-epoch-checkpoint$`, inBytes, 25 * elections},
		// As in Kafka, __remote_log_metadata keeps all events. Brokers remember each partition in it.
		{`^file /logs/__remote_log_metadata-N/N\.(log|index|timeindex)$`, inBytes, 5000 * weeks},
		{`/remote-catalog\.N$`, inBytes, 300 * weeks},
		{`^feed\.shard\.(copies|dropped)$`, inEntries, weeks + 2},
		{`\.feed\.shards\.copies\.deleted\.`, inNames, 1},
	}
}

// tornBytes is the size of the longest list of torn transactions that a cluster reports to its operator.
func (l *lifetime) tornBytes() (size int) {
	for _, w := range l.clusters {
		var state struct {
			Loss struct{ Torn json.RawMessage }
		}
		if data, _, _ := w.ensemble.machine.GetData(registry.PathStandby); json.Unmarshal(data, &state) == nil {
			size = max(size, len(state.Loss.Torn))
		}
	}
	return size
}

var number = regexp.MustCompile(`[0-9]+`)

func (c census) note(of, unit string, size int) {
	c[measure{of, unit}] = max(c[measure{of, unit}], size)
}

func (c census) noteStored(name string, bytes int, children []string) {
	name = number.ReplaceAllString(name, "N")
	c.note(name, inBytes, bytes)
	c.note(name, inEntries, len(children))
	c.note(name, inNames, strings.Count(strings.Join(children, " "), guest))
}

func (l *lifetime) census() census {
	c := census{}
	for _, w := range l.clusters {
		nodes := map[string]*znode.Imported{}
		w.ensemble.export("/", nodes)
		for name, n := range nodes {
			children, _ := w.ensemble.machine.Children(name)
			c.noteStored("znode "+name, len(n.Data), children)
		}
		c.noteStored("the object store", 0, slices.Collect(maps.Keys(w.bucket.Objects())))
		c.note("sessions", inEntries, w.ensemble.machine.SessionCount())
		for _, s := range w.ensemble.sessions {
			c.noteMemory(s.watches)
		}
		for _, b := range w.brokers {
			c.noteFolder(b, "/")
			if unseen := b.owners.unseen(c.noteMemory(b.serving)); len(unseen) > 0 {
				l.Fail("out-of-sight", "the census cannot see the loops of %s", strings.Join(unseen, "; "))
			}
			c.note("goroutines", inEntries, b.loops.Count())
			c.note("connections", inEntries, len(slices.DeleteFunc(slices.Clone(b.accepted), func(c *connection) bool {
				return c.err != nil || c.dialledIn != c.from.incarnation
			})))
		}
		for _, tp := range []cluster.TopicPartition{groupsHome, transactionsHome} {
			c.note("keys of "+tp.Topic, inNames, l.liveKeys(w.leaderOf(tp), tp))
		}
	}
	return c
}

// liveKeys counts the keys that no compaction will remove. It leaves out the records of transactions, which may be aborted.
func (l *lifetime) liveKeys(b *broker, tp cluster.TopicPartition) int {
	log, live := b.logs.Get(tp), map[string]bool{}
	for _, r := range l.read(log, 0, log.EndOffset()) {
		if r.deletes {
			delete(live, r.key)
		} else if r.producer < 0 {
			live[r.key] = true
		}
	}
	return len(live)
}

func (c census) noteFolder(b *broker, folder string) {
	entries, err := b.disk.List(folder)
	if err != nil {
		panic(err)
	}
	var children []string
	for _, entry := range entries {
		children = append(children, entry.Name())
		name := path.Join(folder, entry.Name())
		info, err := entry.Info()
		if err != nil {
			panic(err)
		}
		if entry.IsDir() {
			c.noteFolder(b, name)
		} else {
			c.noteStored("file "+name, int(info.Size()), nil)
		}
	}
	c.noteStored("file "+folder, 0, children)
}

// noteMemory measures the maps, slices and channels that a process can reach through fields. It returns the names of
// the structs on its way, and of their packages.
func (c census) noteMemory(root any) (reached map[string]bool) {
	reached = map[string]bool{}
	engine.Walk(root, func(route *engine.Route, v reflect.Value) bool {
		switch v.Kind() {
		case reflect.Map, reflect.Slice, reflect.Chan:
			if v.Type().Elem().Kind() == reflect.Uint8 && v.Kind() == reflect.Slice { // a buffer
				return false
			}
			c.note(route.Field, inEntries, v.Len())
		case reflect.Struct:
			reached[typeName(v.Type())] = true
			reached[path.Base(v.Type().PkgPath())] = true
		case reflect.String:
			if strings.Contains(v.String(), guest) {
				c.note(route.String(), inNames, 1)
			}
		}
		owner := v.Type().PkgPath()
		return !strings.Contains(owner, "/sim/") && !strings.HasSuffix(owner, "/vfs")
	})
	return reached
}

func (l *lifetime) checkSizes(young census) {
	var grown []string
	for m, size := range l.census() {
		allows := func(e exemption) bool {
			return e.unit == m.unit && size <= e.limit && regexp.MustCompile(e.names).MatchString(m.of)
		}
		if size > young[m]+leeway[m.unit] && !slices.ContainsFunc(l.exemptions(), allows) {
			grown = append(grown, fmt.Sprintf("%s has %d %s, and had %d", m.of, size, m.unit, young[m]))
		}
	}
	slices.Sort(grown)
	if len(grown) > 0 {
		l.Fail("left-behind", "a month after the last client, %s", strings.Join(grown[:min(len(grown), 8)], "; "))
	}
}
