package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/bench/rig"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	returnBound = 100 * time.Second // longer than every wait of the servers, and the timeouts of the clients
	aftermath   = 2 * time.Second   // a server may react to a fault after its end
	proxyAway   = 500 * time.Millisecond
	// narrowMegabits is about a third of what a burst needs.
	narrowMegabits = 12
)

// play is one schedule on one cluster.
type play struct {
	*schedule
	*rig.Rig
	ours    bool
	access  access
	stalls  *rig.Stalls
	proxy   *rig.Proxy
	probe   *trial.Probe // not the rig's: on a slow machine it gets no answer, although the cluster is not stuck
	leaders *leaders
	copies  map[topicPartition]*copies
	loads   []*load // of the schedule's clients, in their order
}

// run returns an error if the rig fails. A failure of the cluster is an outcome.
func (p *play) run(ctx context.Context) (*outcome, error) {
	o := &outcome{Clients: map[string][]tally{}}
	err := p.playAll(ctx, o)
	if errors.Is(err, rig.ErrStuck) {
		return &outcome{Stuck: err.Error()}, nil
	} else if err != nil {
		return nil, err
	}
	for i := range p.loads {
		p.examine(i, o)
	}
	return o, nil
}

func (p *play) playAll(ctx context.Context, o *outcome) error {
	if p.probe != nil {
		defer p.probe.Close()
		p.awaitProbe(ctx)
	}
	before, err := p.sessions(ctx)
	if err != nil {
		return err
	}
	for number, from := 0, 0; from < len(p.steps); number++ {
		until := from + 1 + slices.IndexFunc(p.steps[from:], func(s rig.Step) bool { return s.Action == rig.Settle })
		if err := p.playEpisode(ctx, number, from, until, o); err != nil {
			return err
		}
		from = until
	}
	after, err := p.sessions(ctx)
	if err != nil {
		return err
	}
	for broker, id := range before {
		if after[broker] != id {
			o.SessionsEnded++
		}
	}
	log.Println("read back")
	audit := p.Audit(ctx)
	o.Exits, o.Damage = len(audit.Exits), audit.LostZnodes
	for _, l := range p.loads {
		if stuck := l.readBack(ctx, p.Running(p.Brokers)); stuck != nil && ctx.Err() == nil {
			return fmt.Errorf("%w: %w", rig.ErrStuck, stuck)
		}
	}
	return p.Play(ctx, rig.On(rig.Flow)) // the group gets past the records that were read back
}

// playEpisode plays some steps, of which the last one is a settle, and notes the probe's pauses that have a limit.
func (p *play) playEpisode(ctx context.Context, number, from, until int, o *outcome) error {
	var steps []rig.Step
	for _, step := range p.steps[from:until] {
		steps = append(steps, p.bind(step))
	}
	if until == len(p.steps) {
		steps = append(steps, rig.Step{Wait: aftermath}, rig.On(rig.Settle))
	}
	if p.probe == nil {
		return p.Play(ctx, steps...)
	}
	e := episode{before: p.steps[:from]}
	if node, err := p.EnsembleLeader(); err == nil {
		e.ensembleLeader = rig.ServerOf(node)
	}
	for partition := range p.brokers {
		p.probe.Gap(partition).Begin()
	}
	played := len(p.History)
	if err := p.Play(ctx, steps...); err != nil {
		return err
	}
	e.events = p.History[played:]
	p.awaitProbe(ctx)
	for partition := range p.brokers {
		if limit := p.pauseLimit(e, partition); limit > 0 {
			o.Pauses = append(o.Pauses, pause{number, partition, p.probe.Gap(partition).Longest(), limit, p.stalls.Since(e.events[0].Began).Total})
		}
	}
	return nil
}

// awaitProbe lets the probe's pauses end before the next fault. One that does not end counts in the next episode, too.
func (p *play) awaitProbe(ctx context.Context) {
	for began := time.Now(); !p.probe.Acknowledges(began) && time.Since(began) < aftermath; {
		if fleet.Sleep(ctx, sendEvery) != nil {
			return
		}
	}
}

// bind gives a step with one of this command's own actions its function.
func (p *play) bind(step rig.Step) rig.Step {
	act := map[rig.Action]func(context.Context) error{
		burst: func(context.Context) error {
			p.loads[slices.IndexFunc(p.clients, func(c *client) bool { return c.acks != 0 })].burst(step.Servers[0].ID - 1)
			return nil
		},
		narrow: func(ctx context.Context) error {
			return p.Network.Narrow(ctx, p.NodesOf(step.Servers)[0], p.Brokers, narrowMegabits)
		},
		restartProxy:        func(ctx context.Context) error { return p.proxy.Restart(ctx, proxyAway) },
		replaceApplications: p.replaceApplications,
		handOver:            p.handOver,
	}[step.Action]
	if act == nil {
		return step
	}
	bound := rig.Call(string(step.Action), act).For(step.Wait)
	bound.Servers = step.Servers
	return bound
}

func (p *play) replaceApplications(ctx context.Context) (err error) {
	for i, c := range p.clients {
		if c.semantics == transactional {
			err = errors.Join(err, p.connect(ctx, i))
		}
	}
	return err
}

// handOver gives each partition to its next replica, as an operator does: by a reassignment, and an election.
func (p *play) handOver(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.Bootstrap()...))
	if err != nil {
		return err
	}
	defer client.Close()
	var orders kadm.AlterPartitionAssignmentsReq
	var partitions kadm.TopicsSet
	for _, l := range p.loads {
		for i, ids := range p.replicaIDs() {
			orders.Assign(l.topic, int32(i), slices.Concat(ids[1:], ids[:1]))
			partitions.Add(l.topic, int32(i))
		}
	}
	admin := kadm.NewClient(client)
	answers, err := admin.AlterPartitionAssignments(ctx, orders)
	if err := errors.Join(err, answers.Error()); err != nil {
		return err
	}
	elections, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, partitions)
	for _, topic := range elections {
		for _, election := range topic {
			if !errors.Is(election.Err, kerr.ElectionNotNeeded) {
				err = errors.Join(err, election.Err)
			}
		}
	}
	return err
}

// sessions returns the session of each broker that no step ends, or 0 if it has none.
func (p *play) sessions(ctx context.Context) (map[rig.Server]jute.SessionID, error) {
	client, err := p.ensemble(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Abandon()
	sessions := map[rig.Server]jute.SessionID{}
	for _, broker := range numbered(rig.Broker, p.brokers) {
		if slices.ContainsFunc(p.steps, func(s rig.Step) bool { return slices.Contains(ends, s.Action) && slices.Contains(s.Servers, broker) }) {
			continue
		}
		result := client.Do(ctx, zkclient.GetData(fmt.Sprint("/brokers/ids/", broker.ID), false))
		if result.Err != nil && !errors.Is(result.Err, jute.NoNode) {
			return nil, fmt.Errorf("read the registration of %v: %w", broker, result.Err)
		}
		sessions[broker] = result.Stat.EphemeralOwner
	}
	return sessions, nil
}

// examine adds the partitions of a client to the outcome.
func (p *play) examine(client int, o *outcome) {
	l := p.loads[client]
	c := circumstances{history: p.History, aside: p.keptAside(l.topic)}
	for i := range p.brokers {
		tp, replicas := topicPartition{l.topic, i}, p.Running(p.NodesOf(p.assignment(i)))
		c.isolated, c.unsteady = p.isolations(p.History, p.leaders, tp), p.unsteady(p.History, p.leaders, tp)
		c.lagged = func(value string) bool { return p.copies[tp].lagged(value, len(replicas)) }
		t := l.tally(i, c)
		if p.clients[client].semantics == transactional {
			l.tallyTransactions(i, c, &t)
		}
		t.Pause, t.Moved = l.gaps[i].Longest(), p.leaders.moved(tp)
		o.Clients[l.topic] = append(o.Clients[l.topic], t)
		if t.Corrupted > 0 {
			o.Damage = append(o.Damage, fmt.Sprintf("%s-%d has %d records that were not sent to it", l.topic, i, t.Corrupted))
		}
		if p.compacted { // each replica is cleaned at its own time
			continue
		}
		if err := rig.CompareReplicas(replicas, l.topic, i, true); err != nil {
			o.Damage = append(o.Damage, err.Error())
		}
	}
}

// keptAside returns the bytes that brokers have copied before they truncated a topic's logs.
func (p *play) keptAside(topic string) (kept []byte) {
	for _, node := range p.Brokers {
		files, _ := filepath.Glob(filepath.Join(node.DataDir(), topic+"-[0-9]*", "truncated-*", "*"))
		for _, file := range files {
			content, _ := os.ReadFile(file) // what cannot be read is not kept
			kept = append(kept, content...)
		}
	}
	return kept
}
