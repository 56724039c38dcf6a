package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Ends are the ends of logs: the offsets that their next records get.
type Ends struct {
	Offsets LogOffsets
	Damaged []string // partitions whose leaders know of damaged records
}

// Of returns the end of a partition, or -1.
func (e *Ends) Of(topic string, partition int32) int64 {
	if e == nil {
		return -1
	}
	return e.Offsets.Of(topic, partition)
}

// ReadEnds asks for the ends of all partitions.
//
// It asks as a debugging tool does (replica -2). A broker of understudy then puts the offset after damaged
// records where Apache's has -1.
func (s *ClusterState) ReadEnds(ctx context.Context, client *Client) *Ends {
	ends := &Ends{}
	logEnds := OffsetQuery{replica: -2, timestamp: -1}
	ends.Offsets = readOffsets(ctx, client, s.Topics, logEnds, func(topic string, p *kmsg.ListOffsetsResponseTopicPartition) {
		if p.Timestamp >= 0 {
			ends.Damaged = append(ends.Damaged, fmt.Sprintf("%s-%d", topic, p.Partition))
		}
	})
	slices.Sort(ends.Damaged)
	return ends
}
