package controller

// Work whose size grows with the cluster pauses after each chunk, so that an election waits for one chunk at most. That is
// a takeover (early.go), and the creation of many topics (topics.go). In a pause the core follows the brokers, and takes
// their answers. All other events wait in their order, so no other work begins, and none pauses.

// pause ends the step. The event resumed continues with next.
func (e *engine) pause(next func()) { e.paused = next }

func (e *engine) endPause() {
	if next := e.paused; next != nil {
		e.paused = nil
		next()
	}
}

// Paused reports whether the core waits for the event resumed.
func (c *Core) Paused() bool { return c.paused != nil }

// Postpones reports whether an event has to wait for the end of the work that has paused.
func (c *Core) Postpones(event Event) bool {
	if !c.Paused() {
		return false
	}
	switch event := event.(type) {
	case resumed, brokersChanged, brokerModified, brokerRefused, brokerAnswered, healthChanged, leaderAndISRAnswered:
		return false
	case alterPartition: // a leader may need it to take records: see outside_isr.go
		return c.partial && !c.namesOnlyEarly(event.request)
	}
	return true
}
