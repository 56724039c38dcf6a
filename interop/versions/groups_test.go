package versions

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// member is a consumer in a mixed group.
type member struct {
	family   *family
	version  string
	settings string
}

// quick lets Java's consumer notice a rebalance soon.
const quick = "heartbeat.interval.ms=200"

func TestGroupOfJavaVersions(t *testing.T) {
	longtest.Require(t)
	shareTopic(t, []member{{java, "0.10.2.2", quick}, {java, "4.2.0", quick}, {java, "2.3.1", quick}, {java, "3.4.1", quick}})
}

func TestMixedGroups(t *testing.T) {
	longtest.Require(t)
	const cooperative = quick + " partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor"
	const modern = "group.protocol=consumer"
	for name, members := range map[string][]member{
		"cooperative":    {{java, "2.8.2", cooperative}, {java, "4.2.0", cooperative}, {java, "3.3.2", cooperative}},
		"both protocols": {{java, "3.6.2", quick}, {java, "4.2.0", modern}, {java, "3.9.2", modern}, {java, "2.8.2", quick}},
		"languages":      {{confluentKafka, "1.9.2", ""}, {java, "3.6.2", quick}, {kafkaPython, "2.0.2", ""}, {sarama, "1.38.1", ""}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shareTopic(t, members)
		})
	}
}

// shareTopic lets members join a group one by one, and leave it in the same order, as in a rolling upgrade. After each
// change, every member gets records, and every record goes to one member.
func shareTopic(t *testing.T, members []member) {
	for _, m := range members {
		m.family.install(t, m.version)
	}
	g := &mixedGroup{cluster: startCluster(t, int32(len(members))), partitions: len(members)}
	for _, m := range members {
		d := m.family.start(t, m.version, g.Field("kafka"))
		d.do("join", m.settings)
		g.members = append(g.members, d)
		g.share()
	}
	for len(g.members) > 1 {
		g.members[0].do("leave")
		g.members = g.members[1:]
		g.share()
	}
}

type mixedGroup struct {
	*cluster
	partitions int
	members    []*driver
	round      int
}

// share waits for the end of the rebalance, and sends a record through each partition.
func (g *mixedGroup) share() {
	sameValues(g.t, slices.Concat(g.pollUntil("the rebalance", func(int) error { return g.balanced() })...), nil)
	g.round++
	sent := values(fmt.Sprint("round", g.round, "-"), g.partitions)
	for i, value := range sent {
		harness.Produce(g.t, g.client, &kgo.Record{Topic: input, Partition: int32(i), Value: []byte(value)})
	}
	shares := g.pollUntil("the records", func(count int) error {
		if count < len(sent) {
			return fmt.Errorf("%d of %d have arrived", count, len(sent))
		}
		return nil
	})
	sameValues(g.t, slices.Concat(shares...), sent)
	for i, d := range g.members {
		if len(shares[i]) == 0 {
			g.t.Fatalf("%s got nothing in round %d: %v", d.name, g.round, shares)
		}
		d.do("commit")
	}
}

// pollUntil returns the values of each member. They poll independently, because old clients block during a rebalance.
func (g *mixedGroup) pollUntil(what string, check func(count int) error) [][]string {
	shares, failures := make([][]string, len(g.members)), make([]error, len(g.members))
	var count atomic.Int64
	var done atomic.Bool
	var polling sync.WaitGroup
	for i, d := range g.members {
		polling.Go(func() {
			for !done.Load() && failures[i] == nil {
				var got []string
				got, failures[i] = d.try("poll")
				shares[i] = append(shares[i], got...)
				count.Add(int64(len(got)))
			}
			done.Store(true)
		})
	}
	harness.Until(g.t, what, func() error {
		if done.Load() { // a member has failed
			return nil
		}
		return check(int(count.Load()))
	})
	done.Store(true)
	polling.Wait()
	must.NoError(g.t, errors.Join(failures...))
	return shares
}

// balanced returns an error unless the group is stable, and each member has partitions.
func (g *mixedGroup) balanced() error {
	state, owners, err := g.describe()
	if err == nil && (state != "Stable" || owners != len(g.members)) {
		return fmt.Errorf("the group is %s, and %d of %d members have partitions", state, owners, len(g.members))
	}
	return err
}

// describe asks in the protocol that the group has now.
func (g *mixedGroup) describe() (state string, owners int, err error) {
	if modern, err := g.admin.DescribeConsumerGroups(g.t.Context(), group); err == nil && modern[group].Err == nil {
		for _, m := range modern[group].Members {
			owners += min(len(m.Assignment[input]), 1)
		}
		return modern[group].State, owners, nil
	}
	classic, err := g.admin.DescribeGroups(g.t.Context(), group)
	for _, m := range classic[group].Members {
		if assigned, ok := m.Assigned.AsConsumer(); ok && len(assigned.Topics) > 0 {
			owners++
		}
	}
	return classic[group].State, owners, err
}
