package streaming

import (
	"context"
	"fmt"
	"log/slog"
	legacy "math/rand"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/vfs"
	streaming "understudy/internal/streaming/broker"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/standby/plan"
	"understudy/sim/engine"
)

// topic is the one that lasts; disposable is deleted and created again.
const (
	topic      = "t"
	disposable = "d"
)

// ofProducers reports whether a topic has the records of the producers without transactions.
func ofProducers(name string) bool { return name == topic || name == disposable }

func tpOf(partition int) cluster.TopicPartition {
	return cluster.TopicPartition{Topic: topic, Partition: int32(partition)}
}

// broker is one broker: a machine with a disk and a clock, and now and then a process.
type broker struct {
	w           *world
	id          cluster.BrokerID
	rack        string
	disk        *vfs.Mem
	clockOffset time.Duration
	clockRate   float64
	clockStep   time.Duration // of the wall clock alone
	distance    time.Duration // of its zone from the others
	illnesses   []*illness
	syncTook    time.Duration // see logClock

	incarnation int
	up          bool
	bound       bool // its port is open
	registered  bool // it has started, and serves requests
	stopping    bool // see stopAsServer
	startedAt   time.Duration
	paused      bool
	stalled     bool // the pause is one of a starved processor
	pausedAt    time.Duration
	pauseNo     int
	deferred    []func()
	inStep      bool
	dying       bool                // killed in the middle of a step
	deathDisk   *vfs.Mem            // the disk at that moment
	diskOps     int                 // since the start of the process
	dieAt       int                 // number of the disk operation before which it dies; 0: none
	dieByPower  bool                //
	lostData    bool                // lost power and was not taken out of all ISRs yet
	powerLost   cluster.BrokerEpoch // of the last incarnation that lost its power; unknown: none
	formerEpoch cluster.BrokerEpoch // of the last incarnation before this one that was registered
	savedOnDisk []registry.SavedSession
	boots       int    // of the machine
	onStart     func() // of the next process; may be nil

	endLastingWrite func()   // see blockWrites; may be nil
	blocked         []func() // behind that write; nil: there is none

	corrupted   bool          // its files have been damaged, and are not whole again
	healed      bool          // they were, and are whole again
	stray       bool          // but only logs that are no longer assigned to it are damaged
	diskFault   diskFault     // of the present process
	failed      bool          // it has given a log directory up
	deadDir     string        // whose disk does not work, in this process and the next; "": none
	filledDir   string        // whose volume another program has filled; "": none
	filledUntil time.Duration // the end of the last such time
	opening     bool          // its logs are being opened

	loops   *engine.Coroutines // of the present process
	owners  *loopOwners        // of those loops
	logs    *commitlog.Manager
	serving *streaming.Stepped
	rep     *replication.Stepped
	groups  *group.Coordinator
	// producing are the produce requests without a response yet, except those that may wait for a
	// transaction coordinator, for the controller's first announcement, for the right to lead, or behind another request.
	producing   []*kmsg.ProduceRequest
	closedDir   string // the failed directory whose partitions the broker has closed, and when
	closedDirAt time.Duration
	// noConfigUntil is how long topic configurations cannot be read.
	noConfigUntil time.Duration
	meta          *metadata.Cache
	session       jute.SessionID
	epoch         cluster.BrokerEpoch
	zk            *link
	onEvent       func(zkclient.Event) // of the present session
	accepted      []*connection
	dialling      map[string][]context.CancelFunc // the attempts that have had no answer, by host; see reconnect
	alter         map[cluster.BrokerID]*link
	shared        map[cluster.BrokerID]*link
	pings         map[cluster.BrokerID]*link
	early         []func() // requests that have arrived before it serves any
	expired       bool     // the session is known to be gone

	// What the checker knows of its right to lead.
	lostEpoch   cluster.BrokerEpoch // of the last incarnation whose session was known to be lost
	named       map[cluster.TopicPartition]cluster.BrokerEpoch
	believed    map[cluster.BrokerID]cluster.BrokerEpoch // the registrations that its controller has read
	lossSeen    bool
	unconfirmed bool            // it was paused, and its session is not confirmed since
	resumedAt   time.Duration   // the end of that pause
	pauses      int             // long ones
	stepNo      uint64          // of the current step
	aborted     map[uint64]bool // steps in whose middle it died: nothing of theirs left the machine
}

func newBroker(w *world, id cluster.BrokerID) *broker {
	skew := 3 * time.Minute
	if w.config.retention > 0 || w.config.tier.Enabled {
		skew = 100 * time.Millisecond // or offsets and records would expire immediately
	}
	return &broker{
		w: w, id: id, disk: vfs.NewMem(), aborted: map[uint64]bool{}, powerLost: cluster.UnknownBrokerEpoch, formerEpoch: cluster.UnknownBrokerEpoch, epoch: cluster.UnknownBrokerEpoch,
		clockOffset: w.Between(-skew, skew), clockRate: 0.95 + 0.1*w.Rand.Float64(),
	}
}

// clock is the broker's time.Now.
func (b *broker) clock() time.Time {
	passed := b.clockOffset + time.Duration(float64(b.w.Now())*b.clockRate)
	wall := time.Unix(1_700_000_000, 0).Add(passed + b.clockStep)
	if b.w.config.ages {
		return engine.Reading(wall, passed)
	}
	return wall
}

func (b *broker) clocks(now time.Time) (earliest, latest time.Time) {
	if b.serving == nil {
		return time.Time{}, time.Time{}
	}
	return b.serving.Clocks(now)
}

// stepAt has the process do something at a time of its clock.
func (b *broker) stepAt(at time.Time, do func()) {
	pause := time.Duration(float64(at.Sub(b.clock()))/b.clockRate) + time.Microsecond // rounded up
	b.w.inProcess(b, max(pause, time.Microsecond), do)
}

// logger writes the broker's log to the trace.
func (b *broker) logger() *slog.Logger {
	who := "log"
	if b.w.sites != nil {
		who = b.w.id
	}
	trace := b.w.Logger(who, slog.LevelDebug).Handler()
	return slog.New(assertionHandler{trace, b}).With("broker", int(b.id))
}

// listening reports whether the broker serves requests.
func (b *broker) listening() bool { return b.up && b.rep != nil && b.registered }

// step runs something in the process, and what follows from it.
func (b *broker) step(do func()) {
	switch {
	case !b.up:
		return
	case b.paused:
		b.deferred = append(b.deferred, do)
		return
	case b.inStep:
		do()
		return
	}
	b.inStep = true
	b.stepNo++
	do()
	if !b.dying {
		b.pump()
	}
	b.inStep = false
	if b.dying {
		b.aborted[b.stepNo] = true
		b.finishDeath()
		return
	}
	b.w.check.afterStep(b)
}

// script sees every disk operation of the process.
func (b *broker) script(incarnation int) func(vfs.Operation, string) error {
	return func(op vfs.Operation, path string) error {
		if b.incarnation != incarnation {
			return nil
		}
		b.diskOps++
		if b.dieAt > 0 && b.diskOps >= b.dieAt && !b.dying && b.inStep {
			b.w.Trace("kill", "broker %d dies before %s %s (power %v)", b.id, op, path, b.dieByPower)
			b.dying = true
			b.dieByPower = b.dieByPower && b.w.check.mayLosePower(b)
			b.deathDisk = b.diskAfter(b.dieByPower)
		}
		if op == vfs.OpSync && strings.HasSuffix(path, ".log") && !b.w.config.ages {
			b.noteSync()
		}
		return b.outcome(op, path)
	}
}

// diskAfter is the disk as the next process finds it.
func (b *broker) diskAfter(power bool) *vfs.Mem {
	if !power {
		return b.disk.Clone()
	}
	return b.disk.Crash(legacy.New(legacy.NewSource(int64(b.w.Rand.Uint64() >> 1))))
}

// kill ends the process between two steps.
func (b *broker) kill(power bool) {
	if !b.up {
		return
	}
	b.w.Trace("kill", "broker %d (power %v)", b.id, power)
	b.dieByPower = power
	b.deathDisk = b.diskAfter(power)
	b.finishDeath()
}

// loseDisk kills the process, and leaves an empty disk.
func (b *broker) loseDisk() {
	b.kill(false)
	b.disk, b.savedOnDisk = vfs.NewMem(), nil
}

func (b *broker) finishDeath() {
	b.disk = b.deathDisk
	b.deathDisk = nil
	b.up, b.dying, b.paused, b.registered = false, false, false, false
	b.bound, b.deferred, b.early, b.blocked = false, nil, nil, nil
	b.stopping = false
	b.incarnation++
	b.rep, b.logs, b.serving, b.groups = nil, nil, nil, nil
	b.loops.Abandon()
	for _, c := range b.accepted {
		if !b.dieByPower || b.w.config.scripted { // without power, no kernel says so; a script cuts the links until it boots
			c.reset()
		}
	}
	b.accepted = nil
	b.lostData = b.lostData || b.dieByPower && !b.w.config.durable
	if b.dieByPower {
		b.boots++
		b.powerLost = max(b.epoch, b.formerEpoch)
	}
	b.w.check.died(b)
	if b.w.config.scripted {
		if s := b.w.ensemble.sessions[b.session]; s != nil {
			s.unclosed = b.dieByPower || b.w.network.split(node(b.id), ensembleNode)
		}
		return
	}
	if b.dieByPower && !b.w.config.durable {
		for _, other := range b.w.brokers {
			other.dieAt = 0
		}
	}
	if s := b.w.ensemble.sessions[b.session]; s != nil && s.broker == b && (b.dieByPower || !b.w.OneIn(3)) {
		s.expiresAt = b.w.Now() + b.w.Between(50*time.Millisecond, 300*time.Millisecond)
	}
	b.awaitStart()
}

// awaitStart starts the broker again, after a power loss not before every leader has dropped it
// from its ISR. A partition without a leader may be waiting for it.
func (b *broker) awaitStart() {
	incarnation := b.incarnation
	b.w.After(b.w.Between(10*time.Millisecond, 1500*time.Millisecond), func() {
		if b.up || b.incarnation != incarnation {
			return
		}
		if b.lostData && b.w.check.counted(b.id, true) {
			b.awaitStart()
			return
		}
		b.start()
	})
}

// start begins a process: recover the logs, take a session, register.
func (b *broker) start() {
	w := b.w
	b.up, b.dying, b.registered, b.expired = true, false, false, false
	b.unconfirmed = false
	b.believed = map[cluster.BrokerID]cluster.BrokerEpoch{}
	b.lossSeen, b.named = false, map[cluster.TopicPartition]cluster.BrokerEpoch{}
	b.startedAt = w.Now()
	b.diskOps, b.dieAt, b.dieByPower = 0, 0, false
	b.diskFault, b.failed = diskFault{}, false
	b.formerEpoch = max(b.epoch, b.formerEpoch)
	b.epoch = cluster.UnknownBrokerEpoch
	w.Trace("start", "broker %d", b.id)
	if w.config.smallDisks {
		b.useSmallDisks()
	}
	if w.config.ages {
		b.disk.Now = b.clock
	}
	b.opening = true
	logs, err := commitlog.Open(commitlog.Config{
		Dirs: w.config.logDirs(), FS: vfs.WithFaults(b.disk, b.script(b.incarnation)), BrokerID: b.id,
		RecoveryThreads: 1, FlushBytes: w.config.flushBytes, Stepped: true, Now: b.logClock, Logger: b.logger(),
		Periods: w.config.logPeriods(), Tiered: w.config.tiers, OnDirFailure: b.dirFailed, Bare: w.config.chunk > 0,
		SyncAfter: w.config.syncAfter(), Compact: w.config.ages, Clocks: b.clocks,
	})
	b.opening = false
	if err != nil {
		w.Fail("recovery", "broker %d cannot open its logs: %v", b.id, err)
	}
	// Damage returns if a loss of power undoes a truncation.
	b.corrupted = b.corrupted || b.healed && b.hasBadBatch()
	b.prepare(logs)
	b.w.check.started(b)
	b.every(w.flusherInterval(), b.logs.Background)
	if w.config.compacts || w.config.compactsTransactions {
		b.every(w.Between(200*time.Millisecond, 2*time.Second), b.compact)
	}
	if w.config.smallDisks {
		b.every(w.Between(5*time.Millisecond, 40*time.Millisecond), b.workOnDisks)
	}
	if w.config.disk {
		b.every(100*time.Millisecond, b.repair)
	}
	if w.config.durable || w.config.tier.Enabled {
		b.every(w.Between(time.Millisecond, 60*time.Millisecond), b.rep.Sync)
	}
	if b.onStart != nil {
		b.onStart()
		b.onStart = nil
	}
	b.step(func() { b.loops.Go(b.boot) })
}

// prepare makes the parts of a process.
func (b *broker) prepare(logs *commitlog.Manager) {
	w := b.w
	b.logs, b.loops = logs, w.Coroutines(b.clock, b.stepAt)
	b.alter, b.shared, b.pings = map[cluster.BrokerID]*link{}, map[cluster.BrokerID]*link{}, map[cluster.BrokerID]*link{}
	b.dialling = map[string][]context.CancelFunc{}
	b.owners = newLoopOwners()
	b.serving = streaming.NewStepped(b.steppedConfig())
	b.rep, b.meta = b.serving.Replicas, b.serving.Metadata
	b.zk, b.session = w.network.link(node(b.id), ensembleNode), 0
	b.producing, b.closedDir, b.closedDirAt = nil, "", 0
}

// boot is the main goroutine of the process. If the start fails, the process ends, and is started again.
func (b *broker) boot() {
	if err := b.serving.Start(context.Background()); err != nil {
		b.w.Trace("exit", "broker %d: %v", b.id, err)
		if !b.dying {
			b.dying, b.dieByPower, b.deathDisk = true, false, b.diskAfter(false)
		}
		return
	}
	b.registered, b.groups = true, b.serving.Groups
	for _, serve := range b.early {
		serve()
	}
}

// controls reports whether the broker acts as the controller.
func (b *broker) controls() bool { return b.registered && b.serving.Controller.Active() }

// serve carries out a request as the broker's handlers do. done runs once, when it is answered.
func (b *broker) serve(request kmsg.Request, client node, done func(kmsg.Response, error)) {
	b.serveOn(0, request, clientIDOf(client), done)
}

func clientIDOf(client node) string { return fmt.Sprintf("client-%d", client) }

// serveOn is serve for a request that comes on a connection whose number matters.
func (b *broker) serveOn(connection uint64, request kmsg.Request, clientID string, done func(kmsg.Response, error)) {
	if b.w.sites != nil && b.w.sites.losesMarkers(b.w, request) {
		return
	}
	if b.waitsForDisk(request, func() { b.serveOn(connection, request, clientID, done) }) {
		return
	}
	if request.Key() == kmsg.DescribeCluster.Int16() { // an order. Real connections name their software, and so pass a fence.
		clientID = plan.ClientID
	}
	handledAtOnce := b.meta.Image().Complete() && !b.serving.Holds(clientID, connection)
	if produce, ok := request.(*kmsg.ProduceRequest); ok && b.rep.AppendsWait() {
		b.w.Counts["appends that waited for the right to lead"]++
	} else if ok && produce.TransactionID == nil && handledAtOnce {
		b.producing = append(b.producing, produce)
	}
	b.serving.Serve(request, clientID, connection, func(response kmsg.Response, err error) {
		b.producing = slices.DeleteFunc(b.producing, func(other *kmsg.ProduceRequest) bool { return other == request })
		if !b.dying { // nothing of this step leaves the machine
			done(response, err)
		}
	})
}

// topicIDOf is the id of the topic whose replica the broker has.
func (b *broker) topicIDOf(tp cluster.TopicPartition) (id cluster.TopicID) {
	if log := b.logs.Get(tp); log != nil {
		id = log.TopicID()
	}
	return id
}

// every runs do in this process, once in each interval.
func (b *broker) every(interval time.Duration, do func()) {
	var again func()
	again = func() {
		do()
		b.w.inProcess(b, interval+b.w.Between(0, interval/8), again)
	}
	b.w.inProcess(b, interval, again)
}

// pump lets the process's loops continue.
func (b *broker) pump() {
	for b.lookBeforeDeath(); !b.dying && b.loops.Next(); b.lookBeforeDeath() {
		if epoch := b.serving.Epoch(); epoch != b.epoch {
			b.epoch, b.expired = epoch, b.expired && b.w.ensemble.sessions[b.session] == nil
			b.w.Trace("registered", "broker %d epoch %d session 0x%x", b.id, b.epoch, b.session)
		}
	}
}

// lookBeforeDeath shows the checker what a step has committed so far, if the process may die in the rest of
// it. A marker that follows from it can reach the disk.
func (b *broker) lookBeforeDeath() {
	if b.dieAt > 0 && !b.dying && b.w.config.transactors > 0 {
		b.inStep = false // it does not die of the checker's reads
		b.w.check.afterStep(b)
		b.inStep = true
	}
}

func (b *broker) linkTo(links map[cluster.BrokerID]*link, to cluster.BrokerID) *link {
	if links[to] == nil {
		links[to] = b.w.network.link(node(b.id), node(to))
	}
	return links[to]
}

// served is a broker's response.
type served struct {
	response kmsg.Response
	err      error // the connection was closed
}

func responseOf[R kmsg.Response](answer any, err error) (response R, _ error) {
	if err != nil {
		return response, err
	}
	got := answer.(served)
	if got.err != nil {
		return response, got.err
	}
	return got.response.(R), nil
}

// serveBroker carries out a request of another broker.
func (b *broker) serveBroker(request kmsg.Request, clientID string, connection uint64, reply func(kmsg.Response, error)) {
	if !b.registered {
		b.early = append(b.early, func() { b.serveBroker(request, clientID, connection, reply) })
		return
	}
	named, ok := request.(*kmsg.LeaderAndISRRequest)
	if !ok {
		b.serveOn(connection, request, clientID, reply)
		return
	}
	b.disturbRoles()
	b.serveOn(connection, request, clientID, func(response kmsg.Response, err error) {
		if err == nil && response.(*kmsg.LeaderAndISRResponse).ErrorCode == 0 {
			b.noteNamed(named)
			b.w.changes.hosted(b)
		}
		reply(response, err)
	})
}

// noteNamed remembers, for the checker, to which incarnation the controller gave leaderships.
func (b *broker) noteNamed(request *kmsg.LeaderAndISRRequest) {
	for _, t := range request.TopicStates {
		for _, state := range t.PartitionStates {
			if cluster.BrokerID(state.Leader) == b.id {
				tp := cluster.TopicPartition{Topic: t.Topic, Partition: state.Partition}
				b.named[tp] = max(b.named[tp], cluster.BrokerEpoch(request.BrokerEpoch))
			}
		}
	}
}
