package logdir

import (
	"runtime"

	"understudy/internal/platform/queue"
)

// Turns is where work waits for a directory's disk, without a thread. Each line has its own turns, so none starves another.
type Turns struct {
	Clients queue.Turns // reads and checks for clients
	Brokers queue.Turns // the same for replication; also flushes with their snapshots, retention, and the scrubber
	Appends queue.Turns
}

const (
	clientTurns      = 8
	replicationTurns = 4
	upkeepTurns      = 3  // one for each goroutine that does such work
	appendTurnsMin   = 16 // appends rarely wait, and every processor may make one
)

func (t *Turns) setLimits() {
	t.Clients.Limit = clientTurns
	t.Brokers.Limit = replicationTurns + upkeepTurns
	t.Appends.Limit = max(appendTurnsMin, runtime.GOMAXPROCS(0))
}
