package registry

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/streaming/cluster"
)

// A broker and its ensemble remember the same facts in two places. After the ensemble's data went
// back in time, these functions find that out, and repair what has one right answer.

// RestoreTopicID writes a topic's id into its znode if that has lost it: tools of the time before
// Kafka 2.8 replace the whole document.
func (r *Registry) RestoreTopicID(ctx context.Context, topic string, id cluster.TopicID) (restored bool, err error) {
	err = r.update(ctx, TopicPath(topic), func(data []byte) ([]byte, error) {
		document, err := DecodeTopic(topic, data)
		if err != nil || !document.ID.IsZero() {
			return nil, err
		}
		document.ID, restored = id, true
		return EncodeTopic(&document), nil
	})
	return restored && err == nil, err
}

// producerIDReserve is how many producer ids SkipProducerIDs leaves out. Brokers that start later may
// know some that are higher.
const producerIDReserve = 1_000_000

// SkipProducerIDs ensures that no producer id is given out a second time. used is the highest one that
// a broker knows. It changes nothing if the next id is higher, unless the ensemble's data are older than
// the broker's.
func (r *Registry) SkipProducerIDs(ctx context.Context, broker cluster.BrokerID, used int64, older bool) (next int64, err error) {
	err = r.update(ctx, PathProducerIDBlock, func(data []byte) ([]byte, error) {
		known, err := NextProducerID(data)
		if next = known; err != nil || known > used && !older {
			return nil, err
		}
		next = max(known, used+1) + producerIDReserve
		return EncodeProducerIDBlock(broker, next-ProducerIDBlockSize), nil
	})
	return next, err
}

// update replaces a znode's data, on condition that the znode has not changed since it was read. It
// writes nothing if change returns nil.
func (r *Registry) update(ctx context.Context, path string, change func([]byte) ([]byte, error)) error {
	for {
		read := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: path}})[0]
		if read.Err != nil {
			return fmt.Errorf("read %s: %w", path, read.Err)
		}
		data, err := change(read.Data)
		if err != nil || data == nil {
			return err
		}
		err = r.Execute(ctx, nil, []Op{{Kind: OpSet, Path: path, Data: data, Version: read.Version}})[0].Err
		if !errors.Is(err, ErrBadVersion) {
			if err != nil {
				err = fmt.Errorf("write %s: %w", path, err)
			}
			return err
		}
	}
}
