package commitlog

import "understudy/internal/streaming/cluster"

// assertOffsetsLocked follows each change of the published offsets, except that of an append, which only raises the end.
func (set *segmentSet) assertOffsetsLocked() {
	set.assertOrder("log start <= local log start", set.logStart, set.start)
	set.assertOrder("local log start <= log's high watermark", set.start, set.highWatermark)
	set.assertOrder("log's high watermark <= log end", set.highWatermark, set.end)
}

func (set *segmentSet) assertOrder(invariant string, lower, higher cluster.Offset) {
	if lower > higher {
		dir := set.location.dir()
		dir.Violations.Report(dir.Logger, invariant, lower, higher, "topic", set.location.tp.Topic, "partition", set.location.tp.Partition)
	}
}
