package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/topics"
	"understudy/internal/tools/admin"
)

// restoreGrace is how long restored records are safe from retention.ms, at least.
const restoreGrace = 24 * time.Hour

type restoreOptions struct {
	dry, undelete, force bool
	as                   string
	replicas             int16
}

// restoration is the restore of one topic, and its report.
type restoration struct {
	Topic      string                      `json:"topic"`
	ID         string                      `json:"id"`
	Created    bool                        `json:"created"`
	Replicas   int16                       `json:"replicas,omitempty"`
	Settings   map[string]string           `json:"settings"`         // those that the restore sets
	Lifted     []string                    `json:"lifted,omitempty"` // the former retention, as KEY=VALUE
	Partitions []cluster.RestoredPartition `json:"partitions"`

	*restoreOptions
	s      *session
	stored *cluster.StoredTopic
	id     cluster.TopicID
}

func (o *restoreOptions) restoreAll(ctx context.Context, s *session, words []string) error {
	switch {
	case o.as != "" && len(words) != 1:
		return errors.New("--as needs exactly one topic")
	case o.replicas < 0:
		return errors.New("--replicas must be at least 1")
	case len(words) == 0:
		s.note("Nothing is restored: name some of these topics.")
		return listStored(ctx, s, nil)
	}
	state, stored, err := storedTopics(ctx, s, words)
	if err != nil {
		return err
	}
	for _, broker := range state.Brokers { // any other would begin a restored partition at offset 0
		if _, err := s.perform(ctx, broker, cluster.TierTask{Action: cluster.TierPing}); err != nil {
			return err
		}
	}
	var all []*restoration
	for _, word := range words {
		r, err := o.choose(s, state, stored, word)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(all, func(other *restoration) bool { return other.Topic == r.Topic }) {
			return fmt.Errorf("topic %s is named twice", r.Topic)
		}
		// The result is awaited in the topic's offsets.
		if _, err := admin.DescribeTopics(ctx, s.Client, []string{r.Topic}); errors.Is(err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("topic %s: a restore needs the right to describe it: %w", r.Topic, err)
		}
		all = append(all, r)
	}
	for _, r := range all {
		if r.Created {
			err = r.create(ctx, state.Brokers)
		} else {
			err = r.extend(ctx)
		}
		if err != nil {
			return fmt.Errorf("topic %s: %w", r.Topic, err)
		}
		r.conclude()
	}
	if s.json {
		return PrintJSON(s.out, all)
	}
	return nil
}

// choose finds the stored topic that a word means. It does not guess between topics of one name.
func (o *restoreOptions) choose(s *session, state *admin.ClusterState, stored []cluster.StoredTopic, word string) (*restoration, error) {
	r := &restoration{restoreOptions: o, s: s, Settings: map[string]string{}}
	var choices []string
	for i, t := range stored {
		if t.IsCalled(word) {
			r.stored, choices = &stored[i], append(choices, fmt.Sprintf("%s (%d segments, %s)", t.ID, t.Segments, storedState(state, &t)))
		}
	}
	if len(choices) > 1 {
		return nil, fmt.Errorf("the object store has several topics %s; give one of these ids instead: %s", word, strings.Join(choices, ", "))
	}
	live := topicWithID(state, r.stored.ID)
	if word == r.stored.ID {
		word = r.stored.Name()
	}
	r.Topic, r.ID, r.Created = cmp.Or(o.as, word), r.stored.ID, live == nil
	switch {
	case live != nil && o.as != "" && o.as != live.Name:
		return nil, fmt.Errorf("topic %s uses these remote segments, and two topics cannot share them; leave out --as", live.Name)
	case live != nil:
		r.Topic = live.Name
	case state.Topic(r.Topic) != nil:
		return nil, fmt.Errorf("the cluster has another topic %s; choose a name with --as", r.Topic)
	case int(o.replicas) > len(state.Brokers):
		return nil, fmt.Errorf("--replicas %d: only %d brokers run", o.replicas, len(state.Brokers))
	}
	var err error
	r.id, err = cluster.ParseTopicID(r.ID)
	return r, cmp.Or(err, topics.ValidateName(r.Topic))
}

func (r *restoration) task(action cluster.TierAction, partitions []int32, dry bool) cluster.TierTask {
	return cluster.TierTask{Action: action, DryRun: dry, Names: r.stored.Names, TopicID: r.id, Partitions: partitions, Undelete: r.undelete, Force: r.force}
}

// create restores a topic that the cluster lacks. Clients see nothing of it before all its copies are in the catalog.
func (r *restoration) create(ctx context.Context, brokers []int32) error {
	var numbers []int32
	for number := range r.stored.Partitions {
		numbers = append(numbers, number)
	}
	result, err := r.s.perform(ctx, brokers[0], r.task(cluster.TierImport, numbers, r.dry))
	if err != nil {
		return err
	}
	r.Partitions = result.Partitions
	r.chooseSettings(len(brokers))
	if r.showPlan(); r.dry {
		return nil
	}
	restored := &cluster.RestoredTopic{ID: r.id}
	for _, p := range r.Partitions {
		restored.FirstEpoch = max(restored.FirstEpoch, max(p.LastEpoch, 0)+cluster.EpochReserve)
	}
	spec := admin.TopicSpec{Name: r.Topic, Partitions: r.stored.Partitions, Factor: r.Replicas, Settings: r.Settings, Restored: restored}
	if err := admin.CreateTopic(ctx, r.s.Client, spec); errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("the name is taken, or its deletion waits for a broker that is down: %w", err)
	} else if err != nil {
		return err
	}
	if err := r.awaitOffsets(ctx, !r.undelete); err != nil || !r.undelete {
		return err
	}
	return r.reviveAndAwait(ctx)
}

func (r *restoration) chooseSettings(brokers int) {
	const usualReplicas = 3
	r.Replicas = cmp.Or(r.replicas, int16(min(int(cmp.Or(r.stored.Replicas, usualReplicas)), brokers)))
	if r.stored.Settings == nil {
		r.Settings = map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "local.retention.ms": "86400000"}
	}
	maps.Copy(r.Settings, r.stored.Settings)
	r.Settings["remote.storage.enable"], r.Settings["cleanup.policy"] = "true", "delete"
	if needed, _ := strconv.Atoi(r.Settings["min.insync.replicas"]); needed > int(r.Replicas) {
		r.Settings["min.insync.replicas"] = fmt.Sprint(r.Replicas)
	}
	r.liftRetention(r.stored.Settings)
}

// liftRetention removes the limits that would soon delete restored records. The disks keep no more than before.
func (r *restoration) liftRetention(before map[string]string) {
	lift := func(key string, exceeds func(p *cluster.RestoredPartition, limit int64) bool) {
		limit, err := strconv.ParseInt(before[key], 10, 64)
		if err != nil || !slices.ContainsFunc(r.Partitions, func(p cluster.RestoredPartition) bool { return exceeds(&p, limit) }) {
			return
		}
		r.Settings[key], r.Lifted = "-1", append(r.Lifted, key+"="+before[key])
		if cmp.Or(before["local."+key], "-2") == "-2" {
			r.Settings["local."+key] = before[key]
		}
	}
	lift("retention.bytes", (*cluster.RestoredPartition).LargerThan)
	lift("retention.ms", func(p *cluster.RestoredPartition, limit int64) bool {
		return p.OlderThan(limit, time.Now().Add(restoreGrace).UnixMilli())
	})
}

// extend restores records of a topic that exists.
func (r *restoration) extend(ctx context.Context) error {
	resource := admin.Resource{Kind: "topic", Name: r.Topic}
	settings, err := admin.DescribeSettings(ctx, r.s.Client, resource, true)
	if err != nil {
		return err
	}
	if r.Partitions, err = r.revive(ctx, true); err != nil {
		return err
	}
	before := map[string]string{}
	for _, setting := range settings {
		before[setting.Key] = setting.MaybeValue()
	}
	r.liftRetention(before)
	if r.showPlan(); r.dry || !r.changes() {
		return nil
	}
	if len(r.Settings) > 0 {
		if err := admin.AlterSettings(ctx, r.s.Client, resource, r.Settings, nil); err != nil {
			return err
		}
	}
	return r.reviveAndAwait(ctx)
}

func (r *restoration) changes() bool {
	return r.Created || slices.ContainsFunc(r.Partitions, func(p cluster.RestoredPartition) bool { return p.Segments > 0 })
}

func (r *restoration) readTopic(ctx context.Context) (*admin.Topic, error) {
	state, err := admin.ReadTopicMetadata(ctx, r.s.Client, r.Topic)
	if err != nil {
		return nil, err
	}
	if topic := topicWithID(state, r.ID); topic != nil {
		return topic, nil
	}
	return nil, fmt.Errorf("the cluster has no topic with the id %s", r.ID)
}

// revive asks the leader of each partition.
func (r *restoration) revive(ctx context.Context, dry bool) (all []cluster.RestoredPartition, _ error) {
	topic, err := r.readTopic(ctx)
	if err != nil {
		return nil, err
	}
	led := map[int32][]int32{}
	for _, p := range topic.Partitions {
		if led[p.Leader] = append(led[p.Leader], p.Partition); p.Leader < 0 {
			return nil, fmt.Errorf(`partition %d has no leader; follow "understudy doctor" first`, p.Partition)
		}
	}
	for leader, numbers := range led {
		result, err := r.s.perform(ctx, leader, r.task(cluster.TierRevive, numbers, dry))
		if err != nil {
			return nil, err
		}
		all = append(all, result.Partitions...)
	}
	slices.SortFunc(all, func(a, b cluster.RestoredPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	return all, nil
}

func (r *restoration) reviveAndAwait(ctx context.Context) error {
	if _, err := r.revive(ctx, false); err != nil {
		return err
	}
	return r.awaitOffsets(ctx, true)
}

// awaitOffsets waits until the leaders serve the planned ends, and with starts also the planned starts.
func (r *restoration) awaitOffsets(ctx context.Context, starts bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for waiting := slices.Clone(r.Partitions); ; {
		if topic, err := r.readTopic(ctx); err == nil {
			ranges := admin.ReadRanges(ctx, r.s.Client, *topic)
			waiting = slices.DeleteFunc(waiting, func(p cluster.RestoredPartition) bool {
				first, count := ranges.First.Of(r.Topic, p.Partition), ranges.Count(r.Topic, p.Partition)
				return count >= 0 && (!r.Created || first+count >= int64(p.End)) && (!starts || p.Segments == 0 || first <= int64(p.Start))
			})
		}
		if len(waiting) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf(`partition %d does not have its offsets yet; "understudy doctor" says why`, waiting[0].Partition)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
