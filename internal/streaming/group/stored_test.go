package group

import (
	"cmp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/statemachine/host"
)

func TestAFailoverLimitsGroupsOnce(t *testing.T) {
	groups, tp0, missing := NewStored(), cluster.TopicPartition{Topic: "t"}, cluster.TopicPartition{Topic: "missing"}
	replay := func(batches []byte, err error) {
		must.NoError(t, err)
		for batch, err := range record.All(batches) {
			must.NoError(t, cmp.Or(err, host.ReplayBatch(groups, batch), groups.Finish()))
		}
	}
	write := func(producer int64, key, value []byte) {
		options := record.DefaultOptions()
		if producer > 0 {
			options.ProducerID, options.ProducerEpoch, options.Transactional = producer, 0, true
		}
		builder := record.NewBuilder(options)
		builder.Append(5, key, value)
		replay(builder.Build())
	}
	commit := func(producer int64, group string, tp cluster.TopicPartition, offset int64) {
		write(producer, records.EncodeOffsetKey(group, tp), records.EncodeOffset(&records.Offset{Offset: offset, ExpireMs: records.NoTimestamp}))
	}
	want := map[string]cluster.Offset{"behind": 3, "ahead": 5, "committed": 5, "aborted": 3, "open": 3, "deleted": cluster.NoOffset}
	for group := range want {
		commit(0, group, tp0, 3)
	}
	for group, producer := range map[string]int64{"ahead": 0, "deleted": 0, "committed": 1, "aborted": 2, "open": 3} {
		commit(producer, group, tp0, 9)
	}
	commit(0, "ahead", missing, 9)
	write(0, records.EncodeOffsetKey("deleted", tp0), nil)
	replay(record.BuildMarker(record.Marker{Type: record.Commit}, 1, 0, 0, 5), nil)
	replay(record.BuildMarker(record.Marker{Type: record.Abort}, 2, 0, 0, 5), nil)
	running := kmsg.GroupMetadataValue{Version: 3, ProtocolType: "consumer", Generation: 7, Members: make([]kmsg.GroupMetadataValueMember, 1)}
	write(0, records.EncodeGroupKey("ahead"), running.AppendTo(nil))

	if changes := groups.Limit(plan.Cuts(nil).Of, 6); len(changes) != 1 {
		t.Errorf("without known cuts, there are %d changes", len(changes))
	}
	cuts := plan.Cuts{tp0.Topic: {5}}
	replay(plan.Seal(0, nil, groups.Limit(cuts.Of, 6), 6))
	for group, offset := range want {
		if got := groups.Offset(group, tp0); got != offset {
			t.Errorf("%s is at %d, want %d", group, got, offset)
		}
	}
	if g := groups.group("ahead").metadata; len(g.Members) > 0 || g.Generation != 8 || g.ProtocolType != "consumer" || groups.Offset("ahead", missing) != 0 {
		t.Errorf("the group is %+v, at %d in a missing topic", g, groups.Offset("ahead", missing))
	}
	if again := groups.Limit(cuts.Of, 7); len(again) > 0 {
		t.Errorf("the next leader has %d changes", len(again))
	}
}
