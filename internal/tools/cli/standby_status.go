package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
)

// standbyReport is the JSON of "standby status" and "standby failover".
type standbyReport struct {
	State  plan.State   `json:"state"`
	Status *plan.Status `json:"status,omitempty"`
	// LagSeconds is null until the first copy is complete.
	LagSeconds *float64  `json:"lag_seconds"`
	Cuts       plan.Cuts `json:"cuts,omitempty"`
}

func (s *standby) status(ctx context.Context, _ []string) error {
	answer, err := s.order(ctx, &plan.Order{Action: plan.ShowStatus, WithCuts: true})
	if err != nil {
		return err
	}
	state, status := &answer.State, answer.Status
	if s.json {
		report := standbyReport{State: *state, Status: status, Cuts: answer.Cuts}
		if status != nil && status.CompleteMs > 0 {
			report.LagSeconds = new(status.LagSeconds(state, status.AtMs))
		}
		return PrintJSON(s.out, report)
	}
	s.sayEach("", []string{admin.RoleText(state)})
	if status != nil && state.Loss == nil {
		s.say("%s", admin.LagText(answer.Status))
		s.showLags(status, func(*plan.TopicStatus) bool { return true })
		s.sayEach("Problem: ", status.Obstacles())
	}
	if state.Loss != nil && state.Role != plan.Halted {
		s.showLoss(state.Loss)
		s.showCuts(answer.Cuts)
	}
	return nil
}

func (s *standby) showLags(status *plan.Status, shown func(*plan.TopicStatus) bool) {
	var rows [][]string
	for i := range status.Topics {
		if t := &status.Topics[i]; shown(t) {
			rows = append(rows, admin.LagRow(status, t))
		}
	}
	if len(rows) > 0 && !s.json {
		table(s.out, strings.Fields("TOPIC PARTITIONS BEHIND LAG REMARKS"), rows)
	}
}

// chooseTopics checks the names, or without any returns the topics that fit. It leaves out those that the source lacks.
func chooseTopics(status *plan.Status, names []string, fits func(*plan.TopicStatus) bool) ([]string, error) {
	chosen := []string{}
	for i := range status.Topics {
		if t := &status.Topics[i]; !t.Gone && (slices.Contains(names, t.Name) || len(names) == 0 && fits(t)) {
			chosen = append(chosen, t.Name)
		}
	}
	for _, name := range names {
		if !slices.Contains(chosen, name) {
			return nil, fmt.Errorf("the source does not list topic %s", name)
		}
	}
	return chosen, nil
}

// verification is the result for one topic.
type verification struct {
	Topic       string   `json:"topic"`
	Records     int64    `json:"records"` // that both sides have
	Tiered      int64    `json:"tiered"`  // offsets that were not compared
	Differences []string `json:"differences"`
}

func (s *standby) verify(ctx context.Context, names []string) error {
	answer, err := s.order(ctx, &plan.Order{Action: plan.ShowStatus})
	if err != nil {
		return err
	}
	if answer.Status == nil || answer.State.Loss != nil {
		return answer.State.WrongRole()
	}
	if names, err = chooseTopics(answer.Status, names, func(*plan.TopicStatus) bool { return true }); err != nil {
		return err
	}
	results, records, differing := []verification{}, int64(0), 0
	for _, t := range answer.Status.Topics {
		if !slices.Contains(names, t.Name) {
			continue
		}
		result, err := s.verifyTopic(ctx, &t)
		if err != nil {
			return aboutTopic(t.Name, err)
		}
		s.say("%s: %d records agree.", t.Name, result.Records)
		if result.Tiered > 0 {
			s.say("Not compared: %d offsets of %s that the standby has only in tiered storage.", result.Tiered, t.Name)
		}
		s.sayEach("Difference: ", result.Differences)
		results, records, differing = append(results, result), records+result.Records, differing+len(result.Differences)
	}
	if differing > 0 {
		return errors.Join(fmt.Errorf("%d partition%s with differences", differing, admin.Plural(differing)),
			s.done(results, `Some records may be only in this cluster. "understudy standby --help" has the choices.`))
	}
	return s.done(results, "No differences in %d records. %s", records, admin.LagText(answer.Status))
}

func (s *standby) verifyTopic(ctx context.Context, t *plan.TopicStatus) (verification, error) {
	const readers = 4
	parts, errs := make([]plan.Verified, t.Partitions), make([]error, readers)
	var reading sync.WaitGroup
	for reader := range readers {
		reading.Go(func() {
			for i := reader; i < len(parts) && errs[reader] == nil; i += readers {
				parts[i], errs[reader] = s.verifyPartition(ctx, cluster.TopicPartition{Topic: t.Name, Partition: int32(i)})
			}
		})
	}
	reading.Wait()
	result := verification{Topic: t.Name, Differences: []string{}}
	for i, part := range parts {
		result.Records, result.Tiered = result.Records+part.Records, result.Tiered+part.Tiered
		name := fmt.Sprintf("%s-%d: ", t.Name, i)
		if part.Difference != "" {
			result.Differences = append(result.Differences, name+part.Difference)
		} else if at := slices.IndexFunc(t.Stopped, func(stop string) bool { return strings.HasPrefix(stop, name) }); at >= 0 {
			result.Differences = append(result.Differences, t.Stopped[at]) // a missed tombstone looks like compaction
		}
	}
	return result, errors.Join(errs...)
}

func (s *standby) verifyPartition(ctx context.Context, tp cluster.TopicPartition) (all plan.Verified, err error) {
	for err == nil && !all.Done && all.Difference == "" {
		_, err = s.repeat(ctx, func() (*plan.Answer, error) {
			leader := int32(cluster.NoBroker)
			if state, err := admin.ReadTopicMetadata(ctx, s.Client, tp.Topic); err == nil {
				if topic := state.Topic(tp.Topic); topic != nil && int(tp.Partition) < len(topic.Partitions) {
					leader = topic.Partitions[tp.Partition].Leader
				}
			}
			if leader < 0 {
				return &plan.Answer{Waiting: fmt.Sprintf("%v has no leader on the standby", tp)}, nil
			}
			answer, err := admin.OrderAt(ctx, s.Client, leader, &plan.Order{Action: plan.Verify, Partition: tp, From: all.Next})
			if part := answer.Verified; part != nil {
				part.Records, part.Tiered = all.Records+part.Records, all.Tiered+part.Tiered
				all = *part
			}
			return answer, err
		})
	}
	return all, err
}

// showLoss says what a failover gives up, or has given up.
func (s *standby) showLoss(loss *plan.Loss) {
	if loss.CompleteMs == 0 {
		s.say("No copy of all topics was proven complete, with each commit: records of any age may be missing.")
	} else {
		s.say("All records from before %s are here. Later ones may be missing.", admin.TimeText(time.UnixMilli(loss.CompleteMs)))
	}
	if loss.TornCount == 0 || s.json {
		return
	}
	s.say("%d producer%s may have a torn transaction, which is visible in only some of its partitions:", loss.TornCount, admin.Plural(loss.TornCount))
	rows := make([][]string, len(loss.Torn))
	for i, x := range loss.Torn {
		rows[i] = []string{cmp.Or(x.ID, "-"), fmt.Sprint(x.ProducerID), cmp.Or(strings.Join(x.Open, ","), "-"), cmp.Or(strings.Join(x.Ended, ","), "-"), fmt.Sprint(x.More)}
	}
	table(s.out, strings.Fields("TRANSACTIONAL-ID PRODUCER-ID ABORTED-IN RECENTLY-ENDED-IN MORE-PARTITIONS"), rows)
	if more := loss.TornCount - len(loss.Torn); more > 0 {
		s.say("There are %d more.", more)
	}
}

func (s *standby) showCuts(cuts plan.Cuts) {
	var rows [][]string
	for _, topic := range slices.Sorted(maps.Keys(cuts)) {
		for partition, cut := range cuts[topic] {
			if !cluster.RulesOf(topic).Internal() {
				rows = append(rows, []string{topic, fmt.Sprint(partition), fmt.Sprint(cut)})
			}
		}
	}
	if len(rows) > 0 && !s.json {
		s.say("The logs continue at these offsets. An application that keeps a higher one outside of a group must go back to the cut:")
		table(s.out, strings.Fields("TOPIC PARTITION CUT"), rows)
	}
}
