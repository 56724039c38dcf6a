package streaming

import (
	"fmt"
	"slices"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/sim/engine"
)

// Machines is World with witnesses, whose timeout is so short that the usual faults cause many false alarms.
// When the cluster has recovered from those, one broker falls silent, and stays so until the others have
// continued without it.
var Machines = engine.World{
	Name: "machines",
	Draw: World.Draw,
	Live: func(r *engine.Run) {
		w := newWorld(r)
		w.config.silenceTimeout = time.Duration(60+r.Seed%5*60) * time.Millisecond
		w.live()
	},
	EarlyEnds: earlyEnds,
}

// outageBound is generous: a broker that has just deposed several controllers pauses before the next one.
const outageBound = 40 * time.Second

// outage cuts one broker off from the other brokers while its session lives, or only from the controller.
func (w *world) outage() {
	if w.config.silenceTimeout == 0 || !w.settled() || slices.ContainsFunc(w.brokers, func(b *broker) bool { return !b.listening() }) {
		return
	}
	victim, onlyController := w.brokers[w.Rand.IntN(len(w.brokers))], w.OneIn(3)
	var cutFrom []cluster.BrokerID
	for _, b := range w.brokers {
		if b != victim && (!onlyController || b.controls() || victim.controls() && cutFrom == nil) {
			cutFrom = append(cutFrom, b.id)
			w.cut([][2]node{{node(victim.id), node(b.id)}, {node(b.id), node(victim.id)}}, outageBound)
		}
	}
	for producer := range w.config.producers() {
		w.clients[w.producerAt(producer)].offer(1, w.Rand)
	}
	w.Advance(w.Now()+time.Second, nil)
	// A partition cannot commit while an in-sync replica is beyond the cut. After the loss of one link, a follower
	// that lacks nothing may stay in the ISR, as in Kafka.
	stalled := func(p *partitionTruth) bool {
		state := p.state()
		if p.gone || state == nil {
			return false
		}
		beyond := func(id cluster.BrokerID) bool {
			return state.Leader == victim.id && slices.Contains(cutFrom, id) || id == victim.id && slices.Contains(cutFrom, state.Leader)
		}
		if state.Leader < 0 {
			return true
		}
		leader, _ := w.brokers[state.Leader-1].rep.Describe(p.tp)
		return slices.ContainsFunc(state.ISR, beyond) && (!onlyController || leader.HighWatermark < leader.LogEnd)
	}
	w.Advance(w.Now()+outageBound-2*time.Second, func() bool { return !slices.ContainsFunc(w.check.parts, stalled) })
	if at := slices.IndexFunc(w.check.parts, stalled); at >= 0 {
		w.Fail("no-convergence", "broker %d is cut off from %v, and %v still has %+v", victim.id, cutFrom, w.check.parts[at], w.check.parts[at].state())
	}
	w.Counts["outages"]++
	clear(w.network.cut)
	w.Advance(w.Now()+20*time.Second, w.settled)
}

// State is Connected unless the broker is cut off from the ensemble.
func (c *zkClient) State() zkclient.State {
	switch {
	case c.expired:
		return zkclient.Expired
	case c.b.w.network.split(node(c.b.id), ensembleNode):
		return zkclient.Disconnected
	}
	return zkclient.Connected
}

// noteReports remembers which witnesses have reported which brokers.
func (w *world) noteReports(ops []zkclient.Op) {
	for _, op := range ops {
		var pair [2]cluster.BrokerID
		if _, err := fmt.Sscanf(op.Path, registry.PathSilences+"/%d-%d-", &pair[0], &pair[1]); err == nil && !slices.Contains(w.reports, pair) {
			w.reports = append(w.reports, pair)
		}
	}
}

// reportedSilent reports whether two witnesses have reported a broker, or it has said itself that it does not
// reach another.
func (w *world) reportedSilent(id cluster.BrokerID) bool {
	witnesses := 0
	for _, pair := range w.reports {
		if pair[1] == id {
			witnesses++
		}
		if witnesses == 2 || pair[0] == id {
			return true
		}
	}
	return false
}
