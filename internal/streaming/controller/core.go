package controller

import (
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// CoreConfig has the values that do not change during a term, and the settings at its start.
type CoreConfig struct {
	Self     cluster.BrokerID
	Epoch    cluster.ControllerEpoch
	Listener string
	Settings Settings
	Health   health.Summary

	StandbyFloor cluster.LeaderEpoch
	// TopicID returns the id for a topic whose znode has none: the one that the brokers know, or a new
	// one.
	TopicID func(topic string) cluster.TopicID
}

// Core is one term of a controller. The shell makes it after a won election, and drops it when the
// controller resigns. It must not be used concurrently.
//
// Each part of the core makes one kind of decision, and owns the state that only this decision
// needs. A part uses only parts that are listed before it.
type Core struct {
	shared
	states        *stateWriter
	elections     *elections
	reassignments *reassignments
	inquiries     *inquiries
	requested     *requestedElections
	relief        *relief
	topicNodes    *topicNodes
	deletions     *deletions
	membership    *membership
	isrChanges    *isrChanges
	producerIDs   *producerIDs
}

// shared is what every part of the core works with.
type shared struct {
	*model  // the cluster as the controller knows it
	*engine // collects the effects of the current step
	*outbox // collects the changes that the brokers must learn
}

// NewCore returns the core of a controller that has just been elected. Its first event must be
// Elected.
func NewCore(config CoreConfig) *Core {
	settings := config.Settings
	if settings.ReplicaWait <= 0 {
		settings.ReplicaWait = defaultReplicaWait
	}
	if settings.StopDrainMax <= 0 {
		settings.StopDrainMax = DefaultStopDrainMax
	}
	if settings.MinISR == nil {
		settings.MinISR = func() int { return 1 }
	}
	if settings.Chunk <= 0 {
		settings.Chunk = defaultChunk
	}
	s := shared{model: newModel(), engine: &engine{}}
	s.self = config.Self
	s.health = config.Health
	s.standbyFloor = config.StandbyFloor
	s.minISR = settings.MinISR
	s.outbox = &outbox{model: s.model, engine: s.engine, epoch: config.Epoch, listener: config.Listener}
	c := &Core{shared: s}
	c.states = &stateWriter{shared: s, epoch: config.Epoch, records: electionRecords{model: s.model}, chunk: settings.Chunk}
	c.elections = &elections{shared: s, states: c.states, uncleanDefault: settings.UncleanLeaderElection}
	c.reassignments = &reassignments{shared: s, states: c.states, draining: map[*partition]bool{}}
	c.inquiries = &inquiries{
		shared: s, states: c.states, elections: c.elections, reassignments: c.reassignments,
		wait: settings.ReplicaWait, waitForAll: settings.WaitForAll,
	}
	c.reassignments.ask = c.inquiries.ask
	c.requested = &requestedElections{shared: s, elections: c.elections, inquiries: c.inquiries, imbalancePercent: settings.LeaderImbalancePercent}
	c.relief = &relief{shared: s, elections: c.elections}
	c.topicNodes = &topicNodes{shared: s, elections: c.elections, inquiries: c.inquiries, idOf: config.TopicID}
	c.deletions = &deletions{
		shared: s, reassignments: c.reassignments, enabled: settings.DeleteTopics,
		pending: map[string]*topic{}, inFlight: map[cluster.BrokerID]int{},
	}
	c.membership = &membership{
		shared: s, states: c.states, elections: c.elections, reassignments: c.reassignments,
		inquiries: c.inquiries, deletions: c.deletions, sessionTimeout: settings.SessionTimeout, stopDrainMax: settings.StopDrainMax,
	}
	c.isrChanges = &isrChanges{shared: s, states: c.states, elections: c.elections, reassignments: c.reassignments}
	c.producerIDs = &producerIDs{shared: s}
	return c
}

// Step processes an event. After Effects with Ops, call Complete first.
func (c *Core) Step(event Event, now time.Time) Effects {
	if c.awaited > 0 {
		panic(fmt.Sprintf("controller: %T before the results of %d operations", event, c.awaited))
	}
	if c.Postpones(event) {
		panic(fmt.Sprintf("controller: %T in a pause", event))
	}
	if c.failed != nil {
		return Effects{Resign: c.failed}
	}
	c.now = now
	c.states.records.elections = nil
	c.states.records.shrinks = nil
	c.states.records.newcomers = false
	c.states.records.drained = nil
	c.handle(event)
	return c.finish()
}

// Complete continues with the results of the Ops of the last Effects.
func (c *Core) Complete(results []registry.OpResult, now time.Time) Effects {
	c.now = now
	c.resume(results)
	return c.finish()
}

func (c *Core) finish() Effects {
	if c.failed == nil {
		c.flush()
	}
	return c.take()
}

// Elections returns the changes of leaders since the last Step, for the journal. They are in the
// order in which they were written. The first leaders of new partitions are left out.
func (c *Core) Elections() []journal.Election { return c.states.records.elections }

// ISRShrinks returns how many partitions have lost members of their ISR since the last Step, by
// cause. It leaves out the changes that leaders have asked for.
func (c *Core) ISRShrinks() map[journal.Cause]int64 { return c.states.records.shrinks }

// Initialised reports whether partitions have got their first leaders since the last Step.
func (c *Core) Initialised() bool { return c.states.records.newcomers }

// Leaders returns the leader of each partition, ordered by partition.
func (c *Core) Leaders() []journal.Leadership {
	count := 0
	for _, t := range c.topics {
		count += len(t.partitions)
	}
	out := slices.Grow([]journal.Leadership(nil), count)
	c.eachPartition(func(p *partition) {
		if p.known {
			out = append(out, journal.Leadership{Partition: p.tp, Leader: p.state.Leader})
		}
	})
	return out
}

func (c *Core) handle(event Event) {
	switch event := event.(type) {
	case elected:
		c.failover(event.deposed, event.hint)
	case resumed:
		c.endPause()
	case brokersChanged:
		c.membership.readAll()
	case brokerModified:
		c.membership.read(event.id)
	case topicsChanged:
		c.topicNodes.readAll()
	case topicModified:
		c.topicNodes.read(event.topic)
	case deletionsAsked:
		c.deletions.read()
	case logDirsFailed:
		c.membership.readLogDirEvents()
	case isrsChanged:
		c.isrChanges.readNotifications()
	case preferredAsked:
		c.requested.readPreferred(nothing)
	case reassignAsked:
		c.reassignments.onPlanChanged()
	case topicConfigured:
		c.elections.onConfigured(event.topic)
	case uncleanDefault:
		c.elections.uncleanDefault = event.enabled
		if event.enabled {
			c.elections.settleAll("unclean election enabled", nothing)
		}
	case floorRaised:
		c.standbyFloor = max(c.standbyFloor, event.floor)
		c.elections.settleAll("epochs raised above the source's", nothing)
	case rebalanceTicked:
		c.requested.rebalance()
	case brokerRefused:
		c.membership.onRefused(event.id, event.epoch)
	case brokerDied:
		c.membership.onDied(event.id, event.epoch)
	case brokerAnswered:
		c.membership.onAnswered(event.id, event.epoch)
	case healthChanged:
		c.membership.onHealth(*event.Summary)
		c.relief.watch()
	case inquiryTicked:
		inOrder(c.relief.review, c.membership.endReprieves, func(func()) { c.membership.onTick(c.inquiries.onTick) })
	case logEndsAnswered:
		c.inquiries.onLogEnds(event)
	case epochBeginsAnswered:
		c.inquiries.onEpochBegins(event)
	case leaderAndISRAnswered:
		c.membership.onLeaderAndISR(event)
	case stopReplicaAnswered:
		c.deletions.onAnswer(event)
	case *Drain:
		c.states.records.drained = event.leaders
		event.then()
	case alterPartition:
		c.isrChanges.onRequest(event.request)
	case controlledShutdown:
		c.membership.onControlledShutdown(event.request)
	case allocateProducerIDs:
		c.producerIDs.onRequest(event.request)
	case electLeaders:
		c.requested.onRequest(event.request)
	case alterReassignments:
		c.reassignments.onAlter(event.request)
	case listReassignments:
		c.reassignments.onList(event.request)
	default:
		panic(fmt.Sprintf("controller: unknown event %T", event))
	}
}

func nothing() {}
