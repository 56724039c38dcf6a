package datadir_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// TestOldStoresOpen reads three remote records, and copies a fourth. The first store has no marker. The last one has
// the reach in its marker, and a transaction with receipts.
func TestOldStoresOpen(t *testing.T) {
	longtest.Slow(t)
	for _, commit := range []string{"dd14fafa", "7c708a24", "83799751", "e50c190b"} {
		t.Run(commit, func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, commit+"-tiered", "tiered", dir)
			servers := start(t, understudy.Config{Data: filepath.Join(dir, "data"), Tier: filepath.Join(dir, "tier")})
			user := client(t, kgo.SeedBrokers(servers.Kafka()...), kgo.ConsumeTopics("old"))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			must.NoError(t, user.ProduceSync(ctx, &kgo.Record{Topic: "old", Value: []byte("4")}).FirstErr())
			for local := int64(0); local < 4; time.Sleep(50 * time.Millisecond) { // no event announces a copy
				starts, _ := kadm.NewClient(user).ListLocalLogStartOffsets(ctx, "old")
				must.NoError(t, ctx.Err())
				local = starts["old"][0].Offset
			}
			read := ""
			for len(read) < 4 && ctx.Err() == nil {
				user.PollFetches(ctx).EachRecord(func(r *kgo.Record) { read += string(r.Value) })
			}
			if read != "1234" {
				t.Errorf("the topic has %s", read)
			}
		})
	}
}
