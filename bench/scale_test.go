package main

import (
	"slices"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

// A request that reads something of each broker would cost 14 more in the larger cluster, and hundreds more for each
// topic, group or ACL. Timers add a few to any row.
func TestRequestsCostTheEnsembleTheSame(t *testing.T) {
	longtest.Require(t)
	const slack = 5
	binary, _, remove, err := fleet.Build(t.Context())
	must.NoError(t, err)
	defer remove()
	small := map[string]float64{}
	for _, size := range []scaleSize{7, 21} {
		must.NoError(t, withScaleCluster(t.Context(), t.TempDir(), fleet.Understudy(binary, ""), size, func(c *scaleCluster) error {
			clients, err := c.connect(t.Context())
			must.NoError(t, err)
			defer clients.close()
			meter := newScaleMeter(c)
			for _, row := range slices.Concat(clients.requests(), clients.changes(), []scaleRow{scaleViews{c, binary}.briefMetrics()}) {
				if row.times < seldom { // it asks about everything, or is no request
					continue
				}
				row.times = seldom
				cost, err := meter.measure(t.Context(), row)
				must.NoError(t, err)
				if before, known := small[row.name]; known && cost.requests > before+slack {
					t.Errorf("%s: %.1f requests, and %.1f among %d brokers", row.name, before, cost.requests, int(size))
				}
				small[row.name] = cost.requests
			}
			return nil
		}))
	}
}
