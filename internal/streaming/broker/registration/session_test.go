package registration

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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

// A lookup takes 5 s if the first name server is silent, which is longer than a connection may take.
func TestALookupDoesNotCountAgainstTheFirstConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var unresolved error
		resolved := false
		keeper := New(Config{
			Broker: &config.Broker{ZooKeeperConnect: "zk:2181", ZooKeeperSessionTimeout: 3 * time.Second}, Runner: background.New(),
			LoggerOf: func(cluster.BrokerID) *slog.Logger { return slog.New(slog.DiscardHandler) },
			Surroundings: Surroundings{
				AwaitNames: func(context.Context, zkclient.Config) error {
					time.Sleep(5 * time.Second)
					resolved = unresolved == nil
					return unresolved
				},
				Connect: func(ctx context.Context, _ zkclient.Config) (Client, error) {
					if !resolved {
						<-ctx.Done()
					}
					return &expiredClient{}, ctx.Err()
				},
			},
		})
		defer keeper.Stop()
		if err := keeper.connect(t.Context(), true); err != nil {
			t.Error(err)
		}
		unresolved = errors.New("no such host")
		if err := keeper.connect(t.Context(), true); !errors.Is(err, unresolved) || strings.Contains(err.Error(), "running") {
			t.Errorf("without an address: %v", err)
		}
	})
}
