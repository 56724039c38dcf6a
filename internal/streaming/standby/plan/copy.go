package plan

import (
	"fmt"
	"math"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/record"
)

// Copy decides what one partition's leader takes from the source.
//
// A source can change its history without an error in any fetch: in an unclean election, when its only replica loses
// its tail, or when the topic is created again. So after every interruption, the copy fetches its own last batch once
// more, and continues only if the source has the same. It has then *joined* the source.
type Copy struct {
	Stop    Stop
	Skipped int64 // see Note

	joined      bool
	uncompared  bool                // it has joined although one side had deleted the last batch
	end         cluster.Offset      // of the log, while it is joined
	breaks      int                 // of the last response
	sourceEpoch cluster.LeaderEpoch // of the last batch
	nextEpoch   cluster.LeaderEpoch // for which it has joined again

	// safeSince is the stored time of a complete copy, or when the first one began.
	safeSince time.Time
	progress

	shownStart, sourceEnd cluster.Offset // of the last answer
	sourceStart           cluster.Offset // of the last answer that was known to continue this log
	lacksStart            bool           // that start was before ours

	measured      bool // since it has joined
	interruptions int
}

// NewCopy returns the copy of a partition for a new leader.
func NewCopy(note *Note, partition int32) *Copy {
	return &Copy{
		Stop: note.Stops[partition], Skipped: note.Skipped[partition], safeSince: time.UnixMilli(max(note.BeganMs, note.CompleteMs)),
		nextEpoch: math.MinInt32, sourceEnd: cluster.NoOffset,
	}
}

// Log is the leader's log at one moment.
type Log struct {
	Start, LocalStart, Committed, End cluster.Offset
	Last                              []byte // the batch that has the offset before End, if the fetch was from there

	Compacts        bool          // cleanup.policy has compact
	HasGaps         bool          // it may have had
	DeleteRetention time.Duration // delete.retention.ms
}

// Response is the source's answer to a fetch, without an error.
type Response struct {
	From, Start, End cluster.Offset // End is the high watermark
	Records          []byte
	Breaks           int // how many connections have ended
	Asked, Now       time.Time
}

// Interrupt is called after an error, and when the source has another leader.
func (c *Copy) Interrupt() {
	c.joined, c.measured = false, false
	c.doubt()
	c.interruptions++
}

// Ticket returns the first argument of Measured, and whether the copy should not wait for the regular measurement.
func (c *Copy) Ticket() (ticket int, urgent bool) { return c.interruptions, c.joined && !c.measured }

// Measured takes the log end of the source's leader, which was asked for after Ticket. A fetch is no substitute: it shows only
// the high watermark, and that of a new leader can be below records which its predecessor has committed.
func (c *Copy) Measured(ticket int, end cluster.Offset, asked time.Time, log *Log) {
	if ticket != c.interruptions {
		return
	}
	c.sourceEnd = end
	if c.joined {
		c.measured = true
		c.note(end, asked)
		c.reach(log.Committed)
	} else if end < log.End { // no fetch fails if only one offset is missing
		c.endsEarlier(end, log)
	}
}

func (c *Copy) endsEarlier(end cluster.Offset, log *Log) {
	c.stop(Stop{Cause: fmt.Sprintf("its history has changed: the source ends at offset %d, and this log at %d", end, log.End)})
}

// From returns the offset of the next fetch.
func (c *Copy) From(log *Log) cluster.Offset {
	if c.joined && c.end == log.End || log.End == log.LocalStart {
		return log.End
	}
	return log.End - 1
}

// Take returns the batches to append. They may share the response's memory. If the append fails, the next fetch joins again.
func (c *Copy) Take(r *Response, log *Log) ([]byte, error) {
	if r.Breaks != c.breaks || log.End != c.end {
		c.Interrupt()
		c.breaks, c.end = r.Breaks, log.End
	}
	c.shownStart, c.sourceEnd = r.Start, r.End
	if r.From != c.From(log) {
		return nil, nil
	}
	batches, converted, err := Batches(r.Records)
	if err != nil {
		c.Interrupt()
		return nil, err
	}
	list := split(batches)
	switch {
	case !c.joined:
		if err := c.join(r, log, list); !c.joined {
			return nil, err
		}
	case len(list) > 0 && log.End > log.LocalStart && list[0].LeaderEpoch() != c.sourceEpoch && list[0].LeaderEpoch() != c.nextEpoch:
		c.Interrupt() // before Kafka 2.1, no error tells of an election
		c.nextEpoch = list[0].LeaderEpoch()
		return nil, nil
	}
	for len(list) > 0 && list[0].LastOffset() < log.End {
		c.sourceEpoch, batches, list = list[0].LeaderEpoch(), batches[len(list[0]):], list[1:]
	}
	if converted && len(list) > 0 && log.End > log.LocalStart {
		if batches, err = messageset.TrimFirst(batches, log.End, inflatedMax); err != nil {
			return nil, err
		}
		list = split(batches)
	}
	c.hear(r.Asked)
	if c.mayMissDeletions(r, log, list) {
		c.stop(Stop{Final: true, Cause: "it was behind for longer than delete.retention.ms, and the source has compacted records " +
			"that were not copied: deleted keys or aborted records could return"})
		return nil, nil
	}
	c.sourceStart = r.Start
	c.lacksStart = !log.Compacts && r.Start >= 0 && r.Start < log.Start
	if len(list) > 0 {
		c.end, c.sourceEpoch = list[len(list)-1].NextOffset(), list[len(list)-1].LeaderEpoch()
	}
	return batches, nil
}

// join compares the last batch.
func (c *Copy) join(r *Response, log *Log, list []record.Batch) error {
	switch {
	case log.End == 0:
		c.joined, c.Stop = true, Stop{}
	case c.Stop.Final:
	case r.From == log.End:
		if r.End >= log.End {
			c.assume()
		}
	case len(list) > 0: // otherwise the response was full, or a new leader does not know yet that the batch is committed
		from := r.From
		if len(log.Last) > 0 {
			from = min(from, max(record.Batch(log.Last).BaseOffset(), list[0].BaseOffset()))
		}
		compared, err := Compare(log.Last, list[0], from, log.End, log.Compacts || log.HasGaps)
		switch {
		case err != nil:
			return err
		case compared.Difference != "":
			c.stop(Stop{Cause: "its history has changed: " + compared.Difference})
		case compared.Agrees:
			c.joined, c.uncompared, c.Stop = true, false, Stop{}
		default:
			c.assume()
		}
	}
	return nil
}

// assume joins without a proof, unless the logs have differed.
func (c *Copy) assume() {
	if c.Stop == (Stop{}) {
		c.joined, c.uncompared = true, true
	}
}

func (c *Copy) stop(why Stop) {
	c.Interrupt()
	c.sourceStart = 0
	if !c.Stop.Final {
		c.Stop = why
	}
}

// mayMissDeletions reports whether the source may have removed a tombstone or a marker that concerns records here.
// Each of those was written after the log was last complete, and stays for delete.retention.ms.
func (c *Copy) mayMissDeletions(r *Response, log *Log, list []record.Batch) bool {
	if log.End == log.LocalStart && c.safeSince.Before(r.Asked) {
		c.safeSince = r.Asked
	}
	c.reach(log.Committed)
	if !log.Compacts || log.End == log.LocalStart || min(r.Now.Sub(c.safeSince), r.Now.Sub(c.complete())) < log.DeleteRetention {
		return false
	}
	next := log.End
	for _, batch := range list {
		if batch.BaseOffset() > next || batch.Count() <= batch.LastOffsetDelta() {
			return true
		}
		next = batch.NextOffset()
	}
	return false
}

// OutOfRange takes the source's log start and log end after it has refused a fetch. If the result is above the log's end,
// the source has deleted all that is here and more, and the log has to begin again there.
func (c *Copy) OutOfRange(from, start, end cluster.Offset, log *Log) cluster.Offset {
	switch {
	case end < from:
		c.endsEarlier(end, log)
	case start <= from:
		c.Interrupt()
	case log.End == 0:
		c.joined, c.Stop = true, Stop{}
	case !c.joined:
		c.assume()
	}
	if !c.joined {
		return log.End
	}
	c.end = max(start, log.End)
	return c.end
}

// SkippedTo is called when a log has begun again. That loses nothing if its first copy has only just begun.
func (c *Copy) SkippedTo(from, to cluster.Offset) (lost bool) {
	if lost = from > 0 || !c.complete().IsZero(); lost {
		c.Skipped += int64(to - from)
	}
	return lost
}

// Start returns the log start that the copy should have. It also holds while appends fail: nothing else makes room on a full disk.
func (c *Copy) Start(committed cluster.Offset) cluster.Offset { return min(c.sourceStart, committed) }

// Report fills in what the copy knows. served is when the last fetch was sent that the source's leader has served.
func (c *Copy) Report(p *Partition, served, now time.Time) {
	if c.joined { // otherwise the last offsets may be those of a failover's markers
		c.reach(p.Committed)
		c.hear(served)
	}
	p.SourceStart, p.SourceEnd, p.Joined, p.Uncompared = c.shownStart, c.sourceEnd, c.joined, c.uncompared
	p.Stop, p.Skipped, p.LacksStart = c.Stop.Cause, c.Skipped, c.lacksStart
	if !c.complete().IsZero() {
		p.LagMs = max(now.Sub(c.complete()).Milliseconds(), 0)
	}
}
