package zookeeper

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/coordination/jute"
	"understudy/internal/tools/fleet"
)

// TestSameLocalSessions compares what clients of local sessions see, except the zxids of writes: our
// proxy session takes one, and so does a write that Apache's servers refuse.
func TestSameLocalSessions(t *testing.T) {
	apache := foreign.Apache(t)
	for _, c := range []struct {
		members int
		upgrade bool
	}{{2, true}, {2, false}, {1, false}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			want, got := localAnswers(t, apache, c.members, c.upgrade), localAnswers(t, nil, c.members, c.upgrade)
			for i := range want {
				if got[i] != want[i] {
					t.Errorf("ours:   %s\nApache: %s", got[i], want[i])
				}
			}
		})
	}
}

var (
	shownZxid     = regexp.MustCompile(`z[+-]\d+|zxid \S+`)
	localSessions = regexp.MustCompile(`zk_local_sessions\t\d+`)
)

func localAnswers(t *testing.T, kind *fleet.Program, members int, upgrade bool) (answers []string) {
	f := harness.StartFleet(t, coordinators(kind, members, map[string]string{
		"localSessionsEnabled": "true", "localSessionsUpgradingEnabled": fmt.Sprint(upgrade), "syncLimit": "60",
		"minSessionTimeout": fmt.Sprint(shortTimeout), "maxSessionTimeout": fmt.Sprint(longTimeout),
	}))
	defer f.KillAll()
	leader, follower := f.Members[0].Addr, f.Members[members-1].Addr
	if node, err := f.EnsembleLeader(); err == nil && node.Addr != leader {
		leader, follower = follower, leader
	}
	s := &side{names: names{sessions: map[jute.SessionID]string{}}}
	defer s.close()
	c := &s.clients[0]
	var seen []string
	note := func(what string) {
		answers, seen = append(answers, what+": "+shownZxid.ReplaceAllString(strings.Join(seen, "; "), "z")), nil
	}
	connect := func(addr string, session int, timeout int32, requests ...request) {
		c.addr = addr
		s.connect(c, hello{session: session, timeout: timeout, readOnly: []byte{0}}, requests, &seen)
	}
	count := func() {
		answer, _ := fleet.FourLetterWord(c.addr, "mntr")
		seen = append(seen, localSessions.FindString(answer))
	}
	create := func(path string, flags jute.CreateFlags) request {
		return request{xid: 1, op: jute.OpCreate2, body: (&jute.CreateRequest{Path: path, ACL: jute.OpenACL, Flags: flags}).Append(nil)}
	}
	multi := func(creates ...request) request {
		var body []byte
		for _, r := range creates {
			body = slices.Concat(body, (&jute.MultiHeader{Type: jute.OpCreate, Err: -1}).Append(nil), r.body)
		}
		return request{xid: 2, op: jute.OpMulti, body: jute.MultiEnd.Append(body)}
	}
	exists := func(path string) request {
		return request{xid: 3, op: jute.OpExists, body: append(jute.AppendString(nil, path), 0)}
	}
	end := request{xid: 4, op: jute.OpCloseSession, closes: true}

	connect(follower, newSession, longTimeout, exists("/none"), end)
	before := c.lastZxid
	connect(follower, newSession, longTimeout, exists("/none"), end)
	note(fmt.Sprintf("a session takes %d zxids", c.lastZxid-before))
	connect(follower, 0, longTimeout)
	note("returns after its close")

	connect(follower, newSession, longTimeout, create("/p", 0), multi(create("/p/m", 0)))
	count()
	note("writes")
	connect(follower, 0, longTimeout, exists("/p"))
	note("returns to its member")
	connect(leader, 0, longTimeout)
	note("returns to another member")

	connect(follower, newSession, longTimeout, create("/e", jute.FlagEphemeral), exists("/e"))
	count()
	note("an ephemeral node")
	connect(leader, 0, longTimeout, request{xid: 5, op: jute.OpSync, body: jute.AppendString(nil, "/")}, exists("/e"), end)
	note("then moves")
	connect(leader, newSession, longTimeout, exists("/e"), multi(create("/a", 0), create("/b", jute.FlagEphemeralSequential), create("/c", 0)), exists("/a"))
	count()
	note("an ephemeral node in a multi")

	connect(follower, newSession, shortTimeout)
	s.readToEnd(c, &seen)
	ended := len(seen)
	connect(follower, 0, longTimeout)
	// While Apache's server still ends the session, it can close the new connection without an answer.
	if kind != nil && slices.Equal(seen[ended:], []string{"closed"}) {
		seen = seen[:ended]
		connect(follower, 0, longTimeout)
	}
	note("returns after its timeout")
	return answers
}
