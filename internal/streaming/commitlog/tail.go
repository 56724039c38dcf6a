package commitlog

import "understudy/internal/streaming/cluster"

// Tail returns the log's high watermark, and the leader epochs from there on.
func (l *Log) Tail() cluster.LogTail {
	tail := cluster.LogTail{Committed: l.HighWatermark()}
	for _, e := range l.epochs.list() {
		if e.start < tail.Committed {
			tail.Epochs = tail.Epochs[:0]
		}
		tail.Epochs = append(tail.Epochs, cluster.EpochStart{Epoch: e.epoch, Start: e.start})
	}
	return tail
}

// StoppedCleanly reports whether the last process has flushed and closed the log.
func (l *Log) StoppedCleanly() bool { return l.writer.cleanStop }
