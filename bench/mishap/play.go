package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"time"

	"understudy/bench/rig"
)

const (
	returnBound = 100 * time.Second // longer than every wait of the servers, and the timeouts of the clients
	aftermath   = 2 * time.Second   // a server may react to a fault after its end
)

// play is one schedule on one cluster.
type play struct {
	*schedule
	*rig.Rig
	leaders *leaders
	loads   []*load
}

// run returns an error if the rig fails. A failure of the cluster is an outcome.
func (p *play) run(ctx context.Context) (*outcome, error) {
	err := p.Play(ctx, append(slices.Clone(p.steps), rig.Step{Wait: aftermath}, rig.On(rig.Settle))...)
	if errors.Is(err, rig.ErrStuck) {
		return &outcome{Stuck: err.Error()}, nil
	} else if err != nil {
		return nil, err
	}
	log.Println("read back")
	audit := p.Audit(ctx)
	o := &outcome{Exits: len(audit.Exits), Damage: audit.LostZnodes, Clients: map[string][]tally{}}
	for _, l := range p.loads {
		if stuck := l.readBack(ctx, p.Running(p.Brokers)); stuck != nil {
			return &outcome{Stuck: stuck.Error()}, ctx.Err()
		}
		p.examine(l, o)
	}
	return o, nil
}

// examine adds the partitions of a client to the outcome.
func (p *play) examine(l *load, o *outcome) {
	aside := p.keptAside(l.topic)
	for i := range p.brokers {
		tp := topicPartition{l.topic, i}
		t := l.tally(i, aside, append(p.isolations(p.History, p.leaders, tp), p.leaders.changes(tp)...))
		t.Pause, t.Moved = l.gaps[i].Longest(), p.leaders.moved(tp)
		said, _ := os.ReadFile(p.Brokers[i].LogFile()) // what cannot be read excuses nothing
		t.SteppedAside = p.replicas > 1 && bytes.Contains(said, []byte("standing in the cluster changed"))
		o.Clients[l.topic] = append(o.Clients[l.topic], t)
		if t.Corrupted > 0 {
			o.Damage = append(o.Damage, fmt.Sprintf("%s-%d has %d records that were not sent to it", l.topic, i, t.Corrupted))
		}
		if err := rig.CompareReplicas(p.Running(p.NodesOf(p.assignment(i))), l.topic, i, true); err != nil {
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
