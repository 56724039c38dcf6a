package replication

import (
	"context"
	"slices"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/repair"
)

// Stepped is a manager without goroutines, timers and sockets, for the simulator (sim/), which
// calls it from one thread and carries its requests. The same calls on the same clock have the same
// outcome.
//
// Most loops are coroutines. The simulator calls Sync and Repair instead of the loops
// that work on disks.
type Stepped struct{ *Manager }

// NewStepped returns a manager that only moves when its methods or its loops are called.
func NewStepped(config Config, runner background.Runner) *Stepped {
	return &Stepped{newManager(config, runner)}
}

// AppendsWait reports whether a client's append may wait for the right to lead, which only a coroutine can do.
func (s *Stepped) AppendsWait() bool {
	s.right.detectPause()
	return slices.ContainsFunc(s.partitions.all(), s.right.returning)
}

// Sync fsyncs once the durable logs that this broker leads and that have grown.
func (s *Stepped) Sync() {
	for _, h := range s.partitions.all() {
		h.mu.Lock()
		due := h.syncing
		h.mu.Unlock()
		if due {
			h.syncOnce(context.Background())
		}
	}
}

// BeginWrite counts a write to a directory as lasting until the returned function is called.
func (s *Stepped) BeginWrite(directory string) (end func()) {
	writing, call := s.disks.of(directory).Begin(), s.config.Logs.Directories().Calls.Begin()
	return func() {
		call.Add(-1)
		writing.Add(-1)
	}
}

// Repair tries once to repair all damaged logs.
func (s *Stepped) Repair(connect repair.Connect) {
	s.repairer.Connect = connect
	s.repairer.Once(context.Background())
}
