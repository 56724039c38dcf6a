package zkmode

import (
	"log/slog"
	"strings"
	"testing"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
)

func TestDenialsAreLogged(t *testing.T) {
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	a := &Authorizer{Broker: &Broker{Logger: logger, Running: t.Context()}}
	a.table.Store(&acl.Table{})
	client := &access.Origin{Principal: access.Principal{Type: "User", Name: "app"}, Host: "127.0.0.1"}
	const want = "principal=User:app host=127.0.0.1 operation=WRITE kind=TOPIC name=orders"
	if a.Allows(client, access.Write, access.Topic("orders")) || !strings.Contains(log.String(), want) {
		t.Errorf("the log has %q", &log)
	}
}
