package standby

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"understudy/internal/platform/metric"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
)

// manager does what is needed once for the whole cluster, while this broker is the controller.
type manager struct {
	*term
	wake queue.Signal

	mirroring  *background.Turn // is held for the fields of this group
	settingsAt time.Time
	noteEvery  map[string]time.Duration // for compacted topics
	attempt    attempt
	seesSince  time.Time // since then, checkSight has found nothing hidden; zero: it has
	allClosed  bool      // see stillOpen

	mu       sync.Mutex
	listed   *source.View // the last one that has hidden no topic; each of its topics has a note
	notes    map[string]*plan.Note
	complete map[string]plan.Proof // of the last status
	timeline plan.Timeline         // outlasts the beginning of a failover
	problems [areas][]string
	last     *plan.Status
}

// The areas of a mirror.
const (
	ofTopics = iota
	ofSettings
	ofRights
	areas
)

const (
	settingsPeriod = 10 * time.Second
	// notePeriod is how old a note's CompleteMs may get, unless delete.retention.ms demands less.
	notePeriod    = 10 * time.Minute
	mirrorTimeout = time.Minute
	reportTimeout = 3 * time.Second
)

func newManager(t *term) *manager {
	return &manager{term: t, wake: queue.NewSignal(), mirroring: background.NewTurn(), complete: map[string]plan.Proof{}}
}

func (m *manager) run(ctx context.Context) {
	for m.runner.Wait(ctx, m.runner.Now().Add(2*managerPeriod), m.wake.Ready()) {
		began := m.runner.Now()
		if m.Controls() && m.state.Load().Loss == nil {
			m.round(ctx)
		} else {
			m.locked(func() { // another controller may copy a topic again
				m.last, m.listed, m.notes = nil, nil, nil
				clear(m.complete)
			})
		}
		if !m.Controls() {
			m.locked(func() { m.timeline = nil })
		}
		background.Sleep(ctx, m.runner, background.Rest(restFactor, m.runner.Now().Sub(began)))
	}
}

func (m *manager) locked(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

func (m *manager) round(ctx context.Context) {
	ctx, cancel := m.runner.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	if !m.mirroring.Take(ctx, m.runner) {
		return
	}
	defer m.mirroring.Pass()
	state, err := m.refresh(ctx)
	if err != nil || !m.serves(&state.State) || state.Loss != nil {
		return
	}
	if view := m.source.View(); view != nil && m.failure.Load() == nil {
		m.mirror(ctx, state, view, !m.runner.Now().Before(m.settingsAt))
	}
	if status, err := m.status(ctx); err == nil {
		m.storeProgress(ctx, status)
	}
}

// mirror makes the metadata follow the source's: its topics, and with all, also its settings, ACLs and quotas. It returns
// what does not follow. The caller holds the turn.
func (m *manager) mirror(ctx context.Context, state *stored, view *source.View, all bool) []string {
	if floor := state.FloorAbove(view.Highest); floor > state.Floor && state.Role == plan.Following {
		next := state.State
		next.Floor = floor
		_ = m.replace(ctx, state, next) // the next round tries again
	}
	problems := m.mirrorTopics(ctx, &state.State, view)
	whole, unseen := m.checkSight(ctx, view)
	m.setProblems(ofTopics, append(unseen, problems...))
	m.locked(func() {
		if whole && !slices.ContainsFunc(view.Names(), func(name string) bool { return m.notes[name] == nil }) {
			m.listed = view
		}
	})
	if began := m.runner.Now(); all {
		m.setProblems(ofSettings, m.mirrorSettings(ctx, view))
		m.setProblems(ofRights, append(m.mirrorRights(ctx, view), m.checkFence(ctx, view)...))
		took := m.runner.Now().Sub(began)
		m.settingsAt = began.Add(max(settingsPeriod, took+background.Rest(4*restFactor, took)))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.problems[ofSettings])+len(m.problems[ofRights]) > 0 && all { // a broker of the source may only have been restarting
		m.settingsAt = m.runner.Now().Add(settingsPeriod / 5)
	}
	return slices.Concat(m.problems[:]...)
}

// checkFence finds a source that has been replaced. It still answers, and the lag stays small.
func (m *manager) checkFence(ctx context.Context, view *source.View) []string {
	answer, err := m.source.Order(ctx, view.Broker, &plan.Order{Action: plan.ShowState})
	if err == nil && m.state.Load().HasForgotten(&answer.State, m.ClusterID) {
		return []string{forgotten}
	}
	if err != nil || answer.State.Role != plan.Fenced || answer.State.FencedBy == m.ClusterID {
		return nil
	}
	return []string{fmt.Sprintf("The source is fenced by the cluster %s, whose new records do not come here. Give that one a new standby.", answer.State.FencedBy)}
}

// problemsMax bounds those of one area.
const problemsMax = 20

func (m *manager) setProblems(area int, problems []string) {
	if more := len(problems) - problemsMax; more > 0 {
		problems = append(problems[:problemsMax], fmt.Sprintf("There are %d more such problems.", more))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, problem := range problems {
		if !slices.Contains(m.problems[area], problem) && m.running.Err() == nil {
			m.Logger.Warn("the standby cannot follow its source in everything", "problem", problem)
		}
	}
	m.problems[area] = problems
}

// knownNotes reads all notes once. The caller must not change the map.
func (m *manager) knownNotes(ctx context.Context) (notes map[string]*plan.Note, err error) {
	if m.locked(func() { notes = m.notes }); notes != nil {
		return notes, nil
	}
	if notes, _, err = m.readNotes(ctx, nil); err == nil {
		m.locked(func() { m.notes = notes })
	}
	return notes, err
}

// changeNotes is changeNote for many topics. It returns an error for each.
func (m *manager) changeNotes(ctx context.Context, topics []string, change func(i int, old *plan.Note) *plan.Note) []error {
	const writers = 64
	notes, errs := make([]*plan.Note, len(topics)), make([]error, len(topics))
	m.runner.Each(len(topics), writers, func(i int) {
		notes[i], errs[i] = m.changeNote(ctx, m.Controlling(), topics[i], func(old *plan.Note) *plan.Note { return change(i, old) })
	})
	m.locked(func() {
		if len(topics) == 0 || m.notes == nil {
			return
		}
		m.notes = maps.Clone(m.notes)
		for i, topic := range topics {
			if m.notes[topic] = notes[i]; errs[i] != nil {
				delete(m.notes, topic)
			}
		}
	})
	return errs
}

// storeProgress keeps the proofs in the notes recent enough for a new leader or controller, and replaces those that no longer hold.
func (m *manager) storeProgress(ctx context.Context, status *plan.Status) {
	notes, _ := m.knownNotes(ctx)
	var topics []string
	var proofs []plan.Proof
	for _, t := range status.Topics {
		period, compacted := m.noteEvery[t.Name]
		if !compacted {
			period = notePeriod
		}
		if note := notes[t.Name]; note != nil && t.CompleteMs != note.CompleteMs && (t.Refuted || t.CompleteMs-note.CompleteMs > period.Milliseconds()) {
			topics, proofs = append(topics, t.Name), append(proofs, t.Proof())
		}
	}
	m.changeNotes(ctx, topics, func(i int, note *plan.Note) *plan.Note {
		if note != nil {
			note.Proof, note.Young = proofs[i], false
		}
		return note
	})
}

// askAll sends an order to brokers of this cluster.
func (s *Standby) askAll(ctx context.Context, brokers []cluster.BrokerID, timeout time.Duration, order *plan.Order) ([]*plan.Answer, []error) {
	answers, errs := make([]*plan.Answer, len(brokers)), make([]error, len(brokers))
	s.runner.Each(len(brokers), len(brokers), func(i int) {
		ctx, cancel := s.runner.WithTimeout(ctx, timeout)
		defer cancel()
		if answers[i], errs[i] = s.ask(ctx, brokers[i], order); errs[i] != nil {
			answers[i], errs[i] = &plan.Answer{}, fmt.Errorf("broker %d: %w", brokers[i], errs[i])
		}
	})
	return answers, errs
}

// ask uses a connection of its own for the orders that take long, because markers would wait behind them.
func (s *Standby) ask(ctx context.Context, broker cluster.BrokerID, order *plan.Order) (*plan.Answer, error) {
	if order.Action == plan.Describe {
		return source.Order(ctx, peers.Shared(s.Peers, broker), order)
	}
	connection, err := peers.DialBroker(ctx, s.Peers, broker, "")
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	return source.Order(ctx, connection.Do, order)
}

// leaders returns the brokers that lead a partition.
func (s *Standby) leaders() (ids []cluster.BrokerID) {
	image := s.Metadata.Image()
	for _, b := range image.Brokers() {
		if image.LeadsAny(b.ID) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// survey asks the leaders, which first learn of the state. It adds the partitions that only the source has, by their numbers.
func (m *manager) survey(ctx context.Context, state *stored, theirs map[string]int) *plan.Survey {
	brokers := m.leaders()
	answers, _ := m.askAll(ctx, brokers, reportTimeout, &plan.Order{Action: plan.Describe, Version: state.version})
	image, survey := m.Metadata.Image(), &plan.Survey{}
	reports, sizes := map[cluster.TopicPartition]*plan.Partition{}, map[string]int{}
	for i, answer := range answers {
		for j := range answer.Partitions {
			report := &answer.Partitions[j]
			if known, _ := image.Partition(report.TP()); known.Leader == brokers[i] && known.LeaderEpoch == report.Epoch {
				reports[report.TP()] = report
			}
		}
	}
	for topic := range image.Topics() {
		for _, p := range topic.Partitions {
			if p != nil && p.LeaderEpoch.Plausible() {
				survey.Highest = max(survey.Highest, p.LeaderEpoch)
			}
		}
		if cluster.RulesOf(topic.Name).Copied() {
			sizes[topic.Name] = len(topic.Partitions)
		}
	}
	for name, size := range theirs {
		sizes[name] = max(sizes[name], size)
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		for number := range int32(sizes[name]) {
			tp := cluster.TopicPartition{Topic: name, Partition: number}
			survey.Partitions = append(survey.Partitions, plan.Surveyed{TP: tp, Report: reports[tp]})
		}
	}
	return survey
}

// status does not wait for the source.
func (m *manager) status(ctx context.Context) (*plan.Status, error) {
	status, _, err := m.summarise(ctx)
	return status, err
}

// summarise returns a status, and the reports that it is made of.
func (m *manager) summarise(ctx context.Context) (*plan.Status, *plan.Survey, error) {
	notes, err := m.knownNotes(ctx)
	if err != nil {
		return nil, nil, err
	}
	var listed *source.View
	var listedMs int64
	m.locked(func() { listed = m.listed })
	latest := m.source.View()
	theirs := cmp.Or(listed, latest, &source.View{}).Sizes()
	if listed != nil {
		listedMs = listed.Asked.UnixMilli()
	} else {
		for name := range notes {
			theirs[name] = max(theirs[name], 1)
		}
	}
	atMs := m.runner.Now().UnixMilli()
	survey := m.survey(ctx, m.state.Load(), theirs)
	image := m.Metadata.Image()

	m.mu.Lock()
	defer m.mu.Unlock()
	status := plan.Summarise(survey, func(topic string) plan.Known {
		known := plan.Known{Gone: listed != nil && listed.Topics[topic] == nil && latest.Topics[topic] == nil}
		here := image.Topic(topic) != nil
		if here { // otherwise it may have been deleted for a new copy
			known.Proofs = append(known.Proofs, m.complete[topic])
		}
		if note := notes[topic]; note != nil && (here || note.Young) {
			known.Proofs = append(known.Proofs, note.Proof)
		}
		return known
	}, atMs, listedMs)
	clear(m.complete)
	for _, t := range status.Topics {
		m.complete[t.Name] = t.Proof()
		if t.Name == cluster.TransactionsTopic {
			if t.Refuted || t.CompleteMs == 0 { // a new copy may have other records at these offsets
				m.timeline = nil
			}
			m.timeline = m.timeline.With(t.Proof())
		}
	}
	if failure := m.failure.Load(); failure != nil {
		status.Problems = append(status.Problems, fmt.Sprintf("The source does not answer: %v.", *failure))
		status.Problems = append(status.Problems, m.problems[ofTopics]...) // they explain an early time
	} else {
		status.Problems = append(status.Problems, slices.Concat(m.problems[:]...)...)
	}
	m.last = status
	return status, survey, nil
}

// Metrics returns none in a cluster that has never had another role. Only the controller's broker knows the lag.
func (s *Standby) Metrics() []metric.Metric {
	if s == nil || s.state.Load().version < 0 {
		return nil
	}
	state := s.state.Load()
	list := []metric.Metric{{Name: "understudy_standby_role", Value: 1, Labels: []metric.Label{{Name: "role", Value: string(state.Role)}}}}
	var status *plan.Status
	if t := s.term.Load(); t != nil && s.Controls() {
		t.manager.locked(func() { status = t.manager.last })
	}
	if status == nil {
		return list
	}
	var behind, stopped, gone, first float64
	for _, t := range status.Topics {
		behind, stopped = behind+float64(t.Behind), stopped+float64(len(t.Stopped))
		if t.Gone {
			gone++
		} else if t.CompleteMs == 0 {
			first++
		}
	}
	return append(list,
		metric.Metric{Name: "understudy_standby_lag_seconds", Value: status.LagSeconds(&state.State, s.runner.Now().UnixMilli())},
		metric.Metric{Name: "understudy_standby_lag_offsets", Value: behind},
		metric.Metric{Name: "understudy_standby_stopped_partitions", Value: stopped},
		metric.Metric{Name: "understudy_standby_gone_topics", Value: gone},
		metric.Metric{Name: "understudy_standby_first_copy_topics", Value: first},
		metric.Metric{Name: "understudy_standby_problems", Value: float64(len(status.Problems))},
	)
}
