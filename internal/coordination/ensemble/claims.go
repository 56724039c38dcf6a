package ensemble

import (
	"fmt"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
)

// claims keeps a server that has always been alone from serving, once a member of another ensemble has dialled it as
// one of its own. The server began because no other had dialled it, and the claim proves that wrong: its disk was replaced
// while its configuration was older than that ensemble's list. The same holds for the only voter if its directory is
// an older copy, from before its ensemble grew. Only the operator knows whose data counts, so the claim is stored
// (desiredList.Contested). A server whose state the operator has chosen continues: the claim comes from the ensemble before.
type claims struct {
	*consensus
	m       *Member
	changes *changes

	olderCopy bool
	dialledAt time.Time // by any member of another ensemble
	loggedAt  time.Time
}

func (c *claims) contested() bool {
	return c.olderCopy || c.changes.desired.Contested && !c.m.config.FirstStart
}

// hasRival reports whether a member that waits for others is dialled by another ensemble: they may have begun without it.
// It has no majority in any case, so this names the likely cause, and ends read-only mode.
func (c *claims) hasRival() bool {
	leaderless := c.leader == 0 && c.now.Sub(c.leaderlessSince) > leaderlessServingMax && c.members.votes(c.members.self)
	return c.now.Sub(c.dialledAt) < soleVoterWait && (leaderless || c.changes.awaitsOthers())
}

func (c *claims) tick() {
	stranger := c.m.greeter.stranger.Swap(nil)
	claimed := stranger != nil && stranger.Members != noClaim
	if claimed || stranger != nil && c.changes.awaitsOthers() {
		c.dialledAt = c.now
	}
	claimed = claimed && c.members.decidesAlone() && c.members.roster().Listed == 0
	if claimed && !c.m.config.Chosen && !c.m.config.FirstStart {
		c.remember()
	}
	if heard := c.changes.heard; heard != nil && c.leads() && c.m.lacksOwnChange(heard.Index) {
		c.olderCopy = true
		c.remember()
	}
	if (c.contested() || claimed || c.hasRival()) && c.now.Sub(c.loggedAt) >= waitingLogInterval {
		c.loggedAt = c.now
		c.logWayOn(stranger)
	}
}

func (c *claims) remember() {
	if !c.changes.desired.Contested {
		c.changes.desired.Contested = true
		c.changes.storeDesiredList()
	}
}

// lacksOwnChange reports whether this member is the only voter, and its directory lacks the list of members that an entry
// has made. No such entry is committed without it, so the directory has been replaced by an older copy.
func (m *Member) lacksOwnChange(entry uint64) bool {
	return m.members.decidesAlone() && entry > max(m.members.roster().Index, m.log.MembersEntry())
}

// checkNote returns an error if the note shows a reconfig that the directory of the only voter has never seen.
func (m *Member) checkNote(noted *roster.Roster) error {
	r := m.members.roster()
	if noted == nil || len(noted.Peers) == 1 || r.Order != 0 || m.log.Ensemble() == 0 || !m.lacksOwnChange(r.Index+1) {
		return nil
	}
	return fmt.Errorf("ensemble: %s is an older copy: this member is alone in it, and has since noted the members %v. "+
		"To join them, run understudy coordinator new-ensemble copy. To continue alone with the older data, stop them, run "+
		"that command on each, and remove this member's note next to zoo.cfg (zoo.cfg.members.%d)",
		m.config.Dir, noted.Everyone(), roster.NumberOf(m.config.ID))
}

func (c *claims) logWayOn(stranger *transport.Hello) {
	var attributes []any
	if stranger != nil {
		attributes = append(attributes, "member", roster.NumberOf(stranger.From))
	}
	c.m.View(func(machine *znode.Machine) { attributes = append(attributes, "znodesHere", machine.NodeCount()) })
	hint := "this server has data of its own; " + transport.HintChooseState
	switch {
	case c.contested():
		hint = "its disk may have been empty, or an older copy. To join that ensemble, stop this server, write all server.N lines into zoo.cfg, " +
			"and run understudy coordinator new-ensemble copy. To stay alone, stop that ensemble, and run new-ensemble keep here, " +
			"or new-ensemble empty if this server has no data"
	case !c.hasRival():
		c.m.logger.Error("a member of an earlier ensemble still runs; with a majority, that ensemble serves clients, too",
			append(attributes, "hint", "stop its members, and run understudy coordinator new-ensemble copy on each")...)
		return
	}
	c.m.logger.Error("another ensemble counts this server as its member; it serves no clients", append(attributes, "hint", hint)...)
}
