package ensemble

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"slices"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

// note is what a member leaves for a later start without data: a reconfig has overruled its configuration.
// Apache ZooKeeper rewrites zoo.cfg instead. A note counts until the operator changes the server.N lines.
type note struct {
	Member     znode.MemberID `json:"member"`
	Dir        string         `json:"dataDir"`
	Configured []roster.Peer  `json:"configured"`
	List       *roster.Roster `json:"list"`
}

// Note returns what belongs into Config.Notes of later starts; nil if there has been no reconfig. known is
// false while the member has not joined an ensemble.
func (m *Member) Note() (text []byte, known bool) {
	r := m.members.roster()
	if r.Order == 0 {
		return nil, m.log.Ensemble() != 0
	}
	first := &roster.Roster{Peers: r.Members(), Order: r.Order, ByLines: r.ByLines, Retired: r.Retired}
	text, err := json.Marshal(note{m.config.ID, absolute(m.config.Dir), m.members.configured, first})
	return append(text, '\n'), err == nil
}

func absolute(dir string) string {
	if path, err := filepath.Abs(dir); err == nil {
		return path
	}
	return dir
}

// noted is the list of the first note that counts; nil if none does.
func (c *Config) noted() *roster.Roster {
	for _, text := range c.Notes {
		var n note
		if json.Unmarshal(text, &n) != nil || n.List == nil || n.List.Check() != nil || n.List.Index != 0 {
			continue
		}
		// A new disk may be mounted in another place. That matters if the configuration names no member to ask.
		own := n.Member == c.ID && (n.Dir == absolute(c.Dir) || len(c.Peers) == 1)
		if own && slices.Equal(n.Configured, c.list()) && (c.Joinable || len(c.Peers) > 1) {
			return n.List
		}
	}
	return nil
}

// BeginsAsVoter reports whether this member votes in the list that a start without data takes. Only then can a new
// ensemble begin with its state.
func (c *Config) BeginsAsVoter() bool {
	return len(c.Peers) == 0 || cmp.Or(c.noted(), &roster.Roster{Peers: c.list()}).Votes(c.ID)
}

// Noted returns the members that a start without data takes from Notes instead of Peers; nil if it takes Peers.
func (c *Config) Noted() memberlist.List {
	if r := c.noted(); r != nil {
		return Members{Peers: r.Peers}.List()
	}
	return nil
}
