package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	warmUp     = 4 * time.Second // in which the brokers get to know each other
	znodeEvery = 200 * time.Millisecond
)

// options returns the configuration, which is the same for both programs.
func (s *schedule) options(dir string) fleet.Options {
	options := fleet.Options{
		Dir: dir, Members: s.members, Brokers: s.brokers,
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
	return options
}

// setUp starts the servers and the clients, which run until the context ends.
func (p *play) setUp(ctx context.Context, python string) (err error) {
	if p.views, err = watch(ctx, p.Brokers); err != nil {
		return err
	}
	if err := p.boot(ctx, numbered(member, p.members)...); err != nil {
		return err
	}
	if err := p.grant(ctx); err != nil {
		return err
	}
	brokers := numbered(broker, p.brokers)
	for _, some := range [][]server{brokers[:1], brokers[1:]} { // the first one becomes the controller
		if err := p.boot(ctx, some...); err != nil {
			return err
		}
	}
	if err := p.createTopics(ctx); err != nil {
		return err
	}
	if p.znodes, err = trial.StartWriters(ctx, p.Members, znodeEvery); err != nil {
		return err
	}
	for _, c := range p.clients {
		l := &load{topic: c.name, gaps: make([]trial.Gap, p.brokers)}
		send, err := c.open(target{python, p.Bootstrap(), l.topic, l.answered})
		if err != nil {
			return fmt.Errorf("start %s: %w", c.name, err)
		}
		p.loads = append(p.loads, l)
		go l.produce(ctx, send, &p.losingPower)
	}
	if err := errors.Join(fleet.Sleep(ctx, warmUp), p.settle(ctx), p.apply(ctx, flush, p.servers()...)); err != nil {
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
			err = errors.Join(err, l.behind(time.Now().Add(-lookEvery)))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the machine is overloaded: %w", err)
	}
	for _, l := range p.loads {
		for partition := range l.gaps {
			l.gaps[partition].Begin()
			if _, moved := p.views.moved.Load(topicPartition{l.topic, partition}); moved {
				return errors.New("a leader has moved before the mishap; is the machine overloaded?")
			}
		}
	}
	return nil
}

func (p *play) boot(ctx context.Context, servers ...server) error {
	if err := p.apply(ctx, start, servers...); err != nil {
		return err
	}
	return p.settle(ctx)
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

func (p *play) createTopics(ctx context.Context) (err error) {
	replicas := make([][]int32, p.brokers)
	for i := range replicas {
		for _, replica := range p.assignment(i) {
			replicas[i] = append(replicas[i], int32(replica.id))
		}
	}
	for _, c := range p.clients {
		err = errors.Join(err, trial.CreateTopic(ctx, p.views.brokers[p.Brokers[0]], c.name, replicas, nil))
	}
	return err
}
