package ensemble

import (
	"encoding/json"
	"fmt"
	"slices"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
)

// admission compares the members of the configuration with what the directory knows of them, when a
// member starts.
type admission struct {
	members *membership
	dir     string
	noted   *roster.Roster // see note; nil: there is none
	desired desiredList    // of this member
	// checksHosts: only members on known hosts are let in. The first list has no addresses, so the directory keeps those
	// of the last configuration, for members that an edit removes and that still vote.
	checksHosts bool
}

// admit decides which list counts: the one on which the ensemble has agreed, if the directory has it; else
// that of a note; else that of the configuration.
func (a *admission) admit(found wal.Members) (store wal.Members, err error) {
	configured := a.members.configured
	a.desired = desiredList{List: configured}
	if a.noted != nil && found.Agreed == nil && found.Ensemble == 0 {
		a.members.agreed.Store(a.noted)
		a.desired.Since = overruled
		store.Configured = a.desired.encode()
		return store, nil
	}
	agreed := &roster.Roster{Peers: a.listOf(found.Identity)}
	began := found.Ensemble != 0 || len(agreed.Peers) == 1
	if found.Identity.Member == 0 || found.Agreed == nil && !began {
		if a.checksHosts {
			store.Configured = a.desired.encode()
		}
		return store, nil
	}
	last := desiredList{List: agreed.Peers}
	if found.Agreed != nil {
		if agreed, err = roster.Parse(found.Agreed); err != nil {
			return store, fmt.Errorf("ensemble: the list of members in %s: %w", a.dir, err)
		}
	}
	if found.Configured != nil {
		if err := json.Unmarshal(found.Configured, &last); err != nil {
			return store, fmt.Errorf("ensemble: the configured members in %s: %w", a.dir, err)
		}
	}
	for i, p := range agreed.Peers {
		if before, known := (&roster.Roster{Peers: last.List}).Find(p.ID); known && p.Address == "" && found.Agreed == nil {
			agreed.Peers[i].Address, agreed.Peers[i].Line = before.Address, before.Line
		}
	}
	if a.members.alone() && slices.Equal(agreed.Voters(), []znode.MemberID{a.members.self}) && !agreed.Changing() {
		agreed.Peers = agreed.Members() // guests cannot reach a single server, and no decision needs them
	}
	if a.members.alone() && len(agreed.Everyone()) > 1 {
		return store, fmt.Errorf("ensemble: %s belongs to an ensemble of the members %v, and the configuration has only "+
			"this one; write their server.N lines into zoo.cfg, or check dataDir. To continue alone with this member's state, "+
			"stop all, and run understudy coordinator new-ensemble (see --help)", a.dir, agreed.Everyone())
	}
	a.members.agreed.Store(agreed)
	a.members.provisional = false
	a.desired.Order = last.Order
	if roster.SameList(last.List, configured) {
		a.desired.Since, a.desired.New, a.desired.Contested = last.Since, last.New, last.Contested
		if a.checksHosts && (found.Configured == nil || !slices.Equal(last.List, configured)) {
			store.Configured = a.desired.encode()
		}
		return store, nil
	}
	a.desired.New, a.desired.Contested = true, last.Contested && a.members.decidesAlone()
	store.Configured = a.desired.encode()
	if found.Agreed == nil {
		store.Agreed = agreed.Encode() // the identity gets the new configuration
	}
	return store, nil
}

// listOf returns the members of an identity, with the addresses of the configuration.
func (a *admission) listOf(identity wal.Identity) (list []roster.Peer) {
	configured := &roster.Roster{Peers: a.members.configured}
	for _, id := range identity.Members {
		p, _ := configured.Find(znode.MemberID(id))
		p.ID, p.Role, p.Seat = znode.MemberID(id), roster.Voter, identity.Seats[id]
		if slices.Contains(identity.Observers, id) {
			p.Role = roster.Observer
		}
		list = append(list, p)
	}
	return list
}

// keepRoster makes a roster durable, unless the directory has a later one. by keeps two goroutines that
// store the same roster apart.
func (m *Member) keepRoster(r *roster.Roster, by string) {
	if err := m.storeRoster(r, by); err != nil {
		m.fail(err)
	}
}

func (m *Member) storeRoster(r *roster.Roster, by string) error {
	if r.Index < m.keeps.Load() {
		return nil
	}
	if err := m.log.StoreMembers(r.Index, r.Encode(), by); err != nil {
		return err
	}
	for keeps := m.keeps.Load(); keeps <= r.Index && !m.keeps.CompareAndSwap(keeps, r.Index+1); {
		keeps = m.keeps.Load()
	}
	return nil
}
