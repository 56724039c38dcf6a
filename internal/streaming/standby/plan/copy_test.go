package plan

import (
	"bytes"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// batchAt has a record for each letter.
func batchAt(offset cluster.Offset, producer int64, letters string) record.Batch {
	options := record.DefaultOptions()
	if producer >= 0 {
		options.ProducerID, options.ProducerEpoch, options.BaseSequence = producer, 0, 0
	}
	builder := record.NewBuilder(options)
	for _, letter := range letters {
		builder.Append(5, nil, []byte{byte(letter)})
	}
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	batch.SetBaseOffset(offset)
	return batch
}

// logOf has a batch for each letter from an offset on. A dot is one that compaction has removed.
func logOf(letters string, from cluster.Offset) (batches []byte) {
	for offset, letter := range letters {
		if letter != '.' && cluster.Offset(offset) >= from {
			batches = append(batches, batchAt(cluster.Offset(offset), -1, string(letter))...)
		}
	}
	return batches
}

func TestCompare(t *testing.T) {
	for name, test := range map[string]struct {
		ours, theirs      []byte
		compacted, agrees bool
		difference        string
	}{
		"equal":                  {ours: logOf("abc", 0), theirs: logOf("abc", 0), agrees: true},
		"other batches":          {ours: logOf("abc", 0), theirs: batchAt(0, -1, "abc"), agrees: true},
		"beyond the range":       {ours: logOf("abcd", 0), theirs: logOf("abcx", 0), agrees: true},
		"another record":         {ours: logOf("abc", 0), theirs: logOf("axc", 0), compacted: true, difference: "another record at offset 1"},
		"another producer":       {ours: batchAt(0, 7, "abc"), theirs: batchAt(0, 8, "abc"), difference: "another producer"},
		"missing there":          {ours: logOf("abc", 0), theirs: logOf("a.c", 0), difference: "no record at offset 1"},
		"missing here":           {ours: logOf("a.c", 0), theirs: logOf("abc", 0), difference: "only the source"},
		"compacted on each side": {ours: logOf(".bc", 0), theirs: logOf("a.c", 0), compacted: true, agrees: true},
		"nothing in common":      {ours: logOf("a..", 0), theirs: logOf("..c", 0), compacted: true},
	} {
		got, err := Compare(test.ours, test.theirs, 0, 3, test.compacted)
		must.NoError(t, err)
		if !strings.Contains(got.Difference, test.difference) || test.difference == "" && (got.Difference != "" || got.Agrees != test.agrees) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// copying is a Copy with its log.
type copying struct {
	*Copy
	t      *testing.T
	log    Log
	stored []byte
	now    time.Time
	breaks int
}

// copyOf has followed a source for a moment.
func copyOf(t *testing.T, letters string) *copying {
	c := &copying{Copy: NewCopy(&Note{}, 0), t: t, now: time.UnixMilli(1e6), log: Log{DeleteRetention: time.Hour}}
	c.follow(letters)
	return c
}

// follow fetches until nothing more happens.
func (c *copying) follow(letters string) {
	for range 3 {
		from, end := c.From(&c.log), cluster.Offset(len(letters))
		if from > end {
			c.OutOfRange(from, 0, end, &c.log)
			continue
		}
		c.fetch(letters, end)
		c.measure(end)
	}
}

func (c *copying) measure(end cluster.Offset) {
	ticket, _ := c.Ticket()
	c.Measured(ticket, end, c.now, &c.log)
}

func (c *copying) fetch(letters string, highWatermark cluster.Offset) {
	from := c.From(&c.log)
	batches, err := c.Take(&Response{From: from, End: highWatermark, Records: logOf(letters[:highWatermark], from), Breaks: c.breaks, Asked: c.now, Now: c.now}, &c.log)
	must.NoError(c.t, err)
	if list := split(batches); len(list) > 0 {
		c.stored, c.log.Last, c.log.End, c.log.Committed = append(c.stored, batches...), list[len(list)-1], End(batches), End(batches)
	}
}

func (c *copying) report() (p Partition) {
	p = Partition{Committed: c.log.Committed, End: c.log.End, LagMs: -1}
	c.Report(&p, c.now, c.now)
	return p
}

func TestACopyContinuesOnlyItsOwnHistory(t *testing.T) {
	for name, test := range map[string]struct {
		then       []string // the source's log after each new connection
		compacts   bool
		away       time.Duration
		want, stop string
	}{
		"the same":                     {then: []string{"abcde"}, want: "abcde"},
		"another last record":          {then: []string{"abxde"}, want: "abc", stop: "another record at offset 2"},
		"shorter":                      {then: []string{"a"}, want: "abc", stop: "ends at offset 1"},
		"shorter by one":               {then: []string{"ab"}, want: "abc", stop: "ends at offset 2"},
		"a replaced leader answered":   {then: []string{"a", "abcd"}, want: "abcd"},
		"compacted":                    {then: []string{"a...e"}, compacts: true, want: "abc.e"},
		"compacted after a difference": {then: []string{"abx", "a...e"}, compacts: true, want: "abc", stop: "another record"},
		"away for long":                {then: []string{"abcde"}, compacts: true, away: time.Hour, want: "abcde"},
		"away for long, and compacted": {then: []string{"abc.e", "abcde"}, compacts: true, away: time.Hour, want: "abc", stop: "delete.retention.ms"},
	} {
		c := copyOf(t, "abc")
		c.log.Compacts, c.now = test.compacts, c.now.Add(test.away)
		for _, letters := range test.then {
			c.breaks++
			c.follow(letters)
		}
		if !bytes.Equal(c.stored, logOf(test.want, 0)) || !strings.Contains(c.Stop.Cause, test.stop) || test.stop == "" && c.Stop.Cause != "" {
			t.Errorf("%s: the copy ends at %d, and has the stop %+v", name, c.log.End, c.Stop)
		}
	}
}

func TestACopyIsCompleteOnlyWithProof(t *testing.T) {
	for name, test := range map[string]struct {
		then   func(*copying)
		proven bool
	}{
		"an end that is here":          {func(c *copying) { c.measure(3) }, true},
		"an end that arrives":          {func(c *copying) { c.measure(5); c.fetch("abcde", 5) }, true},
		"an end that was truncated":    {func(c *copying) { c.measure(9); c.measure(3) }, true},
		"fetches without news":         {func(*copying) {}, false},
		"a high watermark":             {func(c *copying) { c.measure(5); c.fetch("abcde", 3) }, false},
		"the end of a replaced leader": {func(c *copying) { c.measure(3); c.Interrupt(); c.fetch("abcde", 3) }, false},
		"a failover's markers":         {func(c *copying) { c.measure(4); c.fetch("abcd", 3); c.Interrupt(); c.log.Committed = 4 }, false},
		"a late answer": {func(c *copying) {
			ticket, _ := c.Ticket()
			c.Interrupt()
			c.fetch("abcde", 3)
			c.Measured(ticket, 3, c.now, &c.log)
		}, false},
	} {
		c := copyOf(t, "abc")
		c.now = c.now.Add(time.Second)
		test.then(c)
		if got, want := c.report().LagMs, map[bool]int64{false: 1000}[test.proven]; got != want {
			t.Errorf("after %s, the lag is %d ms, want %d", name, got, want)
		}
	}
}

func TestAnIdleLogOfAnOldFormatJoinsAgain(t *testing.T) {
	message := kmsg.MessageV1{Magic: 1, Timestamp: 5, Value: []byte("a")}
	data := message.AppendTo(nil)
	message.MessageSize, message.CRC = int32(len(data)-12), int32(crc32.ChecksumIEEE(data[16:]))
	c := copyOf(t, "a")
	c.Interrupt()
	batches, err := c.Take(&Response{End: 1, Records: message.AppendTo(nil)}, &c.log)
	if err != nil || len(batches) > 0 || !c.report().Joined {
		t.Errorf("it takes %x, %v: %+v", batches, err, c.report())
	}
}

func TestTheLogStartFollowsWhileAppendsFail(t *testing.T) {
	c := copyOf(t, "abc")
	_, err := c.Take(&Response{From: 3, Start: 2, End: 4, Records: logOf("abcd", 3)}, &c.log)
	must.NoError(t, err)
	c.Interrupt()
	if start := c.Start(3); start != 2 {
		t.Errorf("the log is to start at %d", start)
	}
}

func TestACopyBeginsAgainAtTheSourcesStart(t *testing.T) {
	c := copyOf(t, "abc")
	if next := c.OutOfRange(3, 7, 9, &c.log); next != 7 || !c.SkippedTo(3, 7) || c.Skipped != 4 {
		t.Errorf("it continues at %d, and has skipped %d", next, c.Skipped)
	}
	c = copyOf(t, "abc")
	c.follow("a")
	if next := c.OutOfRange(2, 7, 9, &c.log); next != 3 || c.Start(3) != 0 {
		t.Errorf("a stopped copy continues at %d, and starts at %d", next, c.Start(3))
	}
}
