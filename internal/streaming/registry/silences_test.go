package registry

import (
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestAWitnessReadsOnlyWhatIsNew(t *testing.T) {
	c, ctx := newChangesTest(t), t.Context()
	requests := 0
	witness := c.through(func(op zkclient.Op) zkclient.Result {
		requests++
		return c.client.Do(ctx, op)
	})
	reports, err := c.Silences(ctx, true) // creates their parent
	must.NoError(t, err)
	var brokers []cluster.Broker
	for id := range cluster.BrokerID(20) {
		report := journal.Pack([]journal.Silence{{Witness: id, Broker: 30, Follower: true}, {Broker: 31, BrokerEpoch: 7}, {Broker: 32}})
		must.NoError(t, c.ReportSilence(ctx, &report))
		must.NoError(t, c.client.Do(ctx, zkclient.CreateEphemeral(BrokerPath(id), EncodeBroker(&cluster.Broker{ID: id}, 0))).Err)
		requests = 0
		reports, err = witness.SilencesAfter(ctx, reports, true)
		must.NoError(t, err)
		brokers, err = witness.BrokersBesides(ctx, brokers, true)
		must.NoError(t, err)
		if requests != 4 || len(brokers) != int(id)+1 || len(reports) != len(brokers) || !slices.Contains(reports, report) {
			t.Fatalf("%d requests have found %d brokers, and %v", requests, len(brokers), reports)
		}
	}
	must.NoError(t, c.WithdrawSilence(ctx, &reports[0]))
	must.NoError(t, c.client.Do(ctx, zkclient.Delete(BrokerPath(3), AnyVersion)).Err)
	reports, err = witness.SilencesAfter(ctx, reports, true)
	must.NoError(t, err)
	brokers, err = witness.BrokersBesides(ctx, brokers, true)
	if err != nil || len(reports) != 19 || len(brokers) != 19 || brokers[3].ID != 4 {
		t.Errorf("%v, %v, %v", err, reports, brokers)
	}
}
