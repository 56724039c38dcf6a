package broker

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// Broker 2 has only just copied the records when a move deletes them from broker 1.
func TestAMoveDeletesACopyOnlyWhenTheOtherIsOnDisk(t *testing.T) {
	t.Parallel()
	for name, moves := range map[string][][]int32{
		"it is replaced":           {{2}},
		"it is replaced by two":    {{3, 2}},
		"it is removed afterwards": {{1, 2}, {2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, disk := newTestCluster(t, 0, nil), vfs.NewMem()
			folder := func(id int) string { return filepath.Join(c.dir, strconv.Itoa(id), "log", "t-0") }
			var afterPowerCut atomic.Pointer[vfs.Mem]
			c.fs = vfs.WithFaults(disk, func(op vfs.Operation, path string) error {
				if op == vfs.OpRename && path == folder(1) {
					afterPowerCut.CompareAndSwap(nil, disk.Crash(nil))
				}
				return nil
			})
			c.start(1)
			c.createTopic("t", 1, 1, nil)
			client := c.client()
			must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("old")}).FirstErr())
			c.start(2)
			c.start(3)
			c.awaitAlive(3)
			for dir := filepath.Dir(folder(2)); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
				must.NoError(t, disk.SyncDir(filepath.Dir(dir)))
			}
			for _, target := range moves {
				response, err := reassignment("t", target...).RequestWith(t.Context(), client)
				must.NoError(t, err)
				must.NoError(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
				c.await("the move", func(image *metadata.Image) bool {
					state, _ := image.Partition(cluster.TopicPartition{Topic: "t"})
					return slices.Equal(cluster.Int32s(state.Replicas), target) && len(state.ISR) == len(target)
				})
			}
			c.until("the deletion", func() bool { return afterPowerCut.Load() != nil })
			segment := filepath.Join(folder(2), fmt.Sprintf("%020d.log", 0))
			written, err := disk.Stat(segment)
			kept, lost := afterPowerCut.Load().Stat(segment)
			must.NoError(t, errors.Join(err, lost))
			if written.Size() == 0 || kept.Size() != written.Size() {
				t.Errorf("a power cut leaves %d of %d bytes", kept.Size(), written.Size())
			}
		})
	}
}
