package seam

import (
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/tools/trial"
)

// TestTransactionsAmongBothKinds copies numbers exactly once in clusters of both kinds of broker.
// Each broker is killed once, so that the transaction coordinator, the group's and the partitions'
// leaders move from one kind to the other and back.
func TestTransactionsAmongBothKinds(t *testing.T) {
	for _, cast := range []cast{
		{ensemble: ours, brokers: []kind{ours, apache, ours}},
		{ensemble: apache, brokers: []kind{apache, ours, apache}},
	} {
		t.Run(string(cast.brokers[0])+" "+string(cast.brokers[1])+" "+string(cast.brokers[2]), func(t *testing.T) {
			s := setUp(t, cast)
			s.open(t, 1)
			harness.CreateTopics(t, s.admin, 3, 3, nil, "in", "out")
			var kills []func()
			for _, broker := range s.Brokers {
				kills = append(kills, func() {
					broker.Kill()
					s.restart(t, broker)
				})
			}
			copying := trial.ExactlyOnce{Bootstrap: s.Bootstrap(), ID: "copier", In: "in", Out: "out", Total: 3000}
			if err := copying.Run(harness.Limited(t), kills...); err != nil {
				t.Fatal(err)
			}
		})
	}
}
