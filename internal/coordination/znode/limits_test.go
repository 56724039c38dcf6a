package znode

import (
	"bytes"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
)

// TestResolveACLIsLinear: limits keep new long lists out of the log. But a long list that is in the
// log already is applied again at every start. If each entry were compared with all others, this test
// would not end before the time limit of all tests.
func TestResolveACLIsLinear(t *testing.T) {
	longtest.Slow(t)
	list := make([]jute.ACL, 1_000_000)
	for i := range list {
		list[i] = jute.ACL{Perms: int32(i), ID: jute.ID{Scheme: SchemeAuth}}
	}
	if stored, code := resolveACL(list, []jute.ID{DigestID("u:p")}, 0); code != jute.OK || len(stored) != len(list) {
		t.Fatal(len(stored), code)
	}
}

// However deep clients nest nodes, a snapshot contains them all.
func TestDeepTree(t *testing.T) {
	longtest.Slow(t)
	m, path := withSession(t), ""
	for range 2000 {
		path += "/a"
		mustCreate(t, m, path, 0)
	}
	var snapshot bytes.Buffer
	frozen := m.Freeze()
	defer frozen.Close()
	if _, err := frozen.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(&snapshot)
	must.NoError(t, err)
	if _, exists := restored.Exists(path); !exists {
		t.Error("the deepest node is lost")
	}
}
