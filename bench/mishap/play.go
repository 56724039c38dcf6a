package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	returnBound = 100 * time.Second // longer than every wait of the servers, and the timeouts of the clients
	aftermath   = 2 * time.Second   // a server may react to a fault after its end
)

// play is one schedule on one cluster.
type play struct {
	*schedule
	*machines
	views  *views
	loads  []*load
	znodes *trial.Writers
}

// run returns an error if the rig fails. A failure of the cluster is an outcome.
func (p *play) run(ctx context.Context) (*outcome, error) {
	for _, each := range p.steps {
		log.Println(each)
		if each.action == settle {
			if stuck := p.settle(ctx); stuck != nil {
				return &outcome{Stuck: stuck.Error()}, ctx.Err()
			}
		} else if err := errors.Join(p.apply(ctx, each.action, each.servers...), fleet.Sleep(ctx, each.wait)); err != nil {
			return nil, fmt.Errorf("%v: %w", each, err)
		}
	}
	if stuck := errors.Join(fleet.Sleep(ctx, aftermath), p.settle(ctx)); stuck != nil {
		return &outcome{Stuck: stuck.Error()}, ctx.Err()
	}
	log.Println("read back")
	o, stuck := p.examine(ctx)
	if stuck != nil {
		return &outcome{Stuck: stuck.Error()}, ctx.Err()
	}
	return o, nil
}

func (p *play) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, returnBound)
	defer cancel()
	began := time.Now()
	for _, node := range p.running(p.Members) {
		if err := fleet.AwaitServing(ctx, "coordinator", node.Addr); err != nil {
			return err
		}
	}
	return fleet.Poll(ctx, lookEvery, func() error {
		err := p.views.unsettled(ctx, p.running(p.Brokers))
		for _, l := range p.loads {
			err = cmp.Or(err, l.behind(began))
		}
		if err == nil && p.znodes != nil && !p.znodes.Gap.Since(began) {
			return errors.New("no znode is written")
		}
		return err
	})
}

// examine reads everything back.
func (p *play) examine(ctx context.Context) (o *outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, returnBound)
	defer cancel()
	o = &outcome{Exits: int(p.exits.Load()), Clients: map[string][]tally{}}
	if _, o.Damage, err = p.znodes.Finish(ctx, p.running(p.Members)); err != nil {
		return nil, err
	}
	for _, l := range p.loads {
		records := l.fates()
		stored, err := l.readBack(ctx, p.running(p.Brokers), len(records))
		if err != nil {
			return nil, err
		}
		tallies := account(records, stored, p.keptAside(l.topic))
		for i := range tallies {
			tallies[i].Pause = l.gaps[i].Longest()
			_, tallies[i].Moved = p.views.moved.Load(topicPartition{l.topic, i})
			log, _ := os.ReadFile(p.Brokers[i].LogFile()) // what cannot be read excuses nothing
			tallies[i].SteppedAside = p.replicas > 1 && bytes.Contains(log, []byte("standing in the cluster changed"))
			if err := p.compareReplicas(l.topic, i); err != nil {
				o.Damage = append(o.Damage, err.Error())
			}
		}
		o.Clients[l.topic] = tallies
	}
	return o, nil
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

// compareReplicas returns nil if the running replicas, which still grow, differ only in length.
func (p *play) compareReplicas(topic string, partition int) error {
	var longest []byte
	for _, node := range p.running(p.nodes(p.assignment(partition))) {
		content, err := node.Records(topic, partition)
		switch {
		case err != nil:
			return err
		case bytes.HasPrefix(content, longest):
			longest = content
		case !bytes.HasPrefix(longest, content):
			return fmt.Errorf("the replica of %s-%d at %s differs from another one", topic, partition, node.Name)
		}
	}
	return nil
}
