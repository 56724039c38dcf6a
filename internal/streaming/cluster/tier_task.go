package cluster

import "slices"

const (
	// TierTaskTag is a tagged field of a DescribeCluster request, with a TierTask in JSON. The response has it with a
	// TierResult. The client repeats the request until that is done.
	TierTaskTag = 10015
	// RestoredTopicTag is a tagged field of a topic in a CreateTopics request, with a RestoredTopic in JSON.
	RestoredTopicTag = 10016
)

// RestoredTopic makes a new topic the continuation of one in tiered storage.
type RestoredTopic struct {
	ID         TopicID     `json:"id"`
	FirstEpoch LeaderEpoch `json:"first_epoch"` // above those of its copies
}

// TierAction is the kind of a TierTask.
type TierAction string

const (
	TierPing   TierAction = "ping"   // does nothing
	TierList   TierAction = "list"   // describes the store's topics
	TierClaim  TierAction = "claim"  // takes over the copies of the partitions that the broker leads or has deleted
	TierImport TierAction = "import" // enters the copies of a topic that does not exist into the catalog
	TierRevive TierAction = "revive" // gives partitions that the broker leads the copies that they lack
)

// TierTask is an operator's order to the tiered storage of one broker.
type TierTask struct {
	Ticket string     `json:"ticket"` // random; the same in each repetition
	Action TierAction `json:"action"`
	DryRun bool       `json:"dry_run,omitempty"`
	// Names limits TierList and TierClaim to some topics. For the other actions it is StoredTopic.Names.
	Names      []string `json:"names,omitempty"`
	TopicID    TopicID  `json:"topic_id"`
	Partitions []int32  `json:"partitions,omitempty"`
	Undelete   bool     `json:"undelete,omitempty"` // also take the copies below the log start
	Force      bool     `json:"force,omitempty"`    // also if the store lists fewer copies than a marker names
}

// TierResult is the progress or the outcome of a TierTask.
type TierResult struct {
	Done     bool   `json:"done"`
	Segments int64  `json:"segments"` // examined so far
	Error    string `json:"error,omitempty"`

	Topics     []StoredTopic       `json:"topics,omitempty"`
	Claims     []TierClaimed       `json:"claims,omitempty"`
	Partitions []RestoredPartition `json:"partitions,omitempty"`
}

// TopicShape is what a store remembers of a topic besides its records.
type TopicShape struct {
	Partitions int32             `json:"partitions"`
	Replicas   int16             `json:"replicas"` // 0: unknown
	Settings   map[string]string `json:"settings"` // its own, and the retention in effect; nil: unknown
}

// StoredTopic describes a topic in a store.
type StoredTopic struct {
	Names []string `json:"names"` // the latest comes last; a restore can give a topic another one
	ID    string   `json:"id"`
	TopicShape
	Segments  int    `json:"segments"`
	Owner     string `json:"owner"` // "": unknown
	Ours      bool   `json:"ours"`
	DeletedMs int64  `json:"deletedMs,omitempty"`
}

// Name returns the latest name.
func (t *StoredTopic) Name() string { return t.Names[len(t.Names)-1] }

// IsCalled reports whether a word is the topic's id, or one of its names.
func (t *StoredTopic) IsCalled(word string) bool {
	return word == t.ID || slices.Contains(t.Names, word)
}

// TierClaimed is a partition whose copies the cluster owns after a TierClaim.
type TierClaimed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Deleted   bool   `json:"deleted,omitempty"`
	From      string `json:"from"` // the former owner; "" if nothing changes
}

// RestoredPartition describes a partition after a restore.
type RestoredPartition struct {
	Partition int32       `json:"partition"`
	Start     Offset      `json:"start"`
	End       Offset      `json:"end"`
	LastEpoch LeaderEpoch `json:"lastEpoch"`
	Segments  int         `json:"segments"` // that come back
	Bytes     int64       `json:"bytes"`    // of the whole log
	OldestMs  int64       `json:"oldestMs"` // from this time retention.ms counts for its first segment

	Deleted   int64       `json:"deleted"`             // offsets before Start that Undelete would bring back
	Gaps      [][2]Offset `json:"gaps,omitempty"`      // offsets without a copy: from, and before
	Undecided int         `json:"undecided,omitempty"` // transactions that count as aborted, because their markers have no copy
	Diverged  int         `json:"diverged,omitempty"`  // copies of records that an election has replaced
	Unusable  []string    `json:"unusable,omitempty"`  // why copies are left out; only the first ones
}

// OlderThan reports whether a retention.ms would delete restored records at a time.
func (p *RestoredPartition) OlderThan(retentionMs, atMs int64) bool {
	return p.Segments > 0 && retentionMs >= 0 && p.OldestMs < atMs-retentionMs
}

// LargerThan reports whether a retention.bytes may delete restored records.
func (p *RestoredPartition) LargerThan(retentionBytes int64) bool {
	return p.Segments > 0 && retentionBytes >= 0 && p.Bytes > retentionBytes
}
