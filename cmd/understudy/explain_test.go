package main

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
)

// explained is a cluster of processes for tests of explain.
type explained struct {
	t *testing.T
	*fleet.Fleet
	client *kgo.Client
	admin  *kadm.Client
}

func newExplained(t *testing.T) *explained {
	longtest.Require(t)
	binary, _, remove, err := fleet.Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(remove)
	// Leaders only move when the test moves them.
	servers := harness.StartFleet(t, fleet.Options{Binary: binary, BrokerProperties: map[string]string{"auto.leader.rebalance.enable": "false"}})
	client := harness.Client(t, kgo.SeedBrokers(servers.Bootstrap()...), kgo.MetadataMinAge(10*time.Millisecond))
	return &explained{t, servers, client, kadm.NewClient(client)}
}

// create makes a topic with one partition.
func (e *explained) create(topic string, settings map[string]*string, replicas ...int32) {
	e.t.Helper()
	harness.CreateTopics(e.t, e.admin, 1, int16(len(replicas)), settings, topic)
	e.move(topic, replicas...)
}

// move reassigns the partition of a topic, and makes the first of its replicas the leader.
func (e *explained) move(topic string, replicas ...int32) {
	e.t.Helper()
	request := kadm.AlterPartitionAssignmentsReq{}
	request.Assign(topic, 0, replicas)
	if answer, err := e.admin.AlterPartitionAssignments(e.t.Context(), request); err != nil || answer.Error() != nil {
		e.t.Fatal(err, answer.Error())
	}
	e.inSync(topic, replicas)
	e.prefer(topic, replicas[0])
}

// metadata asks a broker; kadm would answer from the client's cache.
func (e *explained) metadata(topic string) *kmsg.MetadataResponse {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	response, err := request.RequestWith(harness.Limited(e.t), e.client)
	if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return &kmsg.MetadataResponse{ControllerID: -1, Topics: []kmsg.MetadataResponseTopic{{Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: -1}}}}}
	}
	return response
}

func (e *explained) partition(topic string) kmsg.MetadataResponseTopicPartition {
	return e.metadata(topic).Topics[0].Partitions[0]
}

func (e *explained) inSync(topic string, replicas []int32) {
	e.t.Helper()
	until(e.t, fmt.Sprintf("%s is not in sync on %v", topic, replicas), func() (string, bool) {
		p := e.partition(topic)
		slices.Sort(p.ISR)
		return fmt.Sprintf("%+v", p), slices.Equal(p.Replicas, replicas) && slices.Equal(p.ISR, slices.Sorted(slices.Values(replicas)))
	})
}

func (e *explained) prefer(topic string, leader int32) {
	e.t.Helper()
	until(e.t, fmt.Sprintf("broker %d does not lead %s", leader, topic), func() (string, bool) {
		set := kadm.TopicsSet{}
		set.Add(topic, 0)
		_, err := e.admin.ElectLeaders(harness.Limited(e.t), kadm.ElectPreferredReplica, set)
		return fmt.Sprint(err), e.partition(topic).Leader == leader
	})
}

// controllerAfter waits for a controller other than the one before.
func (e *explained) controllerAfter(before int32) (controller int32) {
	e.t.Helper()
	until(e.t, "there is no other controller", func() (string, bool) {
		controller = e.metadata("plays").ControllerID
		return fmt.Sprint(controller), controller >= 0 && controller != before
	})
	return controller
}

func (e *explained) broker(id int32) *fleet.Node {
	node, _ := e.Broker(id)
	return node
}

// says waits until explain's output contains all texts.
func (e *explained) says(subject string, texts ...string) {
	e.t.Helper()
	until(e.t, fmt.Sprintf("explain %s does not say %q", subject, texts), func() (string, bool) {
		var out bytes.Buffer
		if err := explain(harness.Limited(e.t), &out, explainOptions{server: e.ZooKeeperConnect(), last: subject == ""}, subject); err != nil {
			return err.Error(), false
		}
		said := out.String()
		for _, text := range texts {
			if !strings.Contains(said, text) {
				return said, false
			}
		}
		return said, true
	})
}

// TestExplainTellsWhatHappened causes the events that operators meet, with real processes, and
// checks how explain describes them.
func TestExplainTellsWhatHappened(t *testing.T) {
	e := newExplained(t)
	e.create("plays", nil, 1, 2, 3)
	controller := e.controllerAfter(-1)
	leader, other := controller%3+1, (controller+1)%3+1
	e.move("plays", leader, other, controller)

	t.Log("a leader dies")
	e.broker(leader).Kill()
	took := fmt.Sprintf("broker %d died; broker %d took over after ", leader, other)
	e.says("plays-0", took, fmt.Sprintf("replicas: %d (not running), %d (in sync), %d (in sync)", leader, other, controller), fmt.Sprintf("led by broker %d", other))
	e.says("", fmt.Sprintf("Broker %d died at ", leader), "plays-0", "acks=all; with acks=1, the last ones may be lost. Start broker "+fmt.Sprint(leader), "Producers had no leader for ")
	harness.Start(t, e.broker(leader))
	e.inSync("plays", []int32{leader, other, controller})
	e.says("", "Nothing to do: all replicas are in sync.")

	t.Log("the preferred leader returns")
	e.prefer("plays", leader)
	e.says("plays-0", fmt.Sprintf("broker %d gave leadership back to the preferred replica; broker %d took over", other, leader))

	t.Log("the controller dies, and leads nothing here")
	e.broker(controller).Kill()
	successor := e.controllerAfter(controller)
	e.says("plays-0", took, fmt.Sprintf("led by broker %d", leader)) // the record that the dead controller has written
	harness.Start(t, e.broker(controller))
	e.inSync("plays", []int32{leader, other, controller})

	t.Log("the controller dies, and leads")
	controller = successor
	follower := controller%3 + 1
	e.move("plays", controller, follower)
	e.broker(controller).Kill()
	e.says("plays-0", fmt.Sprintf("broker %d died; broker %d took over after ", controller, follower))
	harness.Start(t, e.broker(controller))
	e.inSync("plays", []int32{controller, follower})

	t.Log("a leader is shut down")
	harness.Stop(t, e.broker(follower))
	e.says("plays-0", fmt.Sprintf("broker %d was shut down; broker %d took over after ", follower, controller))
	harness.Start(t, e.broker(follower))
	e.inSync("plays", []int32{controller, follower})

	t.Log("a partition moves")
	third := follower%3 + 1
	e.move("plays", third, follower)
	e.says("plays-0", fmt.Sprintf("the partition moves away from broker %d; broker %d took over", controller, third))

	t.Log("the only replica dies, and returns")
	e.create("monologue", nil, third)
	e.broker(third).Kill()
	e.says("monologue-0", "no replica could take over", "is led by no broker")
	e.says("", fmt.Sprintf("Start broker %d", third), "monologue-0 has no leader")
	harness.Start(t, e.broker(third))
	e.says("monologue-0", fmt.Sprintf("there was no leader; broker %d took over after ", third))

	t.Log("an unclean election")
	yes := "true"
	e.create("gamble", map[string]*string{"unclean.leader.election.enable": &yes}, third, follower)
	e.broker(follower).Kill()
	until(e.t, "the follower stays in sync", func() (string, bool) {
		p := e.partition("gamble")
		return fmt.Sprintf("%+v", p), slices.Equal(p.ISR, []int32{third})
	})
	e.broker(third).Kill()
	harness.Start(t, e.broker(follower))
	e.says("gamble-0", "ACKNOWLEDGED RECORDS MAY BE LOST")
	e.says("", "ACKNOWLEDGED RECORDS MAY BE LOST")

	t.Log("a broker's address does as well")
	harness.Start(t, e.broker(third))
	e.says("plays-0", fmt.Sprintf("there was no leader; broker %d took over", third))
	history := func(server string) string {
		var out bytes.Buffer
		if err := explain(t.Context(), &out, explainOptions{server: server}, "plays-0"); err != nil {
			t.Fatal(err)
		}
		said := out.String()
		return said[strings.Index(said, "\n\n"):strings.LastIndex(said, " led for ")] // the rest differs between two calls
	}
	if through, direct := history(e.broker(follower).Addr), history(e.ZooKeeperConnect()); through != direct {
		t.Errorf("through a broker:%s\nthrough the coordinators:%s", through, direct)
	}
}
