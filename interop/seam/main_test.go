package seam

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
)

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

// awaitInSync waits until each partition of some topics, or of all, has all its replicas in sync.
// least is the smallest number of replicas that counts as all.
func awaitInSync(t *testing.T, admin *kadm.Client, least int, topics ...string) {
	t.Helper()
	harness.Until(t, "all replicas in sync", func() error {
		metadata, err := admin.Metadata(harness.Limited(t), topics...)
		err = errors.Join(err, metadata.Topics.Error())
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < max(least, len(p.Replicas)) {
				err = fmt.Errorf("%s-%d: only %v", p.Topic, p.Partition, p.ISR)
			}
		})
		return err
	})
}
