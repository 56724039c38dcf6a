package controller

import (
	"slices"
	"sync/atomic"

	"understudy/internal/platform/metric"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// metrics has the metrics of everything that this broker has decided as the controller.
type metrics struct {
	detection  metric.TimesBy[journal.Cause] // from a broker's death until the controller began to replace it
	isrShrinks metric.Counts[journal.Cause]  // without those that leaders have asked for
	elections  metric.Counts[journal.Cause]
	leaderless metric.TimesBy[journal.Cause] // how long partitions had no leader
	elected    metric.Times                  // the same for all causes together
	unclean    atomic.Int64
}

func (f *metrics) add(elections []journal.Election) {
	for i := range elections {
		e := &elections[i]
		f.elections.Add(e.Cause, 1)
		if e.Rule.Lossy() {
			f.unclean.Add(1)
		}
		if e.To != cluster.NoBroker && e.Gap != 0 {
			f.leaderless.Add(e.Cause, e.Gap)
			f.elected.Add(e.Gap)
		}
	}
}

// Metrics returns the metrics of everything that this broker has decided as the controller.
func (c *Controller) Metrics() []metric.Metric {
	f := &c.metrics
	elected := f.elected.Read()
	return slices.Concat(
		f.detection.Metrics("understudy_failure_detection_ms", "cause", journal.Died, journal.Lost),
		f.isrShrinks.Metrics("understudy_isr_shrinks_total", "cause",
			journal.Died, journal.Lost, journal.Restarted, journal.Stopped, journal.DiskFailed, journal.Silent, journal.DiskHung,
			journal.DiskFull, journal.BrokenLink, journal.Reassigned),
		f.elections.Metrics("understudy_elections_total", "cause", journal.Causes...),
		f.leaderless.Metrics("understudy_leaderless_ms", "cause", journal.Causes...),
		[]metric.Metric{
			{Name: "kafka_controller_controllerstats_uncleanleaderelections_total", Kind: metric.Counter, Value: float64(f.unclean.Load())},
			{Name: "kafka_controller_controllerstats_leaderelectionrateandtimems", Kind: metric.Summary, Times: &elected},
		})
}
