package api

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
)

// offsetCommits has the offsets of an OffsetCommit or TxnOffsetCommit, and the places of their
// results in the response. As in Apache's broker, the last of several offsets for one partition
// counts and has one result, except in version 0. A partition that does not exist has a result for
// each time the request names it.
type offsetCommits struct {
	image   *metadata.Image
	each    bool                   // version 0: every offset counts
	offsets []offsets.CommitOffset // for the group

	topics []committedTopic // of the response, in the order of the request
	places []answerPlace    // of the offsets, by index
	at     map[string]int   // in topics, by name
	known  map[cluster.TopicPartition]int
}

type committedTopic struct {
	name       string
	partitions []committedPartition
}

type committedPartition struct {
	number int32
	code   int16
}

type answerPlace struct{ topic, partition int }

func newOffsetCommits(image *metadata.Image) *offsetCommits {
	return &offsetCommits{image: image, at: map[string]int{}, known: map[cluster.TopicPartition]int{}}
}

// add takes an offset, unless the client was denied access to it.
func (c *offsetCommits) add(denied error, offset offsets.CommitOffset) {
	if denied != nil {
		c.place(offset.TP, refusal.Code(denied))
		return
	}
	if !known(c.image, offset.TP) {
		c.place(offset.TP, kerr.UnknownTopicOrPartition.Code)
		return
	}
	offset.TopicID = c.image.TopicID(offset.TP.Topic)
	if at, again := c.known[offset.TP]; again && !c.each {
		c.offsets[at] = offset
		return
	}
	c.known[offset.TP] = len(c.offsets)
	c.offsets = append(c.offsets, offset)
	c.places = append(c.places, c.place(offset.TP, 0))
}

func (c *offsetCommits) place(tp cluster.TopicPartition, code int16) answerPlace {
	at, found := c.at[tp.Topic]
	if !found {
		at = len(c.topics)
		c.at[tp.Topic] = at
		c.topics = append(c.topics, committedTopic{name: tp.Topic})
	}
	topic := &c.topics[at]
	topic.partitions = append(topic.partitions, committedPartition{tp.Partition, code})
	return answerPlace{at, len(topic.partitions) - 1}
}

// answer sets the result of an offset, by index.
func (c *offsetCommits) answer(offset int, code int16) {
	at := c.places[offset]
	c.topics[at.topic].partitions[at.partition].code = code
}
