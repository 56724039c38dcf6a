package member

import (
	"testing"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

func TestOwnLineKeepsThePorts(t *testing.T) {
	for _, test := range []struct{ configured, listed, listens, want string }{
		{"0.0.0.0:1:2;3", "a:1:2:observer;3", ":3", "0.0.0.0:1:2:observer;0.0.0.0:3"},
		{"a:1:2", "a:1:2;3", "127.0.0.1:3", "a:1:2:participant;127.0.0.1:3"},
		{"a:1:2", "a:1:2;3", "", "a:1:2:participant"},
		{"a:1:2;3", "a:1:2", ":3", "a:1:2:participant;0.0.0.0:3"},
		{"a:1:2", "b:4:5", ":3", "b:4:5:participant"},
	} {
		c := Config{ID: 1, MemberLines: map[znode.MemberID]string{1: test.configured}}
		listed, _ := memberlist.ParseMember(test.listed)
		if got := c.ownLine(listed, test.listens).String(); got != test.want {
			t.Errorf("%+v: %s", test, got)
		}
	}
}
