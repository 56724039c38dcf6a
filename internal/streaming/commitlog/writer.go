package commitlog

import (
	"sync"
	"sync/atomic"

	"understudy/internal/streaming/cluster"
)

// writer has the state that an append changes. One goroutine at a time writes: it holds the lock
// when it calls the methods. Readers never take the lock.
type writer struct {
	sync.Mutex
	location  *location
	published *segmentSet
	epochs    *epochCache
	checker   *checker
	producers *Producers
	synced    *syncer
	topicID   *topicID

	remote     markerFile // see twostarts.go
	flushBytes int64      // appended bytes after which the log is flushed

	recoveryPoint cluster.Offset // records below it survive a power loss
	unflushed     int64          // bytes appended or recovered since the last flush began
	flushAsked    bool
	namesSynced   bool // the partition directory's own name
	// startHighWatermark is the checkpointed high watermark at start, if the log may end below it;
	// see LostTail. Checkpoints read it without the lock.
	startHighWatermark atomic.Int64
	unsavedStart       atomic.Int64 // the start that SaveStarts has to write, or 0; used without the lock
	truncations        uint64
	proven             cluster.Offset // see ProvenOffset
	inheritedEnd       cluster.Offset // the records below it are from before the start
	movedEnd           cluster.Offset // the last move to another directory has fsynced the batches below it
	cutTo              cluster.Offset // where the last truncation ended the log; see syncCut
	dirty              bool           // a clean close would change the files
	cleanStop          bool           // see StoppedCleanly; constant after loading
}
