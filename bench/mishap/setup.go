package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/bench/rig"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	warmUp       = 4 * time.Second // in which the brokers get to know each other
	znodeEvery   = 200 * time.Millisecond
	probeTopic   = "probe"
	probeTimeout = 100 * time.Millisecond
)

// setUp starts the servers and the clients, which run until the context ends.
func (p *play) setUp(ctx context.Context, dir string) (err error) {
	if err := p.wire(ctx, dir); err != nil {
		return err
	}
	if err := p.boot(ctx, numbered(rig.Member, p.members)...); err != nil {
		return err
	}
	if err := p.grant(ctx); err != nil {
		return err
	}
	brokers := numbered(rig.Broker, p.brokers)
	for _, some := range [][]rig.Server{brokers[:1], brokers[1:]} { // the first one becomes the controller
		if err := p.boot(ctx, some...); err != nil {
			return err
		}
	}
	if err := p.administer(ctx); err != nil {
		return err
	}
	if p.Writers, err = trial.StartWriters(ctx, p.Members, znodeEvery); err != nil {
		return err
	}
	if p.probed() {
		pace := trial.Pace{Pause: sendEvery, Timeout: probeTimeout}
		if p.probe, err = trial.StartPacedProbe(ctx, p.Bootstrap(), probeTopic, int32(p.brokers), pace); err != nil {
			return err
		}
	}
	if err := p.startClients(ctx); err != nil {
		return err
	}
	p.leaders = watchLeaders(ctx, p.Brokers)
	if err := p.Play(ctx, rig.Step{Wait: warmUp}, rig.On(rig.Settle), rig.On(rig.Flush, p.Nodes()...)); err != nil {
		return err
	}
	return p.awaitCalm(ctx)
}

// probed reports whether the page's times are measured. They are not promised for Apache's servers.
func (p *play) probed() bool { return p.ours && p.hasPromisedTimes() }

// wire prepares the ways to the servers.
func (p *play) wire(ctx context.Context, dir string) (err error) {
	if slices.ContainsFunc(p.steps, func(s rig.Step) bool { return s.Action == restartProxy }) {
		if p.proxy, err = p.Network.StartProxy(ctx, p.Members[0]); err != nil {
			return err
		}
		err = p.Brokers.Each(func(node *fleet.Node) error { return node.Set("zookeeper.connect", p.proxy.Addr) })
	}
	if p.access.bootstrap = p.Bootstrap(); err != nil || !p.secured {
		return err
	}
	return p.access.secure(dir, p.Brokers)
}

func (p *play) startClients(ctx context.Context) error {
	var topics []string
	p.copies = map[topicPartition]*copies{}
	for i, c := range p.clients {
		l := newLoad(c.name, p.brokers)
		l.compacted = p.compacted
		p.loads, p.Clients, topics = append(p.loads, l), append(p.Clients, l), append(topics, l.topic)
		if err := p.connect(ctx, i); err != nil {
			return fmt.Errorf("start %s: %w", c.name, err)
		}
		go l.produce(ctx, &p.LosingPower)
		for partition := range p.brokers {
			if tp := (topicPartition{l.topic, partition}); p.ours && c.acks == 1 && p.replicas > 2 && p.count(glitches...) > 0 {
				p.copies[tp] = watchCopies(ctx, tp, p.NodesOf(p.assignment(partition)))
			}
		}
	}
	if p.group == nil {
		return nil
	}
	for _, l := range p.loads {
		l.readings = newReadings(l)
		p.Clients = append(p.Clients, l.readings)
	}
	return p.group.open(ctx, p.access, topics, func(d delivery) { p.loads[slices.Index(topics, d.topic)].readings.note(d) })
}

// connect starts the producer of a client. Each one has a new transactional id, so it ends no transaction of the
// one before. Readers wait for the timeout of that, which is short where the schedule makes it necessary.
func (p *play) connect(ctx context.Context, client int) error {
	l := p.loads[client]
	t := target{p.access, l.topic, p.brokers, l.answered, fmt.Sprint(l.topic, "-", len(p.History)), time.Minute}
	if slices.ContainsFunc(p.steps, func(s rig.Step) bool { return s.Action == replaceApplications }) {
		t.transactionTimeout = 10 * time.Second
	}
	return l.connect(ctx, p.clients[client], t)
}

// awaitCalm begins the measurement when the cluster keeps up with its clients. An overloaded cluster of
// Apache's servers would excuse anything.
func (p *play) awaitCalm(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, returnBound)
	defer cancel()
	for _, l := range p.loads {
		l.warm.Store(true)
	}
	if err := fleet.Sleep(ctx, time.Second); err != nil {
		return err
	}
	err := fleet.Poll(ctx, lookEvery, func() (err error) {
		for _, l := range p.loads {
			err = errors.Join(err, l.Behind(time.Now().Add(-lookEvery)))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the machine is overloaded: %w", err)
	}
	for _, l := range p.loads {
		for partition := range l.gaps {
			l.gaps[partition].Begin()
			if l.readings != nil {
				l.readings.partitions[partition].begin()
			}
			if p.leaders.moved(topicPartition{l.topic, partition}) {
				return errors.New("a leader has moved before the mishap; is the machine overloaded?")
			}
		}
	}
	return nil
}

func (p *play) boot(ctx context.Context, servers ...rig.Server) error {
	return p.Play(ctx, do(rig.Start, 0, servers...), rig.On(rig.Settle))
}

func (p *play) ensemble(ctx context.Context) (*zkclient.Client, error) {
	return zkclient.Connect(ctx, zkclient.Config{Servers: p.ZooKeeperConnect(), SessionTimeout: 10 * time.Second})
}

// grant stores the access control list that the brokers need from their start.
func (p *play) grant(ctx context.Context) error {
	if p.rights != clusterAction {
		return nil
	}
	client, err := p.ensemble(ctx)
	if err != nil {
		return err
	}
	defer client.Abandon()
	const list = `{"version":1,"acls":[{"host":"*","operation":"ClusterAction","permissionType":"Allow","principal":"User:kafka"}]}`
	for _, result := range client.DoAll(ctx, []zkclient.Op{
		zkclient.Create("/kafka-acl", nil, zkclient.Persistent),
		zkclient.Create("/kafka-acl/Cluster", nil, zkclient.Persistent),
		zkclient.Create("/kafka-acl/Cluster/kafka-cluster", []byte(list), zkclient.Persistent),
	}) {
		err = errors.Join(err, result.Err)
	}
	return err
}

// administer creates the topics and the throttles.
func (p *play) administer(ctx context.Context) error {
	admin, err := kgo.NewClient(kgo.SeedBrokers(p.Brokers[0].Addr))
	if err != nil {
		return err
	}
	defer admin.Close()
	for _, c := range p.clients {
		err = errors.Join(err, trial.CreateTopic(ctx, admin.SeedBrokers()[0], c.name, p.replicaIDs(), p.topicSettings()))
	}
	if p.probed() {
		err = errors.Join(err, trial.CreateTopic(ctx, admin.SeedBrokers()[0], probeTopic, p.replicaIDs(), nil))
	}
	if p.throttled {
		err = errors.Join(err, p.throttle(ctx, kadm.NewClient(admin)))
	}
	return err
}

// throttle limits each client, and the replicas that catch up.
func (p *play) throttle(ctx context.Context, admin *kadm.Client) error {
	quotas, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: throttleRate}, {Key: "consumer_byte_rate", Value: throttleRate}},
	}})
	for _, quota := range quotas {
		err = errors.Join(err, quota.Err)
	}
	rate := kadm.StringPtr(fmt.Sprint(throttleRate))
	rates := []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: rate}, {Name: "follower.replication.throttled.rate", Value: rate}}
	for _, node := range p.Brokers {
		answers, failure := admin.AlterBrokerConfigs(ctx, rates, int32(node.ID))
		err = errors.Join(err, failure)
		for _, answer := range answers {
			err = errors.Join(err, answer.Err)
		}
	}
	return err
}
