package cli

import (
	"context"
	"fmt"
	"slices"

	"understudy/internal/streaming/balance"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

const tiersHeading = "LOCAL-FIRST UNCOPIED LOCAL REMOTE WAITING"

func tiersCells(t admin.Tiers) []string {
	size := func(bytes int64) string {
		if bytes < 0 {
			return "-"
		}
		return bytesText(bytes)
	}
	return []string{tools.OffsetText(t.LocalFirst), tools.OffsetText(t.Uncopied), size(t.LocalBytes), size(t.RemoteBytes), size(t.WaitingBytes)}
}

// checkTiers says what a plan need not copy. It returns an error for moves that would never end.
func (p *placement) checkTiers(ctx context.Context, s *session, plan []balance.Move) error {
	if p.Topic(admin.RemoteMetadataTopic) == nil && p.Sight.Whole() {
		return nil
	}
	topics, _ := admin.DescribeTopics(ctx, s.Client, partitionsOf(plan).Topics()) // the moves report a topic that is gone
	tiers := admin.ReadTiers(ctx, s.Client, topics...)
	var moved admin.TopicTiers
	var targets []int32
	for _, move := range plan {
		if of := tiers[move.Topic]; of != nil && len(move.Added()) > 0 {
			moved, targets = append(moved, of.Of(move.Partition)), append(targets, move.Added()...)
		}
	}
	if len(moved) == 0 {
		return nil
	}
	if lacking := admin.WithoutTier(ctx, s.Client, slices.Compact(slices.Sorted(slices.Values(targets)))); len(lacking) > 0 {
		return fmt.Errorf("tiered partitions cannot move to a broker without tiered storage (%s): %s", admin.BrokerList(lacking), admin.TierRemedy)
	}
	stays := ""
	if bytes := moved.RemoteBytes(); bytes >= 0 {
		stays = "; staying in the store: " + bytesText(bytes)
	}
	s.note("Tiered partitions, which copy only their local records: %d%s", len(moved), stays)
	return nil
}
