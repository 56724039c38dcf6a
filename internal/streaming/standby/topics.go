package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/process/config"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
	"understudy/internal/streaming/topics"
)

// mirrorTopics creates and grows topics, and deletes none. It returns sentences about what it cannot do.
func (m *manager) mirrorTopics(ctx context.Context, state *plan.State, view *source.View) (problems []string) {
	image := m.Metadata.Image()
	notes, err := m.knownNotes(ctx)
	if err != nil || !image.Current() {
		return nil // the next round knows more
	}
	var missing, unnoted []string
	for _, name := range view.Names() {
		theirs, ours, note := view.Topics[name], image.Topic(name), notes[name]
		switch {
		case ours == nil:
			missing = append(missing, name)
		case note == nil, note.SourceID.IsZero() && !theirs.ID.IsZero():
			unnoted = append(unnoted, name)
		case len(ours.Partitions) < len(theirs.Partitions) && (theirs.ID.IsZero() || theirs.ID == note.SourceID):
			if err := m.grow(ctx, state, name, len(theirs.Partitions)); err != nil {
				problems = append(problems, fmt.Sprintf("Topic %s cannot get its new partitions: %v.", name, err))
			}
		}
	}
	m.changeNotes(ctx, unnoted, func(i int, note *plan.Note) *plan.Note {
		theirs, ours := view.Topics[unnoted[i]], image.Topic(unnoted[i])
		if note != nil { // the source has been upgraded to topic ids
			note.SourceID = cmp.Or(note.SourceID, theirs.ID)
			return note
		}
		return adopted(state, ours.ID, theirs.ID, len(ours.Partitions))
	})
	if len(missing) > 0 {
		problems = append(problems, m.create(ctx, state, view, notes, missing)...)
	}
	return problems
}

// adopted returns the note for a topic that was here before.
func adopted(state *plan.State, ours, theirs cluster.TopicID, partitions int) *plan.Note {
	note := &plan.Note{SinceMs: state.SinceMs, BeganMs: state.FencedMs, Stops: map[int32]plan.Stop{}}
	if !theirs.IsZero() {
		note.SourceID = ours
	}
	for number := 0; number < partitions && !state.Returned; number++ {
		note.Stops[int32(number)] = plan.NotCompared
	}
	return note
}

func (m *manager) create(ctx context.Context, state *plan.State, view *source.View, notes map[string]*plan.Note, names []string) (problems []string) {
	var unnoted []string // of those that fail: the next controller must know that they are missing
	fail := func(name string, err error) {
		if notes[name] == nil {
			unnoted = append(unnoted, name)
		}
		problems = append(problems, fmt.Sprintf("Topic %s cannot be created: %v.", name, err))
	}
	if open := m.stillOpen(ctx, state); open != cluster.NoBroker {
		return []string{fmt.Sprintf("Topics are created when broker %d has learned that the cluster follows.", open)}
	}
	taken, _, err := zkmode.Store{Registry: m.Registry}.TopicNames(ctx)
	deleted, unread := m.Registry.DeletedEpochs(ctx) // after the names, so that it has each topic that is gone
	if err := cmp.Or(err, unread); err != nil {
		return []string{fmt.Sprintf("Topics cannot be created: %v.", err)}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(taken, name) }) // being announced, or deleted
	settings, denied, err := m.source.Settings(ctx, view, names)
	var fresh []cluster.NewTopic
	for _, name := range names {
		switch {
		case slices.Contains(denied, name):
			fail(name, errors.New("the source's login needs DescribeConfigs on it"))
		case settings[name] == nil:
			fail(name, cmp.Or(err, errors.New("the source does not describe its settings")))
		default:
			if topic, err := m.newTopic(ctx, state, name, view.Topics[name], settings[name], cmp.Or(notes[name], &plan.Note{}), taken); err != nil {
				fail(name, err)
			} else {
				topic.Assignment.HistoryFrom = max(state.Floor, deleted.Next(name))
				fresh, taken = append(fresh, topic), append(taken, name)
			}
		}
	}

	var before *source.View
	names = nil
	m.locked(func() {
		before = m.listed
		for _, topic := range fresh {
			names = append(names, topic.Name)
			delete(m.complete, topic.Name)
		}
	})
	names = append(names, unnoted...)
	noted := m.changeNotes(ctx, names, func(i int, _ *plan.Note) *plan.Note {
		note := &plan.Note{SinceMs: state.SinceMs, SourceID: view.Topics[names[i]].ID, BeganMs: m.runner.Now().UnixMilli()}
		if i < len(fresh) {
			note.Local, note.Replicas = plan.Local(fresh[i].Config), len(fresh[i].Assignment.Partitions[0].Replicas)
		}
		if before != nil && before.Topics[names[i]] == nil { // it had no records then
			note.CompleteMs, note.Young = before.Asked.UnixMilli(), true
		}
		return note
	})
	if err := errors.Join(noted...); err != nil {
		return append(problems, fmt.Sprintf("Topics cannot be created: %v.", cmp.Or(noted...)))
	}
	for i, err := range m.Controlling().CreateTopics(ctx, fresh) {
		if err == nil {
			m.Logger.Info("topic created for the source's", "topic", names[i], "partitions", len(fresh[i].Assignment.Partitions), "topicId", fresh[i].Assignment.ID)
		} else if !errors.Is(err, registry.ErrNodeExists) && !errors.Is(err, registry.ErrBeingDeleted) {
			fail(names[i], err)
		}
	}
	return problems
}

// stillOpen returns a broker that may not know yet that the cluster follows, or NoBroker. It would let producers write to
// a new topic. After closingTime, it has read the state or lost its session.
func (m *manager) stillOpen(ctx context.Context, state *plan.State) cluster.BrokerID {
	const closingTime = time.Minute
	if m.allClosed || m.runner.Now().Sub(time.UnixMilli(state.SinceMs)) > closingTime {
		return cluster.NoBroker
	}
	brokers := m.liveBrokers()
	answers, _ := m.askAll(ctx, brokers, reportTimeout, &plan.Order{Action: plan.Describe, Version: m.state.Load().version})
	if at := slices.IndexFunc(answers, func(a *plan.Answer) bool { return !a.State.Role.IsStandby() }); at >= 0 {
		return brokers[at]
	}
	m.allClosed = true
	return cluster.NoBroker
}

// newTopic keeps the source's topic id: franz-go's clients stop at another one.
func (m *manager) newTopic(
	ctx context.Context, state *plan.State, name string, theirs *source.Topic, settings map[string]plan.Setting, earlier *plan.Note, taken []string,
) (topic cluster.NewTopic, err error) {
	keys := m.Config.Config
	if err := topics.CheckCase(name, taken, keys.DiskIgnoresCase); err != nil {
		return topic, err
	}
	least := map[string]int16{cluster.OffsetsTopic: keys.OffsetsTopicReplicationFactor, cluster.TransactionsTopic: keys.Transactions.TopicReplicationFactor}[name]
	replicas := cmp.Or(earlier.Replicas, max(theirs.Replicas, int(cmp.Or(least, keys.DefaultReplicationFactor))))
	placed, err := m.place(ctx, state, name, 0, len(theirs.Partitions), replicas)
	if err != nil {
		return topic, err
	}
	topic = cluster.NewTopic{Name: name, Assignment: cluster.TopicAssignment{ID: theirs.ID, Partitions: placed}}
	if theirs.ID.IsZero() {
		clock, err := m.Registry.TopicClock(ctx)
		if err != nil {
			return topic, err
		}
		topic.Assignment.ID = clock.NewID()
	}
	defaults := config.Effective(m.Dynamic.Layers(), nil)
	topic.Config, _ = plan.Settings(settings, nil, defaults, isValid)
	plan.AddMinISR(topic.Config, settings, defaults, theirs.Replicas, len(placed[0].Replicas))
	kept := maps.Clone(topic.Config)
	maps.Copy(kept, earlier.Local)
	if err := config.ValidateTopic(kept); err == nil {
		topic.Config = kept
	} else if len(earlier.Local) > 0 {
		m.Logger.Warn("the settings of the earlier copy do not fit the source's topic", "topic", name, "settings", earlier.Local, "error", err)
	}
	return topic, nil
}

func isValid(key, value string) bool {
	return config.ValidateTopic(map[string]string{key: value}) == nil
}

// place gives partitions as many replicas as the standby has brokers for, also while some of these are down.
func (m *manager) place(ctx context.Context, state *plan.State, name string, first, count, replicas int) (map[int32]cluster.Assignment, error) {
	cordoned, err := m.Registry.Cordoned(ctx)
	if err != nil {
		return nil, err
	}
	image := m.Metadata.Image()
	placement := topics.Placement{Brokers: slices.Clone(image.Brokers()), Cordoned: cordoned, Partitions: int32(count), First: int32(first)}
	for _, b := range state.Brokers {
		if !image.Alive(b.ID) {
			placement.Brokers, placement.Unresponsive = append(placement.Brokers, cluster.Broker{ID: b.ID, Rack: b.Rack}), append(placement.Unresponsive, b.ID)
		}
	}
	placement.Factor = int16(max(min(replicas, len(placement.Brokers)-len(cordoned)), 1))
	placement.FixedStart = int(cluster.InternalPartition(name, int32(max(len(placement.Brokers), 1))))
	lists, err := placement.Place()
	return topics.Numbered(lists, int32(first)), err
}

func (m *manager) grow(ctx context.Context, state *plan.State, name string, partitions int) error {
	err := m.Controlling().AlterTopicAssignment(ctx, name, func(assignment *cluster.TopicAssignment) error {
		has := len(assignment.Partitions)
		if has == 0 || has >= partitions {
			return nil
		}
		for _, p := range assignment.Partitions {
			if p.Reassigning() {
				return errors.New("some of its replicas are moving")
			}
		}
		added, err := m.place(ctx, state, name, has, partitions-has, len(assignment.Partitions[0].Replicas))
		maps.Copy(assignment.Partitions, added)
		return err
	})
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil
	}
	return err
}

// mirrorSettings leaves a topic alone that the source has replaced: the new one's retention must not delete its records.
func (m *manager) mirrorSettings(ctx context.Context, view *source.View) (problems []string) {
	image := m.Metadata.Image()
	notes, void, err := m.readNotes(ctx, nil)
	if err != nil {
		return []string{fmt.Sprintf("The settings of topics cannot be compared: %v.", err)}
	}
	m.locked(func() { m.notes = notes })
	for _, name := range slices.Concat(void, slices.Sorted(maps.Keys(notes))) {
		if image.Current() && image.Topic(name) == nil && view.Topics[name] == nil {
			_ = m.Controlling().DeleteStandbyNote(ctx, name) // it does no harm
		}
	}
	names := slices.DeleteFunc(view.Names(), func(name string) bool {
		note := notes[name]
		return image.Topic(name) == nil || note == nil || note.SourceID != view.Topics[name].ID || len(note.Stops) > 0 && note.SourceID.IsZero()
	})
	theirs, denied, err := m.source.Settings(ctx, view, names)
	ours, unread := m.Registry.EntityConfigs(ctx, "topics")
	if err := cmp.Or(err, unread); err != nil {
		return []string{fmt.Sprintf("The settings of topics cannot be compared: %v.", err)}
	}
	if err := m.noteLocal(ctx, notes, ours); err != nil {
		problems = append(problems, fmt.Sprintf("The standby's own settings of topics cannot be noted: %v.", err))
	}
	if len(denied) > 0 {
		problems = append(problems, needs("DescribeConfigs", "topic", denied))
	}
	defaults := config.Effective(m.Dynamic.Layers(), nil)
	m.noteEvery = map[string]time.Duration{}
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		settings := theirs[name]
		if retention, compacts := plan.DeleteRetention(settings); compacts {
			m.noteEvery[name] = min(retention/10, notePeriod)
		}
		if wanted, _ := plan.Settings(settings, ours[name], defaults, isValid); maps.Equal(wanted, ours[name]) {
			continue
		}
		err := m.Controlling().UpdateEntityConfig(ctx, "topics", name, func(present map[string]string) {
			wanted, _ := plan.Settings(settings, present, defaults, isValid)
			clear(present)
			maps.Copy(present, wanted)
		})
		if err != nil {
			problems = append(problems, fmt.Sprintf("Topic %s cannot get its settings: %v.", name, err))
		}
	}
	return problems
}

// noteLocal updates plan.Note.Local and Replicas. The check before a new copy has called it.
func (m *manager) noteLocal(ctx context.Context, notes map[string]*plan.Note, settings map[string]map[string]string) error {
	var changed []string
	var replicas []int
	image := m.Metadata.Image()
	for _, name := range slices.Sorted(maps.Keys(notes)) {
		first, exists := image.Partition(cluster.TopicPartition{Topic: name})
		same := len(first.Replicas) == notes[name].Replicas && maps.Equal(plan.Local(settings[name]), notes[name].Local)
		if exists && !same {
			changed, replicas = append(changed, name), append(replicas, len(first.Replicas))
		}
	}
	return cmp.Or(m.changeNotes(ctx, changed, func(i int, note *plan.Note) *plan.Note {
		if note != nil {
			note.Local, note.Replicas = plan.Local(settings[changed[i]]), replicas[i]
		}
		return note
	})...)
}

// some lists the first names.
func some(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
