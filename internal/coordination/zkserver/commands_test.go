package zkserver

import (
	"fmt"
	"testing"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

func TestTraceMaskIsKept(t *testing.T) {
	_, _, addr := start(t, Config{})
	if set, got := fourLetter(t, addr, "stmk\x00\x00\x00\x00\x00\x00\x01\x02"), fourLetter(t, addr, "gtmk"); set != "258" || got != "258" {
		t.Errorf("stmk: %q, gtmk: %q", set, got)
	}
}

// leaderOfObservers is connected to a voter and to one of two observers.
type leaderOfObservers struct{ Member }

func (leaderOfObservers) Status() ensemble.Status {
	return ensemble.Status{Mode: ensemble.ModeLeader, Peers: []znode.MemberID{2, 3}, SyncedObservers: 1, LastSnapshot: ensemble.LastSnapshot{Zxid: 0x1f, At: time.Unix(77, 0)}}
}

func (leaderOfObservers) Members() ensemble.Members {
	return ensemble.Members{Peers: roster.PeersOf(memberlist.List{
		2: {Host: "b", QuorumPort: 2, ElectionPort: 3, ClientPort: -1},
		3: {Host: "c", QuorumPort: 2, ElectionPort: 3, ClientPort: -1, Observer: true},
		4: {Host: "d", QuorumPort: 2, ElectionPort: 3, ClientPort: -1, Observer: true},
	})}
}

func TestObserversAndLastSnapshot(t *testing.T) {
	r := reporter{&Server{member: leaderOfObservers{}}}
	const want = "map[observers:[map[remote_socket_address:c:2 sid:3]] synced_observers:1] map[timestamp:77 zxid:1f]"
	if got := fmt.Sprint(showObservers(r), showLastSnapshot(r)); got != want {
		t.Error(got)
	}
}
