package ensemble

import (
	"fmt"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
)

// claims keeps a server that has always been alone from serving, if members of another ensemble dial it as one of
// theirs. Either its disk was replaced while its configuration was older than that ensemble's list, or two servers
// with data of their own were configured as one ensemble. The same holds for the only voter if its directory is an
// older copy, from before its ensemble grew. Only the operator knows whose data counts.
type claims struct {
	*consensus
	m       *Member
	changes *changes

	// beganOnSilence: this process has begun an empty ensemble because no other had dialled it. A claim proves
	// that wrong, so it counts permanently (wish.Contested). Any other claim may come from an ensemble that the
	// operator has given up, and counts while it is repeated.
	beganOnSilence bool
	until          time.Time
	loggedAt       time.Time
}

func (c *claims) contested() bool { return c.permanent() || c.now.Before(c.until) }

func (c *claims) permanent() bool { return c.changes.wish.Contested && !c.m.config.FirstStart }

func (c *claims) tick() {
	by := znode.MemberID(c.m.greeter.claimedBy.Swap(0))
	if by != 0 && c.members.decidesAlone() && c.members.roster().Listed == 0 {
		c.until = c.now.Add(c.m.config.initTimeout())
		if c.beganOnSilence {
			c.remember()
		}
	}
	if heard := c.changes.heard; heard != nil && c.leads() && c.m.lacksOwnChange(heard.Index) {
		c.until = c.now.Add(c.m.config.initTimeout())
		c.remember()
	}
	if c.contested() && c.now.Sub(c.loggedAt) >= waitingLogInterval {
		c.loggedAt = c.now
		c.logWayOn(by)
	}
}

func (c *claims) remember() {
	if !c.changes.wish.Contested {
		c.changes.wish.Contested = true
		c.changes.storeWish()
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

func (c *claims) logWayOn(by znode.MemberID) {
	hint := "this server has data of its own. If the other ensemble has been given up, stop its members: " +
		"this server then serves again after initLimit. Otherwise, " + transport.HintChooseState
	if c.permanent() {
		hint = "its disk was empty or is an older copy; to join that ensemble, stop this server, write all server.N lines into zoo.cfg, " +
			"and run understudy coordinator new-ensemble copy. To stay alone, stop that ensemble, and run new-ensemble keep here, " +
			"or new-ensemble empty if this server has no data"
	}
	var attributes []any
	if by != 0 {
		attributes = append(attributes, "member", roster.NumberOf(by))
	}
	c.m.View(func(machine *znode.Machine) { attributes = append(attributes, "znodesHere", machine.NodeCount()) })
	c.m.logger.Error("another ensemble counts this server as its member; it serves no clients", append(attributes, "hint", hint)...)
}
