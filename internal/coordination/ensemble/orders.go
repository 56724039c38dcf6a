package ensemble

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// ErrOutcomeUnknown is the result of a reconfig that may or may not take effect.
var ErrOutcomeUnknown = errors.New("ensemble: the outcome of the reconfig is not known")

// Reconfigure replaces the list from with another one, which is ascending. It calls done once, unless the
// member stops: with nil when the change is over and this member's tree shows it, with an error that wraps a jute.Code if it
// will never happen, or with ErrOutcomeUnknown. done must not wait.
func (m *Member) Reconfigure(from Members, to []roster.Peer, done func(error)) {
	o := &reconfigOrder{Since: from.listed, List: to, Retired: retire(from.Peers, to), ACLVersion: from.ACLVersion}
	m.events.Put(func(l *loop) { l.changes.reconfigs.give(o, done) })
}

// reconfigs brings the reconfig of a client to the leader, and the outcome back. An order is sent once, to
// one leader, so a refusal is final. Success needs no answer: the roster names its order, whichever
// leader ends the change.
type reconfigs struct {
	*consensus
	m *Member

	// given is the order of this member's client; done is nil if there is none.
	given struct {
		id   uint64
		at   time.Time
		done func(error)
	}
	// taken is the last order that this member has accepted as the leader.
	taken struct {
		reconfigOrder
		from     znode.MemberID
		term     uint64 // of the proposal
		at       time.Time
		open     bool
		proposed bool // it may be in the log, and cannot be refused any longer
	}
}

// reconfigOrder is the content of a frameOrder: a new list for the leader, or its refusal.
type reconfigOrder struct {
	ID         uint64        `json:"id"`
	Since      uint64        `json:"since"` // Listed of the roster that it replaces
	List       []roster.Peer `json:"list,omitempty"`
	Retired    []roster.Peer `json:"retired,omitempty"`
	ACLVersion *int32        `json:"acl_version,omitempty"` // see Members
	Refused    jute.Code     `json:"refused,omitempty"`
	Cause      string        `json:"cause,omitempty"` // of the refusal
}

const (
	// orderWait is how long a leader waits for the members of the new list. The client gets no
	// answers to its pings in the meantime.
	orderWait = time.Second
	// orderJoinWait replaces it while a member of the new list is connected and copies the state.
	orderJoinWait = 2500 * time.Millisecond
	// outcomeWait is how long a member waits for the end of a change, on top of syncLimit.
	outcomeWait = 10 * time.Second
	retiredMax  = 255
)

func parseOrder(payload []byte) (*reconfigOrder, error) {
	o := &reconfigOrder{}
	if len(payload) > roster.BytesMax/2 {
		return nil, roster.ErrInvalid
	}
	if err := json.Unmarshal(payload, o); err != nil || o.Refused != jute.OK {
		return o, err
	}
	return o, (&roster.Roster{Peers: o.List}).Check()
}

func (s *reconfigs) give(o *reconfigOrder, done func(error)) {
	switch {
	case s.given.done != nil:
		done(fmt.Errorf("%w: this member waits for the end of another reconfig", jute.ReconfigInProgress))
	case (&roster.Roster{Peers: o.List}).Check() != nil:
		done(fmt.Errorf("%w: %w", jute.BadArguments, roster.ErrInvalid))
	default:
		o.ID = s.random.Uint64() | 1
		s.given.id, s.given.at, s.given.done = o.ID, s.now, done
		if s.leader == 0 || !s.send(s.leader, o) {
			s.finish()(fmt.Errorf("%w: this member does not reach a leader", jute.NewConfigNoQuorum))
		}
	}
}

// finish ends the given order, and returns its callback.
func (s *reconfigs) finish() (done func(error)) {
	done, s.given.done = s.given.done, nil
	return done
}

func (s *reconfigs) send(to znode.MemberID, o *reconfigOrder) bool {
	if to == s.members.self {
		s.receive(to, o)
		return true
	}
	return s.members.link(to).introduces && s.m.carrier.Send(to, transport.EncodedFrame(appendJSON(nil, transport.FrameOrder, o)))
}

func (s *reconfigs) receive(from znode.MemberID, o *reconfigOrder) {
	switch r := s.members.roster(); {
	case o.Refused != jute.OK:
		if s.given.done != nil && s.given.id == o.ID {
			s.finish()(fmt.Errorf("%w: %s", o.Refused, o.Cause))
		}
	case o.ID == s.taken.ID: // a duplicate
	case !s.leads():
		s.send(from, &reconfigOrder{ID: o.ID, Refused: jute.NewConfigNoQuorum, Cause: "the leader has changed; try again"})
	case s.taken.open || r.Changing() || r.Listed != o.Since:
		s.send(from, &reconfigOrder{ID: o.ID, Refused: jute.ReconfigInProgress, Cause: "another change of the members came first"})
	default:
		t := &s.taken
		t.reconfigOrder, t.from, t.at, t.open, t.proposed = *o, from, s.now, true, false
		s.members.invited.Store(&roster.Roster{Peers: o.List})
	}
}

// due returns the order that the leader is to propose now, if its list is ready; nil if there is none.
func (s *reconfigs) due(ready bool) *reconfigOrder {
	if !s.taken.open || !ready {
		return nil
	}
	if !s.taken.proposed && !s.permitted() {
		s.taken.open = false
		s.send(s.taken.from, &reconfigOrder{ID: s.taken.ID, Refused: jute.NoAuth, Cause: "the ACL of " + jute.ConfigPath + " has changed since the request"})
		return nil
	}
	s.taken.proposed = true
	s.taken.term = s.term
	return &s.taken.reconfigOrder
}

// permitted reports whether the ACL that has permitted the taken order is still in force. This member's tree may
// be behind that of the client's member.
func (s *reconfigs) permitted() (same bool) {
	s.m.View(func(machine *znode.Machine) {
		stat, _ := machine.Exists(jute.ConfigPath)
		same = s.taken.ACLVersion == nil || stat.Aversion <= *s.taken.ACLVersion
	})
	return same
}

// timeout is how long the taken order may wait.
func (s *reconfigs) timeout() time.Duration {
	joins := func(p roster.Peer) bool { return s.members.connected(p.ID) && !s.members.votes(p.ID) }
	if !s.taken.proposed && slices.ContainsFunc(s.taken.List, joins) {
		return orderJoinWait
	}
	return orderWait
}

// obstacle says why the taken order was not proposed.
func (s *reconfigs) obstacle() string {
	c := s.m.loop.changes
	switch {
	case !s.leads() || s.members.roster().Listed != s.taken.Since:
		return "the leader or the list has changed; try again"
	case c.hasOlderVersion():
		return "a member runs a version that cannot change the members; upgrade it"
	}
	causes := []string{"each new participant, and a majority of the new list, must have the data"}
	for _, id := range c.awaited(s.taken.List) {
		what := "is not connected to the leader"
		if s.members.connected(id) {
			what = "still copies the state"
		}
		causes = append(causes, fmt.Sprintf("server.%d %s", roster.NumberOf(id), what))
	}
	return strings.Join(causes, "; ")
}

// check ends the orders that are fulfilled, overtaken or too old. It is called with each tick and each
// new roster.
func (s *reconfigs) check() {
	r, t := s.members.roster(), &s.taken
	// A member that joins begins a new term. That does not end an order which waits for it.
	overtaken := r.Listed != t.Since || t.proposed && s.term != t.term
	if t.open && (overtaken || s.now.Sub(t.at) > s.timeout()) {
		if t.open = false; !t.proposed {
			s.send(t.from, &reconfigOrder{ID: t.ID, Refused: jute.NewConfigNoQuorum, Cause: s.obstacle()})
		}
	}
	switch {
	case s.given.done == nil:
	case r.Order == s.given.id && !r.Changing() && s.applier.applied.Load() >= r.Index:
		s.finish()(nil)
	case s.now.Sub(s.given.at) > outcomeWait+s.m.config.syncTimeout():
		s.finish()(ErrOutcomeUnknown)
	}
}
