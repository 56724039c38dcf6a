package cluster

// DiskSpaceTag is a tagged field of DescribeLogDirs. If a request has it, each directory in understudy's response
// has it, too, with its DiskSpace in JSON.
const DiskSpaceTag = 10003

// DiskSpace describes the room in a log directory.
type DiskSpace struct {
	Full         bool   `json:"full,omitempty"` // producers are refused
	Cordoned     bool   `json:"cordoned,omitempty"`
	FewInodes    bool   `json:"few_inodes,omitempty"`
	Volume       string `json:"volume,omitempty"` // the same for a broker's directories on one volume
	ReserveBytes int64  `json:"reserve_bytes"`
	RoomBytes    int64  `json:"room_bytes"` // what producers can still write
	// SecondsLeft is how long the room lasts at the rate of the last hour. It is nil if the free space does not
	// shrink, or if the broker has not watched it for long enough.
	SecondsLeft *int64 `json:"seconds_left,omitempty"`
	// ClockAheadSeconds is not 0 while the broker's clock is far from the cluster's. It deletes what is old by both.
	ClockAheadSeconds int64 `json:"clock_ahead_seconds,omitempty"`
	// ClockUnconfirmed is set until the broker has compared its clock with another broker's. That delays retention by age.
	ClockUnconfirmed bool `json:"clock_unconfirmed,omitempty"`
	// EnsembleAheadSeconds is not 0 while the broker takes the clock of the ensemble's leader for wrong.
	EnsembleAheadSeconds int64 `json:"ensemble_ahead_seconds,omitempty"`
}
