package streaming

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// outageBound is generous: a broker that has just deposed several controllers pauses before the next one. Guarantees
// has the real bounds.
const outageBound = 40 * time.Second

// outage silences one broker, and checks that the others continue while that lasts.
func (w *world) outage() {
	if w.config.silenceTimeout == 0 || !w.awaitWhole() {
		return
	}
	victim := w.brokers[w.Rand.IntN(len(w.brokers))]
	if w.Seed%7 == 0 {
		w.lockout(victim)
		if !w.awaitWhole() {
			return
		}
	}
	o := outage{w: w, victim: victim, incarnation: victim.incarnation}
	for _, b := range w.brokers {
		if b != victim {
			o.cutFrom = append(o.cutFrom, b.id)
		}
	}
	kind := []string{"frozen", "disk", "plug", "peers", "link"}[w.Rand.IntN(5)]
	if kind == "link" && len(w.brokers) > 3 && w.config.factor == 3 && w.Seed%2 == 0 {
		kind = "two links"
	}
	if kind == "peers" && w.Seed%2 == 1 {
		kind = "port"
	}
	w.Trace("outage", "of broker %d: %s", victim.id, kind)
	o.peers = kind == "peers" || kind == "two links" || kind == "port"
	switch kind {
	case "frozen": // and its session lives
		victim.hang(outageBound)
	case "disk":
		victim.blockWrites(outageBound)
	case "plug": // no packet comes or goes, neither of clients nor of the ensemble
		victim.pause(outageBound)
	case "link":
		at := slices.IndexFunc(o.cutFrom, func(id cluster.BrokerID) bool { return w.brokers[id-1].controls() })
		o.fewLinks, o.cutFrom = true, o.cutFrom[max(at, 0):][:1]
		o.cutLinks()
	case "two links": // too few reports for a verdict, and yet these may be all its followers
		spared := w.Rand.IntN(len(o.cutFrom))
		o.fewLinks, o.cutFrom = true, slices.Delete(o.cutFrom, spared, spared+1)
		o.cutLinks()
	case "peers":
		o.cutLinks()
	case "port":
		w.network.closedPort = victim
		o.restartOthers()
	}
	over := w.Now() + outageBound
	for producer := range w.config.producers() {
		w.clients[w.producerAt(producer)].offer(1, w.Rand)
	}
	w.Advance(w.Now()+time.Second, nil)
	w.Advance(over-time.Second, func() bool { return !slices.ContainsFunc(w.check.parts, o.stalls) })
	if at := slices.IndexFunc(w.check.parts, o.stalls); at >= 0 {
		w.Fail("no-convergence", "broker %d is silent (%s) for %v, and %v takes no writes: %+v",
			victim.id, kind, o.cutFrom, w.check.parts[at], w.check.parts[at].state())
	}
	w.Counts["outages"]++
	clear(w.network.cut)
	w.network.closedPort = nil
	victim.resume()
	victim.endWrite()
	w.Advance(w.Now()+20*time.Second, w.settled)
}

// awaitWhole repairs the disks, and reports whether all brokers recover.
func (w *world) awaitWhole() bool {
	for _, b := range w.brokers {
		if b.deadDir != "" { // it would be a second failure, and its repair a third
			b.repairDir()
		}
		b.endWrite() // so would a write that still hangs
	}
	unwell := func(b *broker) bool { return !b.listening() || b.failed } // the simulator soon kills one whose disk has failed
	whole := func() bool { return w.settled() && !w.hasReports() && !slices.ContainsFunc(w.brokers, unwell) }
	w.Advance(w.Now()+20*time.Second, whole)
	return whole()
}

// lockout freezes a broker while no broker can log in to another. It could not return from a failover.
func (w *world) lockout(victim *broker) {
	w.Advance(w.Now()+4*time.Second, nil) // slow attempts to connect end
	w.Trace("outage", "no broker can log in")
	w.network.locked = true
	w.Advance(w.Now()+4*w.config.silenceTimeout, nil) // the last proofs expire
	if !w.hasReports() {
		pause := 20 * w.config.silenceTimeout
		victim.hang(pause)
		if w.Advance(w.Now()+pause-time.Millisecond, w.hasReports); w.hasReports() {
			w.Fail("futile-failover", "broker %d is reported while no broker can log in", victim.id)
		}
		w.Counts["lockouts"]++
	}
	w.network.locked = false
	victim.resume()
}

type outage struct {
	w      *world
	victim *broker
	// incarnation is the victim's. A fault from before may still kill it, and then it is silent no longer.
	incarnation int
	cutFrom     []cluster.BrokerID
	fewLinks    bool // it stays responsive
	peers       bool // it runs, and may be cut off from all its followers
}

func (o *outage) cutLinks() {
	for _, id := range o.cutFrom {
		o.w.cut([][2]node{{node(o.victim.id), node(id)}, {node(id), node(o.victim.id)}}, outageBound)
	}
}

// restartOthers kills the healthy brokers soon after each other, once the victim has left the ISRs. It can still
// dial out, and must not return to an ISR in their absence.
func (o *outage) restartOthers() {
	w := o.w
	replaced := func() bool {
		return !slices.ContainsFunc(w.check.parts, func(p *partitionTruth) bool {
			return !p.gone && p.state() != nil && slices.Contains(p.state().ISR, o.victim.id)
		})
	}
	if w.Advance(w.Now()+5*time.Second, replaced); !replaced() {
		return
	}
	w.Advance(w.Now()+time.Second, nil)
	o.peers = false // so an ISR of the victim alone has no excuse
	for _, at := range w.Rand.Perm(len(o.cutFrom)) {
		if !w.check.fragile() {
			w.brokers[o.cutFrom[at]-1].kill(false)
		}
		w.Advance(w.Now()+w.Between(0, time.Second), nil)
	}
	w.Counts["restarts next to a closed port"]++
}

// stalls reports whether a partition that the other replicas could serve does not commit what it is given.
func (o *outage) stalls(p *partitionTruth) bool {
	state, victim := p.state(), o.victim.id
	if p.gone || state == nil || o.victim.incarnation != o.incarnation {
		return false
	}
	healthy := slices.DeleteFunc(slices.Clone(p.replicas), func(id cluster.BrokerID) bool {
		return id == victim || o.w.brokers[id-1].offline(p.tp)
	})
	switch {
	case len(healthy) < o.w.config.minISR:
		return false
	case state.Leader < 0 || !o.w.brokers[state.Leader-1].listening():
		return true
	case o.peers && slices.Equal(state.ISR, []cluster.BrokerID{victim}):
		// The simulator's lag time can be shorter than the witnesses' limit. Then the leader has removed its
		// followers first, and no other replica may lead. It must go on alone if the minimum allows that.
		if o.w.config.minISR > 1 {
			return false
		}
	case !o.fewLinks && slices.Contains(state.ISR, victim):
		return true
	}
	// After the loss of one link, a follower that lacks nothing may stay in the ISR, as in Kafka.
	leader, _ := o.w.brokers[state.Leader-1].rep.Describe(p.tp)
	return leader.HighWatermark < leader.LogEnd || slices.ContainsFunc(o.w.clients, func(c *client) bool {
		return c.tp == p.tp && !c.stuck && len(c.window) > 0
	})
}

// blockWrites lets a write last while the rest of the process works. Whatever would write waits behind it.
func (b *broker) blockWrites(d time.Duration) {
	if !b.listening() {
		return
	}
	b.w.Trace("disk", "a write of broker %d lasts for %v", b.id, d)
	b.endWrite()
	end := b.rep.BeginWrite(b.w.config.logDirs()[0])
	b.blocked = []func(){}
	b.endLastingWrite = sync.OnceFunc(func() {
		end()
		waiting := b.blocked
		b.blocked = nil
		for _, do := range waiting {
			b.w.inProcess(b, 0, do)
		}
	})
	b.w.After(d, b.endLastingWrite)
}

// waitsForDisk takes the handling of a message that writes, while writes are blocked. Real code cannot wait here: it holds locks.
func (b *broker) waitsForDisk(message any, handle func()) bool {
	switch message.(type) {
	case *kmsg.ProduceRequest, *kmsg.LeaderAndISRRequest, *kmsg.StopReplicaRequest, *kmsg.WriteTxnMarkersRequest, *kmsg.FetchResponse:
		if b.blocked != nil {
			b.blocked = append(b.blocked, handle)
			return true
		}
	}
	return false
}

func (b *broker) endWrite() {
	if b.endLastingWrite != nil {
		b.endLastingWrite()
	}
}

// State is Connected unless the broker is cut off from the ensemble.
func (c *zkClient) State() zkclient.State {
	state := zkclient.Disconnected
	switch {
	case c.expired:
		state = zkclient.Expired
	case c.b.w.network.split(node(c.b.id), ensembleNode):
		c.detached = true
	case !c.detached || c.b.w.ensemble.sessions[c.id] != nil: // the handshake of a new connection tells of the session's end
		c.detached = false
		return zkclient.Connected
	}
	// With witnesses, the peers may now end a pause. The broker is then held to the rules for one that was never paused.
	if b := c.b; b.w.config.silenceTimeout > 0 && b.longSince(b.resumedAt) {
		b.unconfirmed = false
	}
	return state
}

// hasReports reports whether a witness has not yet withdrawn a report.
func (w *world) hasReports() bool {
	stat, _ := w.ensemble.machine.Exists(registry.PathSilences)
	return stat.NumChildren > 0
}

// noteReports remembers until when a broker may know of each report.
func (w *world) noteReports(ops []zkclient.Op) {
	for _, op := range ops {
		if _, known := w.reports[op.Path]; op.Code == jute.OpDelete && known {
			w.reports[op.Path] = w.Now() + 10*time.Second // brokers are paused and cut off, and messages are slow
		} else if len(op.Data) > 0 && strings.HasPrefix(op.Path, registry.PathSilences+"/") {
			w.reports[op.Path] = math.MaxInt64
		}
	}
}

// reportedSilent reports whether a broker is at one end of a recent report.
func (w *world) reportedSilent(id cluster.BrokerID) bool {
	for path, until := range w.reports {
		var witness, broker cluster.BrokerID
		if _, err := fmt.Sscanf(path, registry.PathSilences+"/%d-%d-", &witness, &broker); err == nil && w.Now() < until && (id == witness || id == broker) {
			return true
		}
	}
	return false
}
