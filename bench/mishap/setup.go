package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/bench/rig"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	warmUp     = 4 * time.Second  // in which the brokers get to know each other
	killAfter  = 30 * time.Second // as in Kubernetes
	znodeEvery = 200 * time.Millisecond
)

// options returns the configuration, which is the same for both programs.
func (s *schedule) options(dir string, program fleet.Program) rig.Options {
	program.Await = func(context.Context, string, string) error { return nil } // it may need a later step to get ready
	choose := func(int) *fleet.Program { return &program }
	options := fleet.Options{
		Dir: dir, Members: s.members, Brokers: s.brokers, MemberProgram: choose, BrokerProgram: choose,
		MemberProperties: map[string]string{"tickTime": "2000", "minSessionTimeout": "4000", "maxSessionTimeout": "40000"}, // zoo_sample.cfg
		BrokerProperties: map[string]string{
			"min.insync.replicas":            fmt.Sprint(s.minInsync),
			"log.cleaner.dedupe.buffer.size": "2097152", // Apache's broker allocates it at each start
		},
	}
	if s.flushed {
		options.BrokerProperties["log.flush.interval.messages"] = "1"
	}
	if s.rights != noAuthorizer {
		options.SecondListener = "SASL_PLAINTEXT"
		maps.Copy(options.BrokerProperties, map[string]string{
			"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS",
			"inter.broker.listener.name": "SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
			"listener.name.sasl_plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required " +
				`username="kafka" password="secret" user_kafka="secret";`,
		})
	}
	if s.rights == superUser {
		options.BrokerProperties["super.users"] += ";User:kafka"
	}
	return rig.Options{Options: options, Machines: true, Bound: returnBound, KillAfter: killAfter, Log: log.Println}
}

// setUp starts the servers and the clients, which run until the context ends.
func (p *play) setUp(ctx context.Context, python string) (err error) {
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
	if err := p.createTopics(ctx); err != nil {
		return err
	}
	if p.Writers, err = trial.StartWriters(ctx, p.Members, znodeEvery); err != nil {
		return err
	}
	for _, c := range p.clients {
		l := newLoad(c.name, p.brokers)
		send, err := c.open(target{python, p.Bootstrap(), l.topic, l.answered})
		if err != nil {
			return fmt.Errorf("start %s: %w", c.name, err)
		}
		p.loads, p.Clients = append(p.loads, l), append(p.Clients, l)
		go l.produce(ctx, send, &p.LosingPower)
	}
	p.leaders = watchLeaders(ctx, p.Brokers)
	if err := p.Play(ctx, rig.Step{Wait: warmUp}, rig.On(rig.Settle), rig.On(rig.Flush, p.Nodes()...)); err != nil {
		return err
	}
	return p.awaitCalm(ctx)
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

// grant stores the access control list that the brokers need from their start.
func (p *play) grant(ctx context.Context) error {
	if p.rights != clusterAction {
		return nil
	}
	client, err := zkclient.Connect(ctx, zkclient.Config{Servers: p.ZooKeeperConnect(), SessionTimeout: 10 * time.Second})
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

func (p *play) createTopics(ctx context.Context) error {
	admin, err := kgo.NewClient(kgo.SeedBrokers(p.Brokers[0].Addr))
	if err != nil {
		return err
	}
	defer admin.Close()
	replicas := make([][]int32, p.brokers)
	for i := range replicas {
		for _, replica := range p.assignment(i) {
			replicas[i] = append(replicas[i], int32(replica.ID))
		}
	}
	for _, c := range p.clients {
		err = errors.Join(err, trial.CreateTopic(ctx, admin.SeedBrokers()[0], c.name, replicas, nil))
	}
	return err
}
