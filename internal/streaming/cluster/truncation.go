package cluster

// TruncationsTag is a tagged field of a partition in understudy's DescribeLogDirs responses: a JSON array of the
// replica's Truncations, if it has any.
const TruncationsTag = 10002

// UncommittedTag, without a value, is in a partition of LeaderAndIsr if the receiver's records that the leader lacks were
// never committed, although the leader epoch follows a gap.
const UncommittedTag = 10032

// OnlyCopyTag is another such field, without a value. The partition has moved away, and its leader does not confirm
// that it has the records of this folder.
const OnlyCopyTag = 10006

// RepairRoomTag is another such field, with a decimal number: the bytes for which a repair of the replica waits.
const RepairRoomTag = 10017

// StraysTag is a tagged field of a DescribeLogDirs request, without a value. Each directory of the response then has
// it with a JSON array of its Strays, if there are any.
const StraysTag = 10007

// Stray is a copy of truncated records that may have been committed, whose replica has been deleted.
type Stray struct {
	Topic     string `json:"topic"` // shortened if it is very long
	Partition int32  `json:"partition"`
	Path      string `json:"path"`
}

// Truncation describes records that a replica had, and that the partition no longer has.
type Truncation struct {
	From      Offset `json:"from"`
	End       Offset `json:"end"`       // exclusive; math.MaxInt64: not known
	Committed Offset `json:"committed"` // the replica knew that the records below it were committed
	TimeMs    int64  `json:"time_ms"`
	Path      string `json:"path,omitempty"` // of the folder that has a copy of the records
	// DoubtfulPath replaces Path if no election is known that can have lost committed records. That folder stays for a week.
	DoubtfulPath string `json:"doubtful_path,omitempty"`
	// Obstacle says why the replica cannot make the copy. It then still has the records, and does not follow its leader.
	Obstacle string `json:"obstacle,omitempty"`
	Remote   bool   `json:"remote,omitempty"`   // the records were only in tiered storage
	GivenUp  bool   `json:"given_up,omitempty"` // their files were missing, and no running replica had them
}
