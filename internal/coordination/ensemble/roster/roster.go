// Package roster has the list of members on which an ensemble has agreed, and decides which of them are a majority.
// A Roster is a value that never changes, so any goroutine may read it. Package ensemble makes the next one, and
// stores it; ../DESIGN.md says how ("Members that change", "Groups and weights").
package roster

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

// Role is what a member does in its ensemble.
type Role string

// The roles. A guest is not on the list of members. It receives the log like an observer, until it
// becomes a member or leaves.
const (
	Voter    Role = "participant"
	Observer Role = "observer"
	Guest    Role = "guest"
)

// Peer is one member of the ensemble.
type Peer struct {
	ID      znode.MemberID `json:"id"`
	Role    Role           `json:"role"`
	Address string         `json:"address,omitempty"` // for the other members (host:port)
	// Line is what clients read of the member in /zookeeper/config, after "server.N=".
	Line string `json:"line,omitempty"`
	// Seat is that of a participant in a list with groups. One without weight has the role Observer.
	memberlist.Seat
}

// Roster is a list of members on which the ensemble has agreed. It never changes: each change makes
// another roster, by an entry of the log. Every member may use the latest one that it has heard of,
// whether or not its own log has that entry.
type Roster struct {
	// Index is that of the entry that made the roster; 0: the ensemble began with it.
	Index uint64 `json:"index"`
	// Listed is the Index of the first roster with the same list. Guests do not count.
	Listed uint64 `json:"listed"`
	Peers  []Peer `json:"peers"` // ascending
	// Before are the voters of the list before. While there are any, the change is not over: every
	// decision needs a majority of them, too.
	Before []znode.MemberID `json:"before,omitempty"`
	// SeatsBefore are theirs, if that list had groups.
	SeatsBefore map[znode.MemberID]memberlist.Seat `json:"seats_before,omitempty"`

	// Order identifies the last reconfig; 0: there has been none.
	Order uint64 `json:"order,omitempty"`
	// ByLines: the members' configurations have changed the list since then.
	ByLines bool `json:"by_lines,omitempty"`
	// Retired are members with an address or a line that a reconfig has ended. Configurations may still
	// have them.
	Retired []Peer `json:"retired,omitempty"`
	// ShownMs is the time at which the entry writes the list into the tree; 0: it does not.
	ShownMs int64 `json:"shown,omitempty"`
}

// BytesMax bounds the JSON of a roster.
const BytesMax = 1 << 20

// ErrInvalid is the error of a list without a voter, or with members that are out of order or have no valid role.
var ErrInvalid = errors.New("a list of members that no ensemble can have")

// Parse decodes and checks the result of Encode.
func Parse(data []byte) (*Roster, error) {
	r := &Roster{}
	if len(data) > BytesMax {
		return nil, ErrInvalid
	}
	if err := json.Unmarshal(data, r); err != nil {
		return nil, err
	}
	return r, r.Check()
}

// Check returns ErrInvalid unless an ensemble can have this list.
func (r *Roster) Check() error {
	ascending := slices.IsSortedFunc(r.Peers, func(a, b Peer) int { return cmp.Or(cmp.Compare(a.ID, b.ID), -1) })
	known := !slices.ContainsFunc(r.Peers, func(p Peer) bool {
		return p.ID == 0 || IsDelegate(uint64(p.ID)) || p.Role != Voter && p.Role != Observer && p.Role != Guest
	})
	if !ascending || !known || len(r.Voters()) == 0 || slices.Contains(r.Before, 0) {
		return ErrInvalid
	}
	return nil
}

// Encode returns the roster as JSON, which cannot fail.
func (r *Roster) Encode() []byte {
	data, err := json.Marshal(r)
	if err != nil {
		panic(err)
	}
	return data
}

// Find returns a member or a guest.
func (r *Roster) Find(id znode.MemberID) (p Peer, found bool) {
	i := slices.IndexFunc(r.Peers, func(p Peer) bool { return p.ID == id })
	if i < 0 {
		return p, false
	}
	return r.Peers[i], true
}

// Voters are the members of the list that vote, ascending.
func (r *Roster) Voters() []znode.MemberID { return ElectorateOf(r.Peers).IDs() }

// Electorates are the voters of the list, and during a change those of the list before.
func (r *Roster) Electorates() []Electorate {
	all := []Electorate{ElectorateOf(r.Peers)}
	if r.Changing() {
		var before Electorate
		for _, id := range r.Before {
			before = append(before, voter{id, r.SeatsBefore[id]})
		}
		all = append(all, before)
	}
	return all
}

// BeginChange makes the roster the beginning of a change.
func (r *Roster) BeginChange(before Electorate) {
	r.Before = before.IDs()
	if before.HasGroups() {
		r.SeatsBefore = before.Seats()
	}
}

// Reconfigured reports whether a reconfig has made the list.
func (r *Roster) Reconfigured() bool { return r.Order != 0 && !r.ByLines }

// Ended reports whether a reconfig has ended an address of a member.
func (r *Roster) Ended(id znode.MemberID, address string) bool {
	return slices.Contains(r.Retired, Peer{ID: id, Address: address})
}

// Moved reports whether a reconfig has ended any, under whatever name.
func (r *Roster) Moved(id znode.MemberID) bool {
	return slices.ContainsFunc(r.Retired, func(p Peer) bool { return p.ID == id && p.Address != "" })
}

// Changing reports whether the majorities of two lists count.
func (r *Roster) Changing() bool { return len(r.Before) > 0 }

// Votes reports whether a member votes in the list, or in the one before while both count.
func (r *Roster) Votes(id znode.MemberID) bool {
	p, _ := r.Find(id)
	return p.Role == Voter || slices.Contains(r.Before, id)
}

// Observes reports whether a member is on the list without a vote.
func (r *Roster) Observes(id znode.MemberID) bool {
	p, _ := r.Find(id)
	return p.Role == Observer
}

// Weightless reports whether an observer is a participant to operators and clients.
func (r *Roster) Weightless(id znode.MemberID) bool {
	p, _ := r.Find(id)
	return p.Role == Observer && p.Weightless()
}

// Everyone are all that take part, ascending: guests and the voters of the list before, too.
func (r *Roster) Everyone() []znode.MemberID {
	ids := slices.Clone(r.Before)
	for _, p := range r.Peers {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Members is the list of members, without guests.
func (r *Roster) Members() (list []Peer) {
	return slices.DeleteFunc(slices.Clone(r.Peers), func(p Peer) bool { return p.Role == Guest })
}

// Majority reports whether those of which has is true decide: a majority of the voters, and during a
// change, one of the voters before.
func (r *Roster) Majority(has func(id znode.MemberID) bool) bool {
	return !slices.ContainsFunc(r.Electorates(), func(e Electorate) bool { return !e.Majority(has) })
}

// SameList reports whether two lists have the same members in the same roles and seats. Addresses do
// not count: the same member may be known by several.
func SameList(a, b []Peer) bool {
	return slices.EqualFunc(a, b, func(a, b Peer) bool { return a.ID == b.ID && a.Role == b.Role && a.Seat == b.Seat })
}

// ConfState returns the roster for raft.
func (r *Roster) ConfState() *pb.ConfState {
	state := &pb.ConfState{}
	for _, p := range r.Peers {
		switch {
		case p.Role == Voter:
			state.Voters = append(state.Voters, uint64(p.ID))
		case slices.Contains(r.Before, p.ID):
			state.LearnersNext = append(state.LearnersNext, uint64(p.ID))
		default:
			state.Learners = append(state.Learners, uint64(p.ID))
		}
	}
	electorates := r.Electorates()
	state.Voters = append(state.Voters, electorates[0].Delegates()...)
	if r.Changing() {
		state.VotersOutgoing = electorates[1].raftVoters()
	}
	return state
}

// Hash identifies the list by the members' numbers, roles and seats.
func (r *Roster) Hash() uint64 {
	h := uint64(14695981039346656037) // FNV-1a
	for _, p := range r.Members() {
		number := uint64(p.ID)
		if p.Role == Observer {
			number |= 1 << 63
		}
		for _, b := range append(binary.LittleEndian.AppendUint64(nil, number), seatText(p.Seat)...) {
			h = (h ^ uint64(b)) * 1099511628211
		}
	}
	return h
}

func (r *Roster) String() string {
	text := ""
	for _, p := range r.Peers {
		text += fmt.Sprintf(" %d:%s%s", p.ID, p.Role, seatText(p.Seat))
	}
	if r.Changing() {
		text += fmt.Sprint(" before ", r.Before)
	}
	return fmt.Sprintf("entry %d%s", r.Index, text)
}

func seatText(s memberlist.Seat) string {
	if s.Group == "" {
		return ""
	}
	return fmt.Sprintf("(group %s, weight %d)", s.Group, s.Weight)
}
