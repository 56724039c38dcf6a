package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/tools/admin"
)

// answers returns the states of members 1, 2, … of a list of five, with these modes. "" is one that is down.
func answers(t *testing.T, seats string, modes ...string) (members []admin.MemberState) {
	list, _, err := memberlist.Parse("server.1=a:1:2,server.2=b:1:2,server.3=c:1:2,server.4=d:1:2,server.5=e:1:2," + seats)
	must.NoError(t, err)
	for i, mode := range modes {
		m := admin.MemberState{Address: fmt.Sprint("m", i+1)}
		if mode != "" {
			m.Reached, m.Serving, m.Mode, m.List, m.Number = true, true, mode, list, uint64(i+1)
		}
		members = append(members, m)
	}
	return members
}

func TestRollCall(t *testing.T) {
	const l, f, o = "leader", "follower", "observer"
	for name, test := range map[string]struct {
		members []admin.MemberState
		finding string
		needed  []string
	}{
		"all":        {answers(t, "", l, f, f, f, f), "", nil},
		"three":      {answers(t, "", l, f, f), "not checked: server.4 (d)", []string{"m1", "m2", "m3"}},
		"one down":   {answers(t, "", l, f, f, f, ""), "do not serve: m5", nil},
		"copying":    {answers(t, "", l, f, f, o, o), "do not vote yet: m4", []string{"m1", "m2", "m3"}},
		"a guest":    {answers(t, "", l, f, f, f, f, o), "do not vote: m6", nil},
		"groups":     {answers(t, "group.1=1,group.2=2,group.3=3:4:5", l, f, f, f, f), "", nil},
		"two groups": {answers(t, "group.1=1,group.2=2:3:4:5", l, f, f, f, f), "no quorum without server.1", []string{"m1"}},
		"a weight":   {answers(t, "group.1=1:2:3:4:5,weight.2=4", l, f, f, f, f), "no quorum without server.2", []string{"m2"}},
	} {
		found := CheckEnsemble(test.members)
		if len(found) != min(len(test.finding), 1) || !strings.Contains(fmt.Sprint(found), test.finding) {
			t.Errorf("%s: %v", name, found)
		}
		if needed := CallRoll(test.members).Needed(); !slices.Equal(needed, test.needed) {
			t.Errorf("%s: %v are needed", name, needed)
		}
	}
}
