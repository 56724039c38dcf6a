package zkserver

import (
	"testing"

	"understudy/internal/coordination/jute"
)

func TestTheWordDiskNeedsNoWhitelistAndNoQuorum(t *testing.T) {
	_, m, addr := start(t, Config{})
	if got := fourLetter(t, addr, "disk"); got != "Full: false\n" {
		t.Errorf("with room: %q", got)
	}
	m.full.Store(true)
	m.setServing(false)
	if got := fourLetter(t, addr, "disk"); got != "Full: true\n" {
		t.Errorf("full: %q", got)
	}
}

func TestWritesOnFullDisks(t *testing.T) {
	_, m, addr := start(t, Config{})
	r := open(t, addr)
	for _, path := range []string{"/a", "/b", "/c", "/e"} {
		r.do(jute.OpCreate, create(path, "", 0))
	}
	type body = func([]byte) []byte
	remove := func(path string) body {
		return func(dst []byte) []byte { return jute.AppendInt32(jute.AppendString(dst, path), -1) }
	}
	removeAnd := func(path string, op jute.OpCode, second body) body {
		return func(dst []byte) []byte {
			dst = remove(path)((&jute.MultiHeader{Type: jute.OpDelete}).Append(dst))
			return jute.MultiEnd.Append(second((&jute.MultiHeader{Type: op}).Append(dst)))
		}
	}
	m.full.Store(true)
	r = open(t, addr)
	for i, step := range []struct {
		op   jute.OpCode
		body body
		want jute.Code
	}{
		{jute.OpCreate, create("/d", "", 0), jute.NotReadOnly},
		{jute.OpSetData, setData("/a", "x", -1), jute.NotReadOnly},
		{jute.OpMulti, removeAnd("/c", jute.OpCreate, create("/d", "", 0)), jute.NotReadOnly},
		{jute.OpDelete, remove("/a"), jute.OK},
		{jute.OpMulti, removeAnd("/b", jute.OpDelete, remove("/e")), jute.OK},
		{jute.OpGetData, read("/b", false), jute.NoNode},
		{jute.OpGetData, read("/c", false), jute.OK},
	} {
		if got := r.do(step.op, step.body).Err; got != step.want {
			t.Errorf("step %d, %v: %v", i, step.op, got)
		}
	}
	m.full.Store(false)
	if got := r.do(jute.OpCreate, create("/d", "", 0)).Err; got != jute.OK {
		t.Errorf("with room: %v", got)
	}
}
