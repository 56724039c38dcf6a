package streaming

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/registry"
	"understudy/sim/engine"
)

// World simulates clusters of brokers.
var World = engine.World{
	Name: "streaming",
	Draw: func(seed uint64, scale float64) []engine.Action { _, schedule := draw(seed, scale); return schedule },
	Live: func(r *engine.Run) { newWorld(r).live() },

	EarlyEnds: earlyEnds,
}

// world is one simulated cluster.
type world struct {
	*engine.Run
	config config
	id     string // the cluster's
	sites  *sites // nil unless it is one of the clusters of Standby or Aging

	ensemble         *ensemble
	brokers          []*broker
	clients          []*client
	members          []*member
	transactors      []*transactor // the latest process of each transactional id
	consumers        []*consumer   // the latest process of each
	committedReaders []*committedReader
	network          *network
	bucket           bucket
	check            *checker
	changes          *changes
	admin            jute.SessionID
	reports          map[string]time.Duration        // see noteReports
	topics           int                             // created
	served           map[cluster.TopicPartition]bool // partitions that have clients
	uuids            uint64                          // of members
	commits          int                             // of offsets
	producerIDs      int64                           // of transactional ids
	glances          uint64                          // of the checker
	unverified       time.Duration                   // until then, questions about transactions can fail
	damaged          bool                            // some broker's files, at some time
}

// config has the parameters of a run, which the seed decides.
type config struct {
	brokers, partitions, factor int
	minISR                      int
	duration                    time.Duration
	faultEvery                  time.Duration
	lagTime                     time.Duration
	sessionTimeout              time.Duration
	silenceTimeout              time.Duration // 0: there are no witnesses
	power                       bool          // power losses instead of kills, sometimes
	cuts, pauses, kills, expiry bool
	breakOneIn                  int // connections break once in so many messages
	slowOneIn                   int
	slowMax                     time.Duration
	meddling                    bool // an operator deletes /controller
	stops                       bool // controlled shutdowns
	moves                       bool // reassignments
	disk                        bool // damaged files, failed fsyncs, full disks
	durable                     bool // acks=all means fsynced: power may go anywhere, any time
	flushBytes                  int64
	segmentBytes                int64
	members, static             int           // consumers of the group, those of them that are static
	retention                   time.Duration // of some offsets; 0: they do not expire
	deposes                     bool          // leaders are killed one after another
	topics                      bool          // one is created, grows, and is deleted, repeatedly
	dirs                        int           // log directories of a broker, each on a disk of its own
	smallDisks                  bool          // see drawDisks
	trims                       bool          // records are deleted, up to anywhere in a batch
	reconfigures                bool          // settings, rights and quotas change; settings cannot always be read
	compacts                    bool          // the producers' topics have cleanup.policy=compact
	consumers                   int           // of the group that uses the consumer protocol
	transactors                 int           // producers with a transactional id
	transactionalPartitions     int           // of their topic
	offsetsPartitions           int           // of __consumer_offsets
	statePartitions             int           // of __transaction_state
	chunk                       int           // partitions that the controller writes, and announces, together
	chunkTime                   time.Duration // that this takes at most
	presence                    bool          // the ensemble tells whether the process of a session runs
	rejects                     bool          // ... and links between brokers are cut by firewalls that refuse connections
	compactsTransactions        bool          // the topic of transactions has cleanup.policy=compact
	keepsDeletions              bool          // ... and a delete.retention.ms that is longer than the run
	losesRecords                bool          // committed ones, so the checker does not follow the logs; see Orphans
	ages                        bool          // see Aging
	tier                        tierConfig    // see Tiering

	// scripted is set for Sequences. Nothing fails or starts by chance, TCP repeats what a cut has dropped, and brokers
	// have their default timeouts.
	scripted bool
}

func drawConfig(rng *rand.Rand) config {
	c := config{
		brokers: 3, partitions: 1 + rng.IntN(2), factor: 3, minISR: 1 + rng.IntN(2),
		duration:       time.Duration(5+rng.IntN(10)) * time.Second,
		faultEvery:     time.Duration(100+rng.IntN(900)) * time.Millisecond,
		lagTime:        time.Duration(300+rng.IntN(700)) * time.Millisecond,
		sessionTimeout: time.Duration(400+rng.IntN(1200)) * time.Millisecond,
		power:          rng.IntN(2) == 0,
		cuts:           rng.IntN(4) > 0, pauses: rng.IntN(3) > 0, kills: rng.IntN(4) > 0, expiry: rng.IntN(3) > 0,
		breakOneIn: 30 + rng.IntN(600), slowOneIn: 10 + rng.IntN(200),
		flushBytes:   int64(300 + rng.IntN(20000)),
		segmentBytes: int64(600 + rng.IntN(8000)),
	}
	c.slowMax = []time.Duration{50 * time.Millisecond, 400 * time.Millisecond, 3 * time.Second}[rng.IntN(3)]
	c.meddling, c.stops, c.moves = rng.IntN(3) == 0, rng.IntN(3) == 0, rng.IntN(3) == 0
	c.durable = c.power && rng.IntN(2) == 0
	if rng.IntN(4) == 0 {
		c.slowOneIn = 5 + rng.IntN(10)
	}
	if rng.IntN(3) == 0 {
		c.brokers++
	}
	if rng.IntN(5) == 0 {
		c.factor = 2
		c.minISR = 1
	}
	c.disk = rng.IntN(3) == 0
	if rng.IntN(3) > 0 {
		c.members = 1 + rng.IntN(3)
		c.static = rng.IntN(c.members + 1)
		c.partitions = 1 + rng.IntN(3)
		if rng.IntN(3) == 0 {
			c.retention = 5 * time.Second
		}
	}
	return c
}

// draw returns the parameters and the schedule of a seed. Each part has its own randomness, so that
// a change of one leaves the others as they were.
func draw(seed uint64, scale float64) (config, []engine.Action) {
	from := func(part uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, part)) }
	usual, storage, topics := from(0xc0f1), from(0x57043), from(0x70b1c)
	c := drawConfig(usual)
	c.drawStorage(storage)
	c.duration = time.Duration(float64(c.duration) * scale)
	c.drawParts(from(0x9a275))
	schedule := append(c.draw(usual), c.drawStorageActions(storage)...)
	c.presence, c.rejects = seed%4 > 0, seed%4 == 1
	c.topics = topics.IntN(3) == 0
	c.compacts = from(0xc1ea4).IntN(4) == 0
	schedule = append(schedule, c.drawTopics(topics)...)
	schedule = append(schedule, c.drawDepositions(from(0xde905e))...)
	schedule = append(schedule, c.drawTransactions(from(0x7a45))...)
	schedule = append(schedule, c.drawConsumers(from(0x848))...)
	schedule = append(schedule, c.drawFeatures(from(0xfea7))...)
	schedule = append(schedule, faults.Regular(seed, 0, c.duration)...)
	return c, append(schedule, usage.Regular(seed, time.Second, c.duration)...)
}

// drawFeatures decides what a cluster of any world can have. Most have witnesses, as the product has by default. Their
// timeout is so short that the usual faults cause many false alarms.
func (c *config) drawFeatures(rng *rand.Rand) []engine.Action {
	if rng.IntN(8) > 0 {
		c.silenceTimeout = time.Duration(1+rng.IntN(5)) * 60 * time.Millisecond
	}
	if rng.IntN(3) > 0 {
		return nil
	}
	return c.drawDisks(rng)
}

// drawParts decides how many parts internal topics and the controller's announcements have.
func (c *config) drawParts(rng *rand.Rand) {
	some := func(most int) int { return max(1, rng.IntN(2*most)-most+1) } // one in half of the runs
	c.offsetsPartitions, c.statePartitions = some(4), some(4)
	if rng.IntN(2) == 0 {
		c.chunk, c.chunkTime = 1+rng.IntN(3), time.Duration(rng.IntN(100))*time.Millisecond
	}
}

func newWorld(r *engine.Run) *world {
	c, _ := draw(r.Seed, r.Scale)
	return newCluster(r, "sim", c, nil)
}

func newCluster(r *engine.Run, id string, c config, of *sites) *world {
	w := &world{Run: r, config: c, id: id, sites: of, reports: map[string]time.Duration{}, served: map[cluster.TopicPartition]bool{}}
	w.Trace("config", "%+v", w.config)
	w.check = newChecker(w)
	w.changes = newChanges(w)
	w.network = newNetwork(w)
	w.ensemble = newEnsemble(w)
	return w
}

// Trace names the cluster if there are two.
func (w *world) Trace(what, format string, args ...any) {
	if w.sites != nil {
		format = w.id + ": " + format
	}
	w.Run.Trace(what, format, args...)
}

// live is a run: a time with faults, and a time in which the cluster must recover.
func (w *world) live() {
	defer w.count()
	w.begin()
	w.Advance(w.config.duration, nil)
	w.heal()
	w.Advance(w.config.duration+20*time.Second, w.settled)
	if w.settled() {
		w.changes.final()
		w.Advance(w.config.duration+20*time.Second, w.settled) // a consumer may have joined only now
	}
	if w.config.tier.Enabled {
		w.finishTiering()
	} else {
		w.outage()
		w.outlastFullDisk()
	}
	w.check.final()
}

// count adds up the work of the run.
func (w *world) count() {
	w.Counts["controllers deposed"] += w.check.deposed
	for _, p := range w.check.parts {
		w.Counts["records committed"] += len(p.ledger)
	}
	for _, past := range w.check.groups.offsets {
		w.Counts["offsets committed"] += len(past.at)
	}
	for _, x := range w.check.transactions.all {
		if x.told != undecided {
			w.Counts["transactions "+x.told.String()]++
		}
	}
	for _, c := range w.clients {
		w.Counts["acknowledged batches"] += c.acked
		if c.stuck {
			w.Counts["producers given up"]++
		}
	}
}

// look draws a number for the checker, which must not change a run by looking.
func (w *world) look(n int) int {
	w.glances++
	return int(w.glances * 2654435761 % uint64(n))
}

// begin builds the cluster, creates the topic, and lets the faults come.
func (w *world) begin() {
	for id := range w.config.brokers {
		w.brokers = append(w.brokers, newBroker(w, cluster.BrokerID(id+1)))
	}
	w.openAdmin()
	w.createTopic(topic, w.config.partitions)
	if w.config.tier.Enabled {
		w.createTopic(cluster.RemoteMetadataTopic, w.config.tier.MetadataPartitions)
	}
	for _, b := range w.brokers {
		w.After(w.Between(0, 300*time.Millisecond), b.start)
	}
	w.After(0, w.ensemble.tick)
	for p := range w.config.partitions {
		w.addClients(tpOf(p))
	}
	if w.config.members+w.config.transactors+w.config.consumers > 0 {
		w.createTopic(group.Topic, w.config.offsetsPartitions)
	}
	if w.config.members > 0 {
		for i := range w.config.members {
			m := newMember(w, i, i < w.config.static)
			w.members = append(w.members, m)
			w.After(w.Between(0, time.Second), m.start)
		}
		w.After(time.Second, newKeeper(w).act)
	}
	if w.config.transactors > 0 {
		w.beginTransactions()
	}
	for i := range w.config.consumers {
		w.consumers = append(w.consumers, nil)
		w.startConsumer(i)
	}
	for _, a := range w.Schedule {
		w.At(a.At, func() { w.perform(a) })
	}
}

const clientsEach = 3 // of a partition: two producers, a reader

func (c *config) clients() int   { return clientsEach * c.partitions }
func (c *config) producers() int { return (clientsEach - 1) * c.partitions }

// producerAt is the place of a producer among the clients.
func (w *world) producerAt(producer int) int {
	return producer/(clientsEach-1)*clientsEach + producer%(clientsEach-1)
}

// offerToAll gives each producer some records.
func (w *world) offerToAll() {
	for producer := range w.config.producers() {
		w.clients[w.producerAt(producer)].offer(4, w.Rand)
	}
}

// allProduced reports whether no producer waits for an acknowledgement.
func (w *world) allProduced() bool {
	return !slices.ContainsFunc(w.clients, func(c *client) bool {
		return w.check.live[c.tp] != nil && c.producer && !c.stuck && len(c.window) > 0
	})
}

// addClients adds two producers and a reader.
func (w *world) addClients(tp cluster.TopicPartition) {
	for _, producer := range []bool{true, true, false} {
		c := newClient(w, len(w.clients), tp, producer)
		w.clients = append(w.clients, c)
		c.begin()
	}
}

// openAdmin gives the administrator a session.
func (w *world) openAdmin() {
	w.admin = w.ensemble.newSession(&broker{w: w, id: 0})
	w.ensemble.sessions[w.admin].timeout = time.Hour
	if err := w.ensemble.as(w.admin).EnsurePaths(context.Background()); err != nil {
		panic(err)
	}
}

// createTopic writes what an administrator would.
func (w *world) createTopic(name string, partitions int) {
	w.topics++
	assignment := registry.TopicAssignment{ID: cluster.TopicID{1, 2, 3, 4, 14: byte(w.topics >> 8), 15: byte(w.topics)}, Partitions: map[int32]registry.Assignment{}}
	for p := range partitions {
		assignment.Partitions[int32(p)] = registry.Assignment{Replicas: w.replicasFor(w.topics + p)}
	}
	if err := w.changes.create(name, assignment); err != nil {
		w.Trace("create", "topic %s: %v", name, err)
	}
}

func (w *world) replicasFor(first int) (replicas []cluster.BrokerID) {
	for r := range w.config.factor {
		replicas = append(replicas, cluster.BrokerID((first+r)%w.config.brokers+1))
	}
	return replicas
}
