package versions

import (
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/interop/gozk"
)

func TestClientsOfZooKeeper(t *testing.T) {
	longtest.Require(t)
	for _, f := range []*family{zookeeper, curator, kazoo} {
		f.each(t, useZooKeeper)
	}
}

// useZooKeeper expects that a client's session and watch outlast a restart of the server.
func useZooKeeper(t *testing.T, f *family, version string) {
	f.install(t, version) // so that no server idles meanwhile
	s := start(t, 1)
	d := f.start(t, version, s.Field("zookeeper"))
	d.do("exercise")
	d.do("hold /held")
	s.provoke(`{"fault": "stop-ensemble"}`)
	s.provoke(`{"fault": "start-ensemble"}`)

	other := gozk.Connect(t, 30*time.Second, s.Field("zookeeper"))
	_, err := other.Set("/held", []byte("news"), 0)
	must.NoError(t, err)
	sameValues(t, d.do("changed"), []string{"news"})
	d.do("close")
	if exists, _, err := other.Exists("/held"); exists || err != nil {
		t.Errorf("after the session's end, its znode exists: %v, %v", exists, err)
	}
}
