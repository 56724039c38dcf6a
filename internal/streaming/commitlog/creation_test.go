package commitlog

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// The disk fills up while a log is created, and the controller repeats its request. A second folder in
// another directory would keep the broker from starting.
func TestFailedCreationIsNotRepeatedElsewhere(t *testing.T) {
	disk := vfs.WithFaults(vfs.NewMem(), func(_ vfs.Operation, path string) error {
		if strings.HasPrefix(filepath.ToSlash(path), "/a/t-0/") {
			return errors.New("no space left on device")
		}
		return nil
	})
	m, err := Open(Config{Dirs: []string{"/a", "/b"}, FS: disk, ClusterID: "c", BrokerID: 1, Periods: testPeriods, Stepped: true})
	must.NoError(t, err)
	create := func(partition int32) error {
		_, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: partition}, cluster.TopicID{1}, DefaultLogConfig(), true)
		return err
	}
	if first, again, other := create(0), create(0), create(1); first == nil || again == nil || other != nil {
		t.Errorf("first: %v; again: %v; another partition: %v", first, again, other)
	}
}
