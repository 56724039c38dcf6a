package balancer

import (
	"context"
	"maps"
	"slices"
	"time"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// watchEvery is the time over which moves must get closer to their end: a limit lets them copy in bursts. Ten shorter
// Intervals replace it.
const watchEvery = time.Minute

// progress is how far the moves that run are.
type progress struct {
	left    map[cluster.TopicPartition]int64  // the bytes that the moves without a hindrance have to copy
	blocked map[cluster.TopicPartition]string // the hindrances of the others
}

func (s *storage) progressOf(image *metadata.Image, moving map[cluster.TopicPartition]balance.Move) progress {
	now := progress{map[cluster.TopicPartition]int64{}, map[cluster.TopicPartition]string{}}
	for tp, move := range moving {
		p, found := image.Partition(tp)
		for _, id := range move.To {
			r := replica{TopicPartition: tp, broker: id}
			if !found || slices.Contains(p.ISR, cluster.BrokerID(id)) {
				continue
			}
			if why := s.hindrance(image, &p, r); why != "" {
				now.blocked[tp] = why
				delete(now.left, tp)
				break
			}
			now.left[tp] += s.missing(r)
		}
	}
	return now
}

// stallsSince reports whether the moves of an earlier look all still run, and have no less to copy.
func (now progress) stallsSince(earlier map[cluster.TopicPartition]int64) bool {
	gained := int64(0)
	for tp, before := range earlier {
		left, runs := now.left[tp]
		if gained += before - left; !runs {
			return false
		}
	}
	return len(earlier) > 0 && gained <= 0
}

// watch warns of moves that do not end. A blocked one holds up no further plan, which may find it another target.
func (b *Balancer) watch(ctx context.Context, image *metadata.Image, now time.Time, rate int64) error {
	if now.Sub(b.watched) < min(watchEvery, 10*b.Interval) {
		return nil
	}
	moving, err := b.moving(ctx)
	earlier := b.left
	if b.watched, b.left = now, nil; err != nil || len(moving) == 0 {
		return err
	}
	disks := measure(ctx, b.Peers, image.Brokers())
	seen := disks.progressOf(image, moving)
	if b.blocked = seen.blocked; len(b.blocked) > 0 {
		first := slices.MinFunc(slices.Collect(maps.Keys(b.blocked)), cluster.TopicPartition.Compare)
		b.Logger.Warn("some moves cannot end", "partitions", len(b.blocked), "first", first.String(), "why", b.blocked[first])
		b.begun = slices.DeleteFunc(b.begun, func(move balance.Move) bool { return b.blocked[move.Of()] != "" })
	}
	if b.left = seen.left; len(disks.sizes) > 0 && seen.stallsSince(earlier) {
		b.Logger.Warn("the moves get no closer to their end", "partitions", len(seen.left), "limit", rate,
			"remedy", "understudy.auto.balance.bytes.per.second, and any throttled rate that you have set, "+balance.LimitRule)
	}
	if disks.claimForMoves(moving); !balance.Fits(disks.dirs, b.plan.moves, balance.DefaultFillPercent) {
		b.plan = plan{}
	}
	return nil
}
