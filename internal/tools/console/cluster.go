package console

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	kafka "understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// clusterView is the state of all partitions, with what the pages derive from it.
type clusterView struct {
	*admin.ClusterState
	health      *health           // that is part of it; nil: none
	partial     bool              // it is from the ensemble
	silent      bool              // because the brokers did not answer
	unreachable map[int32]error   // running brokers that do not answer
	overview    *journal.Overview // that a partial one is from
	partitions  int
	trouble     trouble
	troubles    map[string]trouble // of the topics that have some
	unclean     bool               // one of them may elect replicas that lack records
	urgent      []*admin.Topic     // all topics: those in trouble first, internal ones last
	findings    doctor.Findings
	brokers     []brokerRow
	downSince   map[int32]time.Time
	at          time.Time
}

// trouble counts partitions that are not well.
type trouble struct{ Leaderless, Behind int }

// agreesWith reports whether the other parts of a snapshot are still those from which the view was made.
func (c *clusterView) agreesWith(s *snapshot) bool {
	if c.partial {
		return c.silent == (s.errs[brokersPart] != nil) && c.overview == s.overview
	}
	return s.errs[brokersPart] == nil && c.health == s.health && len(c.unreachable) == len(s.silentBrokers())
}

func (v *viewer) readCluster(ctx context.Context) (*clusterView, error) {
	c := &clusterView{}
	client, err := v.clientOf(ctx, &v.bulk)
	if err == nil {
		c.ClusterState, err = admin.ReadMetadata(ctx, client)
	}
	if v.user == "" && (err != nil || v.seesNothing(ctx, c.ClusterState)) {
		if s := v.get(ctx, overviewPart); s.errs[overviewPart] == nil {
			c, err = &clusterView{ClusterState: stateOf(s.overview), overview: s.overview, partial: true, silent: err != nil}, nil
		} else if errors.Is(err, errPrivate) {
			err = s.errs[overviewPart]
		}
	}
	if err != nil {
		return nil, err
	}
	s := v.get(ctx)
	if !c.partial {
		if c.health = s.health; c.health != nil {
			c.ClusterState = c.health.Renewed(c.ClusterState)
		}
		c.unreachable = s.silentBrokers()
		c.NoteSilent(c.unreachable)
	}
	c.Profile = v.ensemble.profile
	c.derive()
	if s.cluster != nil && c.trouble.Leaderless < s.cluster.trouble.Leaderless {
		v.expire(historyPart) // the headline must know whether these elections have lost records
	}
	c.findDownSince(ctx, v, s.cluster)
	c.keepAddresses(s.cluster)
	return c, nil
}

// seesNothing reports whether ACLs hide all topics from the user.
func (v *viewer) seesNothing(ctx context.Context, state *admin.ClusterState) bool {
	if len(state.Topics) > 0 {
		return false
	}
	s := v.get(ctx, rightsPart)
	return s.errs[rightsPart] == nil && !s.mayAlter
}

// derive fills in what follows from the state of the cluster.
func (c *clusterView) derive() {
	c.at, c.partitions, c.troubles = time.Now(), c.PartitionCount(), map[string]trouble{}
	var ranks [2][3][]*admin.Topic
	for i := range c.Topics {
		topic := &c.Topics[i]
		found := troubleOf(c.ClusterState, topic)
		if found != (trouble{}) {
			c.troubles[topic.Name] = found
			c.trouble = trouble{c.trouble.Leaderless + found.Leaderless, c.trouble.Behind + found.Behind}
			c.unclean = c.unclean || topic.ElectsUncleanly()
		}
		rank := &ranks[lastIf(topic.Internal)][lastIf(found.Leaderless == 0)+lastIf(found == trouble{})]
		*rank = append(*rank, topic)
	}
	c.urgent = slices.Concat(append(ranks[0][:], ranks[1][:]...)...)
	c.findings, c.brokers = doctor.Diagnose(c.ClusterState), brokerRows(c.ClusterState)
	for i := range c.brokers {
		b := &c.brokers[i]
		b.Unresponsive = c.Replaced(b.ID) != nil
		b.Sick = c.IsSick(b.ID)
		b.Running = b.Running || b.Unresponsive // metadata leave out one that is silent
		b.Unreachable = b.Running && !b.Unresponsive && c.unreachable[b.ID] != nil
	}
}

// findDownSince finds out since when brokers are down. Later changes of partitions blur that, so it keeps what the last
// view knew, unless a broker can have returned in between without being seen.
func (c *clusterView) findDownSince(ctx context.Context, v *viewer, last *clusterView) {
	c.downSince = map[int32]time.Time{}
	watched := last != nil && c.at.Sub(last.at) < staleAfter+time.Duration(last.partitions)*partitionTTL
	for _, id := range c.down() {
		if watched && !last.downSince[id].IsZero() {
			c.downSince[id] = last.downSince[id]
		} else {
			c.downSince[id] = v.firstChange(ctx, c.partitionsLeftBy(id))
		}
	}
}

// keepAddresses gives the brokers that metadata leave out their addresses from the last view, which may be nil. An
// operator needs the address most when the broker is down.
func (c *clusterView) keepAddresses(last *clusterView) {
	if last == nil {
		return
	}
	known := map[int32]string{}
	for _, b := range last.brokers {
		known[b.ID] = b.Address
	}
	for i := range c.brokers {
		if b := &c.brokers[i]; b.Address == "" {
			b.Address = known[b.ID]
		}
	}
}

// down returns the brokers that have replicas and do not run.
func (c *clusterView) down() []int32 {
	var down []int32
	for _, b := range c.brokers {
		if !b.Running {
			down = append(down, b.ID)
		}
	}
	return down
}

// partitionsLeftBy returns some partitions whose state the controller has changed because a broker went down.
func (c *clusterView) partitionsLeftBy(broker int32) []kafka.TopicPartition {
	const enough = 100
	var found []kafka.TopicPartition
	for i := range c.Topics {
		for _, p := range c.Topics[i].Partitions {
			if len(found) < enough && slices.Contains(p.Replicas, broker) && (p.Leader < 0 || !slices.Contains(p.InSync, broker)) {
				found = append(found, kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition})
			}
		}
	}
	return found
}

func troubleOf(state *admin.ClusterState, topic *admin.Topic) (found trouble) {
	for i := range topic.Partitions {
		switch p := &topic.Partitions[i]; {
		case !state.Runs(p.Leader):
			found.Leaderless++
		case p.UnderReplicated() || slices.ContainsFunc(p.InSync, func(id int32) bool { return !state.Runs(id) }):
			found.Behind++
		}
	}
	return found
}

// stateOf returns the state of the cluster as the ensemble knows it, in the form that brokers answer.
func stateOf(o *journal.Overview) *admin.ClusterState {
	state := &admin.ClusterState{Controller: int32(o.Controller), Unresponsive: o.Unresponsive, Sick: o.Sick}
	state.Metadata.Controller = state.Controller
	for _, b := range o.Brokers {
		detail := kadm.BrokerDetail{NodeID: int32(b.ID)}
		if len(b.Endpoints) > 0 {
			detail.Host, detail.Port = b.Endpoints[0].Host, b.Endpoints[0].Port
		}
		state.Metadata.Brokers, state.Brokers = append(state.Metadata.Brokers, detail), append(state.Brokers, detail.NodeID)
	}
	for from := 0; from < len(o.States); {
		states := o.Topic(o.States[from].Partition.Topic)
		from += len(states)
		name := states[0].Partition.Topic
		topic := admin.Topic{Name: name, MinInSync: 1, Internal: isInternal(name)}
		for i := range states {
			s := &states[i]
			topic.Partitions = append(topic.Partitions, admin.Partition{
				Topic: name, Partition: s.Partition.Partition, Leader: int32(s.Leader), Replicas: numbers(s.Replicas), InSync: numbers(s.ISR),
			})
		}
		state.Topics = append(state.Topics, topic)
	}
	return state
}

func isInternal(topic string) bool { return kafka.RulesOf(topic).Internal() }

func numbers(ids []kafka.BrokerID) []int32 {
	list := make([]int32, len(ids))
	for i, id := range ids {
		list[i] = int32(id)
	}
	return list
}
