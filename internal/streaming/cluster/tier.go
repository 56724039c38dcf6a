package cluster

// TierTag is a tagged field of a DescribeLogDirs request, without a value. Each replica of a tiered topic in understudy's
// response then has it, with its TierStatus in JSON.
const TierTag = 10014

// TierStatus is what a replica knows of its records in tiered storage.
type TierStatus struct {
	LogStart   Offset `json:"log_start"`
	LocalStart Offset `json:"local_start"`
	Leads      bool   `json:"leads,omitempty"`
	Off        bool   `json:"off,omitempty"`      // the broker lacks remote.log.storage.system.enable
	Resuming   bool   `json:"resuming,omitempty"` // it is elected, and looks for its last copy before it leads

	Remote  *RemoteSize `json:"remote,omitempty"`
	Unknown string      `json:"unknown,omitempty"` // why Remote is nil

	CopyingForMs int64         `json:"copying_for_ms,omitempty"` // so long has the present copy waited or run
	Failures     []TierFailure `json:"failures,omitempty"`
}

// RemoteSize describes the copies of a log. Local segments can have copies, too.
type RemoteSize struct {
	Bytes    int64    `json:"bytes"`
	Segments int      `json:"segments"`
	Uncopied Offset   `json:"uncopied"`      // the first local offset without a copy
	Gap      []Offset `json:"gap,omitempty"` // the first offsets that are in neither tier: from, and before

	CopyLagBytes      int64 `json:"copy_lag_bytes"`
	CopyLagSegments   int   `json:"copy_lag_segments"`
	DeleteLagBytes    int64 `json:"delete_lag_bytes"`
	DeleteLagSegments int   `json:"delete_lag_segments"`
}

// These values of TierFailure.To have remedies of their own.
const (
	TierToRead   = "read"
	TierToAudit  = "find its copies"
	TierToOwn    = "own its copies"
	TierToResume = "continue after its last copy"
)

// TierFailure is work that keeps failing.
type TierFailure struct {
	To    string `json:"to"` // completes "it fails to"
	Cause string `json:"cause"`
	ForMs int64  `json:"for_ms"`
}
