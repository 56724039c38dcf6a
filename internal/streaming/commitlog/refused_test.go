package commitlog

import (
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

func TestALogWithoutRoomIsCreatedLater(t *testing.T) {
	for _, isNew := range []bool{true, false} {
		full, calls := false, 0
		m := twoDirs(t, vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, _ string) error {
			if full && op == vfs.OpMkdir {
				return syscall.ENOSPC
			}
			return nil
		}))
		m.config.OnRoom = func(string) { calls++ }
		tp := cluster.TopicPartition{Topic: "t"}
		full = true
		_, err := m.GetOrCreate(tp, cluster.TopicID{1}, DefaultLogConfig(), isNew)
		wantCode(t, err, kerr.KafkaStorageError)
		full = false
		for range 20 {
			m.Background()
		}
		l, err := m.GetOrCreate(tp, cluster.TopicID{1}, DefaultLogConfig(), false)
		must.NoError(t, err)
		if calls != 1 || l.LostFolder() == isNew {
			t.Errorf("new: %v; %d calls of OnRoom, folder lost: %v", isNew, calls, l.LostFolder())
		}
	}
}
