package streaming

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/registry"
	"understudy/sim/engine"
)

// Kinds of actions.
const (
	actKill       = "kill"
	actDie        = "die"
	actBlackout   = "blackout"
	actPause      = "pause"
	actCut        = "cut"
	actMeddle     = "meddle"
	actStop       = "stop"
	actMove       = "move"
	actExpire     = "expire"
	actMember     = "member"
	actDamage     = "damage"
	actBadSync    = "badsync"
	actFull       = "full"
	actTopic      = "topic"
	actDepose     = "depose"
	actDir        = "dir"
	actHang       = "hang"
	actTrim       = "trim"
	actConfig     = "config"
	actProduce    = "produce"
	actTransactor = "transactor"
	actConsumer   = "consumer"
)

// usage is what clients and administrators do.
var usage = engine.Faults[*world]{
	// Producer Who gets Other batches to send.
	{Kind: actProduce, Do: func(w *world, a engine.Action) { w.clients[w.producerAt(a.Who)].offer(a.Other, a.Rand()) }},
	// The disposable topic is created, gets a partition, or is deleted.
	{Kind: actTopic, Do: func(w *world, a engine.Action) { w.changeTopic(a.Rand()) }},
	// Records of partition Who are deleted.
	{Kind: actTrim, Do: func(w *world, a engine.Action) { w.trim(w.check.parts[a.Who], a.Rand()) }},
	// Some settings, rights or quotas are changed, each through another broker.
	{Kind: actConfig, Do: func(w *world, a engine.Action) { w.changes.administer(a.Rand()) }},
	// Group member Who halts for a while; with Flag it leaves the group.
	{Kind: actMember, Do: func(w *world, a engine.Action) { w.members[a.Who].haltFor(a.For, a.Flag) }},
	// The process of transactional producer Who ends, and another one starts after a while; with Flag
	// the old one continues, too.
	{Kind: actTransactor, Do: func(w *world, a engine.Action) { w.transactors[a.Who].replace(a.For, a.Flag) }},
	// The process of consumer Who ends, and another one starts after a while; with Flag it leaves the group.
	{Kind: actConsumer, Do: func(w *world, a engine.Action) { w.consumers[a.Who].replace(a.For, a.Flag) }},
	// Broker Who moves a log to its other directory; with Flag it is killed during that.
	{Kind: actRelocate, Do: func(w *world, a engine.Action) { w.broker(a).relocate(a.Flag, a.Rand()) }},
	// All readers begin again.
	{Kind: actRewind, Do: func(w *world, _ engine.Action) { w.rewind() }},
	// A client searches partition Who by time.
	{Kind: actSearch, Do: func(w *world, a engine.Action) { w.search(w.check.parts[a.Who%w.config.partitions], a.Rand()) }},
	// Group member Who repeats a request of an earlier generation.
	{Kind: "late-sync", Every: time.Second, Do: func(w *world, a engine.Action) {
		if len(w.members) > 0 {
			w.members[a.Who%len(w.members)].syncLate()
		}
	}},
}

// faults is what goes wrong. A fault is left out while the cluster is fragile (see
// checker.fragile).
var faults = engine.Faults[*world]{
	// Broker Who is killed between two steps; with Flag it loses its power.
	{Kind: actKill, Do: func(w *world, a engine.Action) {
		b := w.broker(a)
		b.kill(a.Flag && w.check.mayLosePower(b))
	}},
	// Broker Who is killed before its Other-th disk operation from now; with Flag it loses its
	// power.
	{Kind: actDie, Do: func(w *world, a engine.Action) {
		if b := w.broker(a); b.up && !b.paused {
			b.dieAt, b.dieByPower = b.diskOps+a.Other, a.Flag && w.check.mayLosePower(b)
		}
	}},
	// All brokers lose their power.
	{Kind: actBlackout, Do: func(w *world, _ engine.Action) {
		w.Trace("blackout", "all brokers lose their power")
		for _, b := range w.brokers {
			b.kill(true)
		}
	}},
	{Kind: actPause, Do: func(w *world, a engine.Action) { w.broker(a).pause(a.For) }},
	// The links between nodes Who and Other are cut: both directions, or one.
	{Kind: actCut, Do: func(w *world, a engine.Action) { w.cut(cutsOf(a), a.For) }},
	// An operator deletes /controller.
	{Kind: actMeddle, Do: func(w *world, _ engine.Action) { w.meddle() }},
	// Broker Who shuts down properly.
	{Kind: actStop, Do: func(w *world, a engine.Action) {
		if b := w.broker(a); b.registered && !b.paused && !b.expired {
			b.stop(3)
		}
	}},
	// Broker Who is killed, and one of its files is damaged.
	{Kind: actDamage, Do: func(w *world, a engine.Action) {
		if b := w.broker(a); b.up && b.deadDir == "" && w.check.mayBeDamaged(b) && !w.check.mayBeChosen(b) {
			b.kill(false)
			b.damage(a.Rand())
			b.lostData, w.damaged = true, true
		}
	}},
	// The next fsync of a log at broker Who fails.
	{Kind: actBadSync, Do: func(w *world, a engine.Action) {
		if b := w.broker(a); b.up && w.check.mayLosePower(b) {
			b.diskFault.badSync = true
		}
	}},
	// The disk of broker Who is full for a while.
	{Kind: actFull, Do: func(w *world, a engine.Action) {
		if b := w.broker(a); b.up {
			b.diskFault.fullUntil = w.Now() + a.For
			w.Trace("disk", "of broker %d is full for %v", b.id, a.For)
		}
	}},
	// The disk of a log directory fails; with Flag it is not repaired soon.
	{Kind: actDir, Do: func(w *world, a engine.Action) { w.failDir(a) }},
	// Another program fills a volume of broker Who for a while; with Flag, one of each broker.
	{Kind: actFill, Do: func(w *world, a engine.Action) {
		for _, b := range w.brokers {
			if a.Flag || b == w.broker(a) {
				b.fill(a.For, a.Rand())
			}
		}
	}},
	// The disks of broker Who hang for a while. With Flag and witnesses, only one write does.
	{Kind: actHang, Do: func(w *world, a engine.Action) {
		if a.Flag && w.config.silenceTimeout > 0 {
			w.broker(a).blockWrites(a.For)
		} else {
			w.broker(a).hang(a.For)
		}
	}},
	// The object store has the fault Other for a while.
	{Kind: actStore, Do: func(w *world, a engine.Action) { w.bucket.fault, w.bucket.until = a.Other, w.Now()+a.For }},
	// Other leaders of partition Who are killed, each soon after it has become the leader.
	{Kind: actDepose, Do: func(w *world, a engine.Action) { w.depose(w.check.parts[a.Who], a.Other, a.For, a.Rand()) }},
	// Partition Who is reassigned.
	{Kind: actMove, Do: func(w *world, a engine.Action) { w.move(w.check.parts[a.Who], a.Rand()) }},
	// The session of broker Who ends without a reason.
	{Kind: actExpire, Do: func(w *world, a engine.Action) {
		b := w.broker(a)
		if s := w.ensemble.sessions[b.session]; s != nil && b.up {
			w.ensemble.expire(s, "by rng")
		}
	}},
	// All brokers restart, or the ensemble, or both, one soon after the other; with Flag the brokers
	// stop properly.
	{Kind: "restart", Every: 3 * time.Second, Longest: time.Second, Do: func(w *world, a engine.Action) { w.restart(a) }},
	// The next process of broker Who ends soon after its start; with Flag it stops properly.
	{Kind: "false-start", Every: time.Second, Longest: 500 * time.Millisecond, Do: func(w *world, a engine.Action) {
		w.broker(a).onStart = func() { w.broker(a).endAfter(a.For, a.Flag) }
	}},
	// The disk of broker Who, or the state of the ensemble, is replaced by a copy of now after a while.
	{Kind: "old-disk", Every: 4 * time.Second, Longest: 3 * time.Second, Do: func(w *world, a engine.Action) {
		w.broker(a).restoreDisk(a.For, a.Other%4 == 0)
	}},
	{Kind: "backup", Every: 6 * time.Second, Longest: 4 * time.Second, Do: func(w *world, a engine.Action) { w.restoreEnsemble(a.For) }},
	// A copy of broker Who starts next to it.
	{Kind: "clone", Every: 6 * time.Second, Do: func(w *world, a engine.Action) { w.broker(a).clone() }},
	// The member of the ensemble that broker Who uses lags for a while; with Flag, that of each broker.
	{Kind: "lag", Every: time.Second, Longest: 1500 * time.Millisecond, Do: func(w *world, a engine.Action) {
		for _, b := range w.brokers {
			if a.Flag || b == w.broker(a) {
				w.ensemble.lag(b, a.For)
			}
		}
	}},
	// The next write of broker Who reaches the ensemble after a while; with Flag, its next change with a notification.
	{Kind: "late-write", Every: time.Second, Longest: 2 * time.Second, Do: func(w *world, a engine.Action) {
		w.ensemble.delayWrite(w.broker(a), a.For, a.Flag)
	}},
	// The machine of broker Who has the ailment Other for a while.
	{Kind: "sick", Every: 3 * time.Second, Longest: 6 * time.Second, Do: func(w *world, a engine.Action) {
		w.After(a.For, w.broker(a).sicken(ailments[a.Other%len(ailments)], nil))
	}},
	// The same only for its link to one other broker.
	{Kind: "sick-link", Every: 6 * time.Second, Longest: 4 * time.Second, Do: func(w *world, a engine.Action) {
		w.After(a.For, w.broker(a).sicken(ailments[a.Other%len(ailments)], w.brokers[a.Rand().IntN(len(w.brokers))]))
	}},
	// Questions about transactions fail for a while.
	{Kind: "unverified", Every: time.Second, Longest: time.Second, Do: func(w *world, a engine.Action) { w.unverified = w.Now() + a.For }},
}

// perform does an action, unless the state of the world does not allow it.
func (w *world) perform(a engine.Action) {
	if use := usage.Find(a.Kind); use != nil {
		use(w, a)
	} else if !w.check.fragile() {
		faults.Find(a.Kind)(w, a)
	}
}

// broker returns the broker that an action concerns, whatever number it has.
func (w *world) broker(a engine.Action) *broker {
	return w.brokers[(a.Who+len(w.brokers)-1)%len(w.brokers)]
}

func (b *broker) pause(d time.Duration) {
	w := b.w
	if !b.up || (b.paused && !b.stalled) {
		return
	}
	w.Trace("pause", "broker %d for %v", b.id, d)
	b.paused, b.stalled, b.pausedAt = true, false, w.Now()
	b.pauseNo++
	incarnation, mine := b.incarnation, b.pauseNo
	w.After(d, func() {
		if b.incarnation == incarnation && b.pauseNo == mine { // this pause may have ended early, and another begun
			b.resume()
		}
	})
}

// pauseLimit is the shortest pause that suspends a leader.
const pauseLimit = 300 * time.Millisecond

// longSince reports whether pauseLimit has passed since a moment, by the broker's clock.
func (b *broker) longSince(at time.Duration) bool {
	return time.Duration(float64(b.w.Now()-at)*b.clockRate) >= pauseLimit
}

func (b *broker) resume() {
	w := b.w
	if !b.paused {
		return
	}
	w.Trace("resume", "broker %d", b.id)
	b.paused = false
	if b.longSince(b.pausedAt) && b.registered {
		b.unconfirmed, b.resumedAt = true, w.Now()
		b.pauses++
	}
	deferred := b.deferred
	b.deferred = nil
	for _, do := range deferred {
		w.inProcess(b, 0, do)
	}
}

func (w *world) cut(cuts [][2]node, d time.Duration) {
	w.Trace("cut", "%v for %v", cuts, d)
	for _, cut := range cuts {
		w.network.cut[cut] = true
		if to := w.processOf(cut[1]); to != nil && w.config.rejects {
			for _, c := range to.accepted {
				if c.client == cut[0] {
					c.reset()
				}
			}
		}
	}
	calm := w.Calm
	w.After(d, func() {
		if w.Calm != calm { // heal has ended it, and an outage may have cut the same links since
			return
		}
		for _, cut := range cuts {
			delete(w.network.cut, cut)
		}
	})
}

// restart restarts everything of one kind, or everything.
func (w *world) restart(a engine.Action) {
	w.Trace("restart", "everything (%d, properly %v)", a.Who%3, a.Flag)
	if a.Who%3 > 0 {
		w.ensemble.restart(a.For)
	}
	if a.Who%3 == 1 {
		return
	}
	rng := a.Rand()
	if w.config.topics { // and an administrator does not wait for it
		w.After(engine.Between(rng, 0, a.For), func() { w.changeTopic(rng) })
	}
	for _, b := range w.brokers {
		b.endAfter(engine.Between(rng, 0, a.For/2), a.Flag)
	}
}

// endAfter stops or kills the broker after a while.
func (b *broker) endAfter(pause time.Duration, properly bool) {
	b.w.After(pause, func() {
		if properly && b.registered && !b.paused && !b.expired {
			b.stop(3)
		} else if !b.w.check.fragile() {
			b.kill(false)
		}
	})
}

func (w *world) meddle() {
	w.Trace("meddle", "an operator deletes /controller")
	w.ensemble.as(w.admin).Execute(context.Background(), nil, []registry.Op{{Kind: registry.OpDelete, Path: registry.PathController, Version: registry.AnyVersion}})
}

// heal ends all faults.
func (w *world) heal() {
	w.Trace("heal", "the faults are over")
	w.Calm = true
	clear(w.network.cut)
	w.ensemble.heal()
	for _, b := range w.brokers {
		b.dieAt, b.onStart = 0, nil
		b.illnesses = nil
		b.diskFault.badSync, b.diskFault.fullUntil = false, 0
	}
	for _, m := range w.members {
		if !m.alive {
			m.start()
		}
	}
	for _, r := range w.committedReaders {
		if w.config.compactsTransactions {
			r.position = 0
		}
	}
	w.After(time.Second, w.repairWhereNeeded)
	w.acceptLosses(map[*partitionTruth]int{})
}

// move asks for a partition's replicas in another order or at other brokers.
func (w *world) move(p *partitionTruth, rng *rand.Rand) {
	var replicas []int32
	for _, at := range rng.Perm(len(w.brokers))[:w.config.factor] {
		replicas = append(replicas, int32(at+1))
	}
	for _, b := range w.brokers {
		if !b.controls() || b.paused {
			continue
		}
		request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		asked := kmsg.NewAlterPartitionAssignmentsRequestTopic()
		asked.Topic = p.tp.Topic
		part := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		part.Partition, part.Replicas = p.tp.Partition, replicas
		asked.Partitions = append(asked.Partitions, part)
		request.Topics = append(request.Topics, asked)
		if p.askedFor == nil {
			p.askedFor = map[string]int{}
		}
		p.askedFor[fmt.Sprint(replicas)]++
		w.Trace("move", "%v to %v", p, replicas)
		b.step(func() {
			b.serving.Controller.AlterPartitionReassignments(request, func(*kmsg.AlterPartitionAssignmentsResponse) {})
		})
		return
	}
}

// stop is a controlled shutdown: leadership moves away, the logs are closed, the session ends.
func (b *broker) stop(attempts int) {
	w := b.w
	controller := b.meta.Image().ControllerID()
	if controller < 1 || attempts == 0 {
		b.exit()
		return
	}
	request := kmsg.NewPtrControlledShutdownRequest()
	request.Version = 3
	request.BrokerID, request.BrokerEpoch = int32(b.id), int64(b.epoch)
	to := w.brokers[controller-1]
	b.step(func() {
		b.linkTo(b.alter, controller).call(500*time.Millisecond, func(reply func(any)) {
			to.serve(request, node(b.id), func(response kmsg.Response, err error) { reply(served{response, err}) })
		}, func(answer any, err error) {
			response, err := responseOf[*kmsg.ControlledShutdownResponse](answer, err)
			if err != nil || response.ErrorCode != 0 || len(response.PartitionsRemaining) > 0 {
				w.inProcess(b, 50*time.Millisecond, func() { w.After(0, func() { b.stopAgain(attempts - 1) }) })
				return
			}
			incarnation := b.incarnation
			w.After(0, func() {
				if b.incarnation == incarnation && b.up && !b.paused {
					b.exit()
				}
			})
		})
	})
}

// exit is the end of a controlled shutdown.
func (b *broker) exit() {
	w := b.w
	w.Trace("stop", "broker %d", b.id)
	b.closeLogs()
	unheard := w.config.scripted && w.network.split(node(b.id), ensembleNode)
	if s := w.ensemble.sessions[b.session]; s != nil && !unheard {
		w.ensemble.expire(s, "closed")
	}
	b.kill(false)
}

// closeLogs leaves the marks of a clean stop.
func (b *broker) closeLogs() { _ = b.logs.Close(true) }

func (b *broker) stopAgain(attempts int) {
	if b.registered && !b.paused {
		b.stop(attempts)
	}
}
