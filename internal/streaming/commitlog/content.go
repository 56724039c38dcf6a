package commitlog

import (
	"io"

	"understudy/internal/streaming/cluster"
)

// segmentContent is what readers need of a segment: fetches, searches by time, and the cleaner.
// The methods may be called concurrently.
type segmentContent interface {
	// length returns the number of valid bytes. For the active segment, readers use view.limit.
	length() int64
	// open makes the batches readable until their release, even if the segment is deleted. After
	// that deletion, the error is errSegmentDeleted.
	open() (batchFile, error)

	// The look-ups return an index entry from which to scan, or the segment's beginning.
	lookupOffset(offset cluster.Offset) (offsetEntry, error)
	lookupPosition(position int64) (offsetEntry, error)
	lookupTime(timestamp int64) (timeEntry, error)

	largestTimestamp() (int64, error)
	abortedEntries() ([]abortedEntry, error)
}

// batchFile has the batches of an open segment.
type batchFile interface {
	io.ReaderAt
	path() string      // for messages
	damages() []Damage // which scans skip
	release()
}

func (s *segment) length() int64 { return s.size.Load() }

func (s *segment) open() (batchFile, error) {
	if _, err := s.files.acquire(&s.log); err != nil {
		return nil, err
	}
	return localFile{s}, nil
}

// localFile is the .log file of a segment. The file cache does not change a file that a caller
// holds, so it is read without the cache's lock.
type localFile struct{ of *segment }

func (f localFile) ReadAt(p []byte, position int64) (int, error) {
	return f.of.log.file.ReadAt(p, position)
}

func (f localFile) path() string      { return f.of.log.path() }
func (f localFile) damages() []Damage { return f.of.integrity.damages() }
func (f localFile) release()          { f.of.files.release(&f.of.log) }
