package plan

import (
	"cmp"
	"errors"
	"fmt"

	"understudy/internal/streaming/cluster"
)

// Survey has all partitions that the standby has or should have, in order.
type Survey struct {
	Partitions []Surveyed
	Highest    cluster.LeaderEpoch // of those that the controller has announced
}

// Surveyed is one partition of a Survey.
type Surveyed struct {
	TP     cluster.TopicPartition
	Report *Partition // nil: it has no leader here, or that one has not answered
}

// Ends is a reading of where the source's logs end, also their records that are not committed yet.
type Ends map[cluster.TopicPartition]cluster.Offset

// halt ends the copy. A leader reads the state again in each of its epochs, so none copies in an epoch above the new floor.
func (s State) halt(survey *Survey) State {
	if s.Role == Following {
		s.Role, s.Floor = Halted, max(s.Floor, survey.Highest)+haltDistance
	}
	return s
}

func (s State) open() State {
	s.Role, s.Promotion, s.Switching = Active, s.Floor, false
	return s
}

// first returns the first reason that a partition gives, with its name.
func (v *Survey) first(reason func(*Partition) string) string {
	for _, p := range v.Partitions {
		if p.Report == nil {
			return fmt.Sprintf("%v has no leader on the standby", p.TP)
		}
		if why := reason(p.Report); why != "" {
			return fmt.Sprintf("%v %s", p.TP, why)
		}
	}
	return ""
}

// Leaderless returns why a failover could not end. Every log must be sealed before the first client writes.
func (v *Survey) Leaderless() string {
	if why := v.first(func(*Partition) string { return "" }); why != "" {
		return why + `; start a broker that has it, with an empty disk if its own is lost; "understudy doctor" has the next steps`
	}
	return ""
}

// moving returns why the logs may still change after a halt.
func (v *Survey) moving(floor cluster.LeaderEpoch) string {
	return v.first(func(p *Partition) string {
		switch {
		case p.Epoch.Behind(floor):
			return "waits for its new leader epoch"
		case p.Busy || p.Committed < p.End:
			return `waits for its followers; "understudy doctor" has the remedy if they are down or full`
		}
		return ""
	})
}

func (v *Survey) unequal(ends Ends, mustJoin bool) string {
	return v.first(func(p *Partition) string {
		switch end, known := ends[p.TP()]; {
		case p.Stop != "":
			return "is stopped: " + p.Stop
		case !known:
			return "has no leader at the source, or is gone there"
		case p.Committed != end || p.End != end:
			return fmt.Sprintf("ends at offset %d, and at the source at %d", p.Committed, end)
		case mustJoin && !p.Joined:
			return "has not been compared with the source yet"
		}
		return ""
	})
}

// BeginSwitch replaces any earlier attempt, whose command then changes nothing more.
func (s State) BeginSwitch(selfFence bool, nowMs int64) (State, error) {
	if !s.Role.IsStandby() || s.Loss != nil {
		return s, s.WrongRole()
	}
	s.Switch, s.Switching, s.SelfFence = max(s.Switch+1, nowMs), true, selfFence || s.Switching && s.SelfFence
	return s, nil
}

// ErrReplaced refuses the orders of a switch that has ended.
var ErrReplaced = errors.New("another command has replaced or cancelled this switch")

// StepSwitch returns the next state of a switch whose source is fenced, or what it waits for. quiet means that an earlier
// reading had the same ends.
//
// A foreign source's coordinators still write when timeouts expire. The copy could have an abort marker without the
// decision for it, and the producer could then commit the rest. So the logs first stand still, and must then equal a state
// that the source has had at one moment.
func (s State) StepSwitch(survey *Survey, ends Ends, quiet bool) (_ State, waiting string) {
	if s.Role == Following {
		if waiting = survey.unequal(ends, true); waiting != "" {
			return s, waiting
		}
		return s.halt(survey), ""
	}
	if waiting = survey.moving(s.Floor); waiting != "" {
		return s, waiting
	}
	if waiting = survey.unequal(ends, false); waiting != "" {
		s.Role = Following
		return s, waiting
	}
	if !quiet {
		return s, "the source has only just stopped writing"
	}
	return s.open(), ""
}

// CancelSwitch returns the state in which the attempt can no longer open the standby. Only then may a fence be lifted.
func (s State) CancelSwitch(number int64) (State, error) {
	switch {
	case s.Switch != number:
		return s, ErrReplaced
	case !s.Role.IsStandby() || s.Loss != nil:
		return s, s.WrongRole()
	}
	s.Role, s.Switching = Following, false
	return s, nil
}

// BeginFailover cannot be undone.
func (s State) BeginFailover(survey *Survey, loss Loss) (State, error) {
	if !s.Role.IsStandby() {
		return s, s.WrongRole()
	}
	s.Loss, s.Switching = &loss, false
	s = s.halt(survey)
	s.Floor += lostDistance
	return s, nil
}

// StepFailover returns the next state, or what it waits for. Before the caller stores Sealing, it lists the transactions, and
// stores the cuts.
func (s State) StepFailover(survey *Survey) (_ State, waiting string) {
	if waiting = cmp.Or(survey.Leaderless(), survey.moving(s.Floor)); waiting != "" {
		return s, waiting
	}
	if s.Role == Halted {
		s.Role = Sealing
		return s, ""
	}
	waiting = survey.first(func(p *Partition) string {
		switch {
		case p.Sealed:
			return ""
		case p.Failure != "":
			return "cannot end its open transactions: " + p.Failure
		}
		return "is ending its open transactions"
	})
	if waiting != "" {
		return s, waiting
	}
	return s.open(), ""
}

// Fenced is a source's answer to its standby. An order that arrives after the end of its attempt has no effect.
func (s State) Fenced(standby string, number, nowMs int64) (State, error) {
	switch same := s.FencedBy == standby; {
	case same && (number < s.Fence || number == s.Fence && s.Role != Fenced):
		return s, ErrReplaced
	case s.Role != Active && (s.Role != Fenced || !same):
		return s, s.WrongRole()
	}
	if s.Role != Fenced {
		s.FencedMs = nowMs
	}
	s.Role, s.FencedBy, s.Fence = Fenced, standby, number
	return s, nil
}

// Unfenced ends a standby's attempts up to a number.
func (s State) Unfenced(standby string, number int64) State {
	if same := s.FencedBy == standby; s.Role.IsStandby() || s.Role == Fenced && !same || same && number < s.Fence {
		return s
	}
	s.Role, s.FencedBy, s.Fence = Active, standby, number
	return s
}

// HasDone reports whether the cluster has opened by a command that gives this order.
func (s *State) HasDone(order *Order) bool {
	switched := order.Action == Advance && order.Switch == s.Switch && s.Loss == nil
	return s.Role == Active && s.Promotion > 0 && (switched || order.Action == Failover && s.Loss != nil)
}

// HasForgotten reports whether a standby, with a cluster id, has fenced its source in a switch that it does not know.
func (s *State) HasForgotten(source *State, standby string) bool {
	return s.Role.IsStandby() && source.Role == Fenced && source.FencedBy == standby && source.Fence > s.Switch
}

// WrongRole is the error of an order that does not fit the role.
func (s *State) WrongRole() error {
	switch {
	case s.Role == Fenced:
		return fmt.Errorf("this cluster is fenced by its standby %s", s.FencedBy)
	case s.Role == Active:
		return errors.New("this cluster is active, and no standby")
	case s.Loss != nil:
		return errors.New(`a failover has begun; finish it with "understudy standby failover"`)
	}
	return fmt.Errorf("this cluster is a standby of %s", s.Source)
}
