package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/wire"
)

// OffsetCommit 0 and OffsetFetch 0 keep offsets in ZooKeeper. Any broker serves them, for groups that
// no coordinator knows.

func (h *groupHandlers) commitToZooKeeper(group string, commits *offsetCommits) {
	ctx, cancel := context.WithTimeout(context.Background(), h.config.RequestTimeout)
	defer cancel()
	store := h.newStore()
	for i, commit := range commits.offsets {
		commits.answer(i, h.code(h.commitOneToZooKeeper(ctx, store, group, &commit)))
	}
}

func (h *groupHandlers) commitOneToZooKeeper(ctx context.Context, store Store, group string, commit *offsets.CommitOffset) error {
	if len(commit.Metadata) > h.config.OffsetMetadataMaxBytes {
		return kerr.OffsetMetadataTooLarge
	}
	return store.SetConsumerOffset(ctx, group, commit.TP, commit.Offset)
}

func (h *groupHandlers) readZooKeeperOffsets(request *wire.Request, id string, partitions []cluster.TopicPartition) (read []readOffset) {
	ctx, cancel := context.WithTimeout(context.Background(), h.config.RequestTimeout)
	defer cancel()
	image, store := h.metadata.Image(), h.newStore()
	for _, tp := range partitions {
		err := h.may(request, access.Describe, access.Topic(tp.Topic))
		if err == nil && !known(image, tp) {
			err = kerr.UnknownTopicOrPartition
		}
		offset := int64(-1)
		if err == nil {
			offset, err = store.ConsumerOffset(ctx, id, tp)
		}
		if err != nil {
			offset = -1
		}
		read = append(read, readOffset{group.FetchedOffset{TP: tp, Offset: offset, LeaderEpoch: -1}, h.code(err)})
	}
	return read
}
