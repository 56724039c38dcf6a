package controller

import (
	"slices"
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

func TestADeadBrokerKeepsItsSessionWhereAnElectionCostsRecords(t *testing.T) {
	w, _ := threeOf(t, (*world).returned)
	expect := func(epoch cluster.BrokerEpoch, want ...cluster.BrokerID) {
		t.Helper()
		effects := w.core.Step(brokerDied{2, epoch}, w.now)
		if len(effects.Ops) > 0 {
			effects = w.core.Complete([]registry.OpResult{w.execute(w.fence, &effects.Ops[0])}, w.now)
		}
		if !slices.Equal(effects.Dead, want) {
			t.Errorf("the sessions of %v end, want %v", effects.Dead, want)
		}
	}
	expect(w.epochOf(2) - 1)
	expect(w.epochOf(2), 2)
	state := &w.core.membership.partitionsOn(2)[0].state
	state.Eligible.Replicas = ids(3) // it would lack what the leader has acknowledged with acks=1
	expect(w.epochOf(2))
	state.Eligible.Replicas = nil
	w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{uncleanKey: "true"}))
	expect(w.epochOf(2))
}
