package tiering

import (
	"fmt"
	"path/filepath"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/feed"
)

// hosts reports whether this broker has a replica of a partition, or is about to get one.
func (t *Tier) hosts(topic cluster.TopicID, index int32) bool {
	image := t.Metadata.Image()
	name, _ := image.TopicName(topic)
	p, found := image.Partition(cluster.TopicPartition{Topic: name, Partition: index})
	return found && slices.Contains(p.Replicas, t.Self)
}

// catalogFiles is a feed.Cache in the first usable log directory.
type catalogFiles struct{ logs *commitlog.Manager }

func catalogFile(dir string, shard int) string {
	return filepath.Join(dir, fmt.Sprint("remote-catalog.", shard))
}

func (c catalogFiles) Load(shard int) []byte {
	for dir := range c.logs.Directories().Usable {
		data, _ := vfs.ReadWhile(dir.FS, catalogFile(dir.Path, shard), feed.MayBeSnapshot) // the topic has the same
		return data
	}
	return nil
}

func (c catalogFiles) Save(shard int, data []byte) {
	for dir := range c.logs.Directories().Usable {
		_ = vfs.ReplaceFile(dir.FS, catalogFile(dir.Path, shard), data, false) // the next start reads more of the topic
		return
	}
}
