package registry

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"understudy/internal/streaming/cluster"
)

// A broker and its ensemble remember the same facts in two places. After the ensemble's data went
// back in time, these functions find that out, and repair what has one right answer.

// pathStamps has each broker's cluster.Stamp. Apache's servers and tools do not know it.
const pathStamps = "/understudy/stops"

func stampPath(id cluster.BrokerID) string { return pathStamps + "/" + strconv.Itoa(int(id)) }

func decodeStamp(path string, data []byte) (cluster.Stamp, error) {
	stamp, err := strconv.ParseInt(string(data), 10, 64)
	if err != nil {
		return cluster.NoStamp, malformed(path, data, err)
	}
	return cluster.Stamp(stamp), nil
}

// Stamp returns a broker's stamp, or NoStamp.
func (r *Registry) Stamp(ctx context.Context, id cluster.BrokerID) (cluster.Stamp, error) {
	result := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: stampPath(id)}})[0]
	if errors.Is(result.Err, ErrNoNode) {
		return cluster.NoStamp, nil
	}
	if result.Err != nil {
		return cluster.NoStamp, fmt.Errorf("read %s: %w", stampPath(id), result.Err)
	}
	return decodeStamp(stampPath(id), result.Data)
}

// StampedBrokers returns the brokers that have a stamp: they have run understudy at some time.
func (r *Registry) StampedBrokers(ctx context.Context) (ids []cluster.BrokerID, err error) {
	listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: pathStamps}})[0]
	if listing.Err != nil && !errors.Is(listing.Err, ErrNoNode) {
		return nil, fmt.Errorf("list %s: %w", pathStamps, listing.Err)
	}
	for _, name := range listing.Children {
		if id, err := strconv.ParseInt(name, 10, 32); err == nil {
			ids = append(ids, cluster.BrokerID(id))
		}
	}
	return ids, nil
}

// RaiseStamp replaces a broker's stamp by what next makes of it, and returns that.
func (r *Registry) RaiseStamp(ctx context.Context, id cluster.BrokerID, next func(found cluster.Stamp) (cluster.Stamp, error)) (stamp cluster.Stamp, err error) {
	path := stampPath(id)
	err = r.amend(ctx, path, func(data []byte) ([]byte, error) {
		found, err := decodeStamp(path, data)
		if err == nil {
			stamp, err = next(found)
		}
		return fmt.Append(nil, stamp), err
	})
	if !errors.Is(err, ErrNoNode) {
		return stamp, err
	}
	if stamp, err = next(cluster.NoStamp); err != nil {
		return stamp, err
	}
	results := r.Execute(ctx, nil, []Op{
		{Kind: OpCreate, Path: pathOwn}, {Kind: OpCreate, Path: pathStamps}, {Kind: OpCreate, Path: path, Data: fmt.Append(nil, stamp)},
	})
	return stamp, results[len(results)-1].Err
}

// RestoreTopicID writes a topic's id into its znode if that has lost it: tools of the time before
// Kafka 2.8 replace the whole document.
func (r *Registry) RestoreTopicID(ctx context.Context, topic string, id cluster.TopicID) (restored bool, err error) {
	err = r.amend(ctx, TopicPath(topic), func(data []byte) ([]byte, error) {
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
	err = r.amend(ctx, PathProducerIDBlock, func(data []byte) ([]byte, error) {
		known, err := NextProducerID(data)
		if next = known; err != nil || known > used && !older {
			return nil, err
		}
		next = max(known, used+1) + producerIDReserve
		return EncodeProducerIDBlock(broker, next-ProducerIDBlockSize), nil
	})
	return next, err
}

// amend replaces a znode's data, on condition that the znode has not changed since it was read. It
// writes nothing if change returns nil.
func (r *Registry) amend(ctx context.Context, path string, change func([]byte) ([]byte, error)) error {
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
