package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"understudy/internal/streaming/cluster"
)

// NextProducerIDBlock returns the first id of the block after the one that was read, and the write that takes it.
//
// The ensemble may have been restored or replaced, and nothing need show that yet. A producer with the id of an earlier
// one would have its records taken for repetitions. So the ids keep up with the clock, by a block each millisecond.
func NextProducerIDBlock(broker cluster.BrokerID, read *OpResult, now time.Time) (start int64, write Op, err error) {
	start, err = NextProducerID(read.Data)
	start = max(start, now.UnixMilli()*ProducerIDBlockSize)
	return start, Op{Kind: OpSet, Path: PathProducerIDBlock, Data: EncodeProducerIDBlock(broker, start), Version: read.Version}, err
}

// TakeProducerIDs takes a block without the controller, as the brokers of Kafka 2.8 do, and returns its first id.
func (r *Registry) TakeProducerIDs(ctx context.Context, broker cluster.BrokerID) (int64, error) {
	for {
		read := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: PathProducerIDBlock}})[0]
		if read.Err != nil {
			return 0, fmt.Errorf("read %s: %w", PathProducerIDBlock, read.Err)
		}
		start, write, err := NextProducerIDBlock(broker, &read, r.Runner.Now())
		if err == nil {
			err = r.Execute(ctx, nil, []Op{write})[0].Err
		}
		if !errors.Is(err, ErrBadVersion) {
			return start, err
		}
	}
}
