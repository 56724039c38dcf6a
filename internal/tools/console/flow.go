package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/tools/admin"
)

const (
	sampleInterval = 2 * time.Second // at least, between two samples
	samplesMax     = 90              // that charts show
)

// series has the latest samples of a figure, oldest first.
type series []float32

func (s series) last() float32 {
	if len(s) == 0 {
		return 0
	}
	return s[len(s)-1]
}

// extended returns a copy of the latest samples with one more.
func extended[S ~[]E, E any](samples S, sample E) S {
	return slices.Concat(samples[max(0, len(samples)+1-samplesMax):], S{sample})
}

// flow is how records come and go. Each sample makes a new flow: it compares the ends of all logs and the offsets of
// all groups with those of the flow before.
type flow struct {
	times     []time.Time // of the samples
	size      int         // the logs and committed offsets in a sample
	ranges    admin.Ranges
	committed kadm.FetchOffsetsResponses
	total     traffic
	quiet     traffic            // of a topic without any
	topics    map[string]traffic // that have some
	groups    map[string]groupFlow
	busiest   []string // topics with new records
	slowest   []string // all groups, by their lag
}

// traffic is records per second.
type traffic struct {
	In, Out series
	Span    time.Duration // that the samples cover
}

// groupFlow is how a group reads.
type groupFlow struct {
	Known     bool // whether Lag is
	Lag       int64
	Deleted   int64                 // records that it has not read
	rates     map[string]commitRate // by topic
	Lags, Out series
	Topics    []string // sorted
	Span      time.Duration
}

// ttl is short after the first sample, because rates need two.
func (f *flow) ttl() time.Duration {
	if len(f.times) < 2 {
		return sampleInterval
	}
	return max(sampleInterval, time.Duration(f.size)*offsetTTL)
}

// outdated reports whether the flow says nothing about the present any more. f may be nil.
func (f *flow) outdated() bool {
	return f == nil || time.Since(f.times[len(f.times)-1]) > f.ttl()+idleTimeout
}

// recentFlow returns the latest flow, which is empty before the first sample.
func (s *snapshot) recentFlow() *flow {
	if s.errs[flowPart] != nil || s.flow.outdated() {
		return &flow{}
	}
	return s.flow
}

// readFlow asks each broker for the first offsets and ends of its logs, and the offsets of its groups, in one request
// of each kind.
func (s *snapshot) readFlow(ctx context.Context, client *admin.Client) (*flow, error) {
	if err := s.errs[clusterPart]; err != nil {
		return nil, err
	}
	last, names := s.flow, make([]string, len(s.groups.groups)) // after an error, the last list will do
	for i, group := range s.groups.groups {
		names[i] = group.Name
	}
	if last.outdated() {
		last = &flow{}
	}
	// admin.ReadReaders says why in this order.
	ranges := admin.Ranges{First: admin.ReadOffsets(ctx, client, s.reachable(s.cluster.Topics...), admin.FirstOffsets)}
	committed := client.FetchManyOffsets(ctx, names...)
	ranges.End = s.cluster.ReadEnds(ctx, client).Offsets
	return last.next(ranges, committed, time.Now()), nil
}

// next returns the flow after another sample.
func (f *flow) next(ranges admin.Ranges, committed kadm.FetchOffsetsResponses, at time.Time) *flow {
	n := &flow{times: extended(f.times, at), ranges: ranges, committed: committed, topics: map[string]traffic{}, groups: map[string]groupFlow{}}
	read := map[string]float32{}
	for name := range committed {
		n.addGroup(f, name, read)
	}
	n.slowest = slices.SortedFunc(maps.Keys(n.groups), func(a, b string) int {
		return cmp.Or(cmp.Compare(n.groups[b].Lag, n.groups[a].Lag), cmp.Compare(a, b))
	})
	if len(f.times) > 0 {
		n.addTopics(f, read)
	}
	return n
}

// addGroup compares the offsets of a group with the logs, and with its offsets before. It adds the rate at which the
// group reads each topic to read.
func (f *flow) addGroup(before *flow, name string, read map[string]float32) {
	response, earlier := f.committed[name], before.groups[name]
	now := groupFlow{Known: response.Err == nil, Lags: earlier.Lags, Topics: slices.Sorted(maps.Keys(response.Fetched))}
	moved := map[string]int64{}
	response.Fetched.Each(func(offset kadm.OffsetResponse) {
		f.size++
		if offset.Err != nil || offset.At < 0 || f.ranges.End[offset.Topic] == nil {
			return
		}
		progress := f.ranges.Progress(offset.Topic, offset.Partition, offset.At)
		now.Known = now.Known && progress.Lag() >= 0 // a partition without a leader must not look as if it were read
		now.Lag, now.Deleted = now.Lag+max(0, progress.Lag()), now.Deleted+progress.Deleted()
		if from, found := before.committed[name].Fetched.Lookup(offset.Topic, offset.Partition); found && from.Err == nil && from.At >= 0 {
			moved[offset.Topic] += max(0, offset.At-from.At)
		}
	})
	if now.Known {
		now.Lags = extended(now.Lags, float32(now.Lag))
	}
	now.Known = now.Known && !f.hasUncommitted(response.Fetched) // the chart continues
	if len(before.times) > 0 {
		var all float32
		now.rates = make(map[string]commitRate, len(moved))
		for topic, records := range moved {
			now.rates[topic] = earlier.rates[topic].next(records, before.times[len(before.times)-1], f.times[len(f.times)-1])
			read[topic] += now.rates[topic].rate
			all += now.rates[topic].rate
		}
		now.Out = extended(earlier.Out, all)
	}
	now.Span = f.span(len(now.Lags))
	f.groups[name] = now
}

// hasUncommitted reports whether the topics of a group have records in a partition in which it has no offset.
func (f *flow) hasUncommitted(offsets kadm.OffsetResponses) bool {
	for topic, committed := range offsets {
		for i := range int32(len(f.ranges.End[topic])) {
			if offset, found := committed[i]; (!found || offset.At < 0) && f.ranges.Count(topic, i) > 0 {
				return true
			}
		}
	}
	return false
}

func (f *flow) addTopics(before *flow, read map[string]float32) {
	extend := func(t traffic, in, out float32) traffic {
		return traffic{extended(t.In, in), extended(t.Out, out), f.span(len(f.times))}
	}
	var allIn, allOut float32
	for topic, offsets := range f.ranges.End {
		f.size += 2 * len(offsets) // first offsets and ends
		in, out := f.rate(growth(before.ranges.End[topic], offsets)), read[topic]
		if _, had := before.topics[topic]; had || in+out > 0 {
			f.topics[topic] = extend(before.topic(topic), in, out)
		}
		if isInternal(topic) {
			continue
		}
		if allIn, allOut = allIn+in, allOut+out; in > 0 {
			f.busiest = append(f.busiest, topic)
		}
	}
	f.total, f.quiet = extend(before.total, allIn, allOut), extend(before.quiet, 0, 0)
	slices.SortFunc(f.busiest, func(a, b string) int {
		return cmp.Or(cmp.Compare(f.topics[b].In.last(), f.topics[a].In.last()), cmp.Compare(a, b))
	})
}

// growth returns by how many records some logs have grown.
func growth(before, after []int64) (records int64) {
	for i := range min(len(before), len(after)) {
		if before[i] >= 0 {
			records += max(0, after[i]-before[i])
		}
	}
	return records
}

// span returns the time that the last samples cover.
func (f *flow) span(samples int) time.Duration {
	return f.times[len(f.times)-1].Sub(f.times[len(f.times)-max(1, samples)])
}

func (f *flow) rate(records int64) float32 { return float32(records) / float32(f.span(2).Seconds()) }

func (f *flow) topic(name string) traffic {
	if t, found := f.topics[name]; found {
		return t
	}
	return f.quiet
}

// records returns the number of offsets in a topic, or -1.
func (f *flow) records(topic string) int64 {
	if total, unknown := f.ranges.Total(topic); unknown == 0 && f.ranges.End[topic] != nil {
		return total
	}
	return -1
}

type slowGroup struct {
	Name string
	groupFlow
}

// readersOf returns the slowest groups that read a topic.
func (f *flow) readersOf(topic string) []slowGroup {
	return f.readers(rowsMax, func(group groupFlow) bool { return slices.Contains(group.Topics, topic) })
}

// readers returns the slowest of some groups.
func (f *flow) readers(most int, wanted func(groupFlow) bool) []slowGroup {
	var groups []slowGroup
	for _, name := range f.slowest {
		if len(groups) < most && wanted(f.groups[name]) {
			groups = append(groups, slowGroup{name, f.groups[name]})
		}
	}
	return groups
}
