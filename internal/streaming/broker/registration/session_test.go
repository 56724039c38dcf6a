package registration

import (
	"context"
	"log/slog"
	"testing"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// expiredClient is a session that has ended.
type expiredClient struct {
	Client
	asked func()
}

func (c *expiredClient) Do(context.Context, zkclient.Op) zkclient.Result {
	c.asked()
	return zkclient.Result{Err: zkclient.ErrSessionExpired}
}

// A session expires while the broker compares the ensemble with its memory. It must give up, to begin the next.
func TestComparisonEndsWithItsSession(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	questions := 0
	client := &expiredClient{asked: func() {
		if questions++; questions > 1 {
			cancel()
		}
	}}
	keeper := testKeeper(t, client)
	if keeper.recheck(ctx, client) || questions != 1 {
		t.Errorf("%d questions", questions)
	}
}

func (c *expiredClient) Session() (none zkclient.Session) { return none }

func testKeeper(t *testing.T, client Client) *Keeper {
	settings, _, err := config.ParseBroker(map[string]string{"zookeeper.connect": "unused:2181"}, false)
	if err != nil {
		t.Fatal(err)
	}
	logs, err := commitlog.Open(commitlog.Config{Dirs: []string{t.TempDir()}, Periods: settings.LogPeriods})
	if err != nil {
		t.Fatal(err)
	}
	k := New(Config{
		Broker: settings, Runner: background.New(),
		LoggerOf: func(cluster.BrokerID) *slog.Logger { return slog.New(slog.DiscardHandler) },
	})
	k.logs, k.mu.client = logs, client
	t.Cleanup(func() { k.Stop(); _ = logs.Close(true) })
	return k
}

func TestOnlyThePresentSessionExpires(t *testing.T) {
	keeper, expiries := testKeeper(t, &expiredClient{}), 0
	keeper.config.OnExpired = func() { expiries++ }
	keeper.onExpired(&expiredClient{})
	if keeper.onExpired(keeper.Client()); expiries != 1 {
		t.Errorf("the broker learns of %d expiries", expiries)
	}
}
