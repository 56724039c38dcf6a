package roster

import (
	"slices"
	"testing"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

func TestMajorityOfGroups(t *testing.T) {
	seated := func(groups string, weights ...uint32) (e Electorate) {
		for i, group := range groups {
			e = append(e, voter{znode.MemberID(i + 1), memberlist.Seat{Group: string(group), Weight: append(weights, 1)[min(i, len(weights))]}})
		}
		return e
	}
	for _, c := range []struct {
		voters  Electorate
		present []znode.MemberID
		want    bool
	}{
		{seated("aaabbbccc"), []znode.MemberID{1, 2, 8, 9}, true},
		{seated("aaabbbccc"), []znode.MemberID{1, 2, 3, 4, 7}, false},
		{seated("abab"), []znode.MemberID{1, 2, 3}, false},
		{seated("aaa", 3), []znode.MemberID{1}, true},
		{seated("aaa", 2), []znode.MemberID{1}, false},
		{seated("aaa", 2), []znode.MemberID{2, 3}, false},
		{seated("aaa", 1<<32-1, 1<<32-1, 1<<32-1), []znode.MemberID{2, 3}, true},
	} {
		if got := c.voters.Majority(func(id znode.MemberID) bool { return slices.Contains(c.present, id) }); got != c.want {
			t.Errorf("%v of %v: %v", c.present, c.voters, got)
		}
	}
}
