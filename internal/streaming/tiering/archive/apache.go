package archive

import (
	"context"
	"errors"
	"fmt"
	"io"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/tiering/catalog"
)

const apacheFolder = "kafka-tiered-storage"

var apacheSuffixes = [indexCount]string{".index", ".timeindex", ".snapshot", ".leader_epoch_checkpoint", ".txnindex"}

// apache is the layout of LocalTieredStorage, which keeps Kafka's files as they are (RemoteLogSegmentFileset).
//
//	TOPIC-PARTITION-TOPICID/OFFSET-SEGMENTID.log, .index, …
//
// The log is written last and deleted first. So a transaction index that is missing next to a log never existed.
type apache struct{ store objectstore.Store }

func apacheName(s catalog.Segment) string {
	return fmt.Sprintf("%s-%d-%s/%020d-%s", s.Partition.Topic, s.Partition.Index, s.Partition.TopicID, s.First, s.ID)
}

func (a apache) Put(ctx context.Context, s catalog.Segment, log io.Reader, indexes Indexes) ([]byte, error) {
	if err := checkReadable(s, indexes); err != nil {
		return nil, err
	}
	for index := range indexCount {
		if !indexes.has(index) {
			continue
		}
		if err := putBytes(ctx, a.store, apacheName(s)+apacheSuffixes[index], indexes[index]); err != nil {
			return nil, err
		}
	}
	return nil, put(ctx, a.store, apacheName(s)+logSuffix, int64(s.Size), log)
}

func (a apache) Open(_ context.Context, s catalog.Segment) (Object, error) {
	return apacheObject{a.store, apacheName(s), int64(s.Size)}, nil
}

func (a apache) Delete(ctx context.Context, s catalog.Segment) error {
	return deleteAll(ctx, a.store, apacheName(s), append([]string{logSuffix}, apacheSuffixes[:]...)...)
}

func (a apache) Check(ctx context.Context) error { return probe(ctx, a.store, "") }

type apacheObject struct {
	store objectstore.Store
	name  string
	size  int64
}

func (apacheObject) ChunkSize() int { return 0 }

func (o apacheObject) ReadAt(ctx context.Context, p []byte, position int64) error {
	key := o.name + logSuffix
	if err := checkRange(key, p, position, o.size); err != nil {
		return err
	}
	return readError(key, o.store.ReadAt(ctx, key, p, position))
}

func (o apacheObject) Index(ctx context.Context, index Index) ([]byte, error) {
	key := o.name + apacheSuffixes[index]
	data, err := o.store.Get(ctx, key, indexBytesMax)
	if index == TransactionIndex && errors.Is(err, objectstore.ErrNotFound) {
		_, err = o.store.Size(ctx, o.name+logSuffix) // an empty mount point lacks both
	}
	return data, readError(key, err)
}
