package standby

import (
	"maps"
	"slices"
	"sync"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/standby/plan"
)

// coordinator keeps the coordinator of groups or transactions unloaded while the cluster is closed. It would expire
// members and abort transactions that are alive at the source.
type coordinator struct {
	change replication.RoleChange

	mu   sync.Mutex // keeps the calls of change in order
	led  map[int32]cluster.LeaderEpoch
	open bool
}

// WhileActive returns a function that passes a partition's role on while the cluster is active. Call it before Start.
func (s *Standby) WhileActive(change replication.RoleChange) replication.RoleChange {
	if s == nil {
		return change
	}
	c := &coordinator{change: change, led: map[int32]cluster.LeaderEpoch{}, open: !s.Closed()}
	s.coordinators = append(s.coordinators, c)
	return c.onRoleChange
}

// Closed reports whether clients may change nothing.
func (s *Standby) Closed() bool { return s.Role() != plan.Active }

func (c *coordinator) onRoleChange(partition int32, epoch cluster.LeaderEpoch, leader bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if leader {
		c.led[partition] = max(c.led[partition], epoch)
	} else if epoch < 0 || epoch >= c.led[partition] {
		delete(c.led, partition)
	}
	if c.open {
		c.change(partition, epoch, leader)
	}
}

func (c *coordinator) setOpen(open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = open
	for _, partition := range slices.Sorted(maps.Keys(c.led)) {
		c.change(partition, c.led[partition], open)
	}
}
