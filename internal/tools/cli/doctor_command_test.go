package cli

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"understudy"
	"understudy/internal/checks/logtest"
	"understudy/internal/checks/must"
)

func TestDoctorCausesNoWarningAtCoordinators(t *testing.T) {
	var log logtest.Buffer
	servers, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	must.NoError(t, err)
	t.Cleanup(func() { must.NoError(t, servers.Stop(context.Background())) })
	s := &stage{Cluster: servers, t: t}
	s.expect("doctor "+servers.ZooKeeper(), "ok$")
	s.expect("doctor "+s.file("zookeeper.client.secure=false\nzookeeper.connect="+servers.ZooKeeper()), "There is one coordinator.* ok$")
	if strings.Contains(log.String(), "client refused") {
		t.Error(log.String())
	}
}
