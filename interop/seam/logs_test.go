package seam

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
)

// flood writes records of many sizes as fast as they go, with each codec, so that followers of
// each kind copy large and compressed batches from leaders of each kind.
func (s *stage) flood(t *testing.T) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	noise := make([]byte, 1<<16)
	for i := range noise {
		noise[i] = "the show goes on "[random.IntN(17)]
	}
	for _, codec := range []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	} {
		producer := harness.Client(t, kgo.SeedBrokers(s.Bootstrap()...), kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(1<<20))
		records := make([]*kgo.Record, 2000)
		for i := range records {
			from := random.IntN(len(noise) / 2)
			records[i] = &kgo.Record{Topic: topic, Key: fmt.Appendf(nil, "%d", i), Value: noise[from : from+1<<random.IntN(15)]}
		}
		harness.Produce(t, producer, records...)
		producer.Close()
	}
}

// sameLogs waits until the replicas of each partition hold the same bytes.
func (s *stage) sameLogs(t *testing.T) {
	t.Helper()
	harness.Until(t, "the same log on every replica", func() error {
		for partition := range partitions {
			sums := map[[sha256.Size]byte]string{}
			for _, node := range s.Brokers {
				if _, err := os.Stat(filepath.Join(node.DataDir(), fmt.Sprintf("%s-%d", topic, partition))); os.IsNotExist(err) {
					continue // it has no replica
				}
				log, err := node.Records(topic, partition)
				if err != nil {
					return err
				}
				sums[sha256.Sum256(log)] += fmt.Sprintf("%s (%s) has %d bytes; ", node.Name, s.kinds[node.ID], len(log))
			}
			if len(sums) > 1 {
				return fmt.Errorf("partition %d: %q", partition, slices.Collect(maps.Values(sums)))
			}
		}
		return nil
	})
}
