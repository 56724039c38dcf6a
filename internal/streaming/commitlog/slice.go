package commitlog

import (
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
)

// Slice has whole batches of one segment file, which stays open until Close. Close must be called
// exactly once. Other methods may be called from one goroutine at a time.
//
// The bytes are read when the caller asks for them. If the log has been truncated since then, some
// may be missing, which is an error. A follower that truncates its log serves only readers that
// check the batches.
type Slice struct {
	first, next cluster.Offset
	position    int64
	size        int
	file        batchFile            // nil if the slice needs none
	apart       io.ReaderAt          // has the bytes if they are not together in the file, from 0 on
	bridge      bool                 // see ReadRecords
	segments    []*segment           // the log's, from the one that holds the slice
	examiner    *examiner            // the log's
	aborted     []AbortedTransaction // of a LentSlice
	mayWait     bool                 // as its Reader
	turns       *queue.Turns         // for reads of file; nil: the records are fresh
	sending     func(begins bool)    // see Ticket
}

func emptySlice(at cluster.Offset) *Slice { return &Slice{first: at, next: at} }

// Size returns the number of bytes; 0 for an empty slice.
func (s *Slice) Size() int { return s.size }

// FirstOffset returns the base offset of the first batch. If the requested offset is known to begin
// a batch, it returns that.
func (s *Slice) FirstOffset() cluster.Offset { return s.first }

// NextOffset returns the offset after the last batch, where the next read begins.
func (s *Slice) NextOffset() cluster.Offset { return s.next }

// AppendTo reads the bytes and appends them to dst.
func (s *Slice) AppendTo(dst []byte) ([]byte, error) {
	if s.size == 0 {
		return dst, nil
	}
	start := len(dst)
	dst = slices.Grow(dst, s.size)[:start+s.size]
	if n, err := s.ReadAt(dst[start:], 0); n < s.size {
		return dst[:start], s.short(n, err)
	}
	return dst, nil
}

// ReadAt reads a part of the bytes, as an io.ReaderAt does.
func (s *Slice) ReadAt(p []byte, offset int64) (int, error) {
	if s.size == 0 {
		return 0, io.EOF
	}
	if s.apart != nil {
		return s.apart.ReadAt(p, offset)
	}
	return sliceFile{s}.ReadAt(p, s.position+offset)
}

// ReadAll reads the bytes.
func (s *Slice) ReadAll() ([]byte, error) { return s.AppendTo(nil) }

// sendfileMin is the size from which sendfile is faster than reading and writing.
const sendfileMin = 32 << 10

// SendTo writes the bytes to a connection, by sendfile where the system supports it. After an
// error, or if n is less than Size, the peer has an incomplete response, and the connection must be
// closed.
func (s *Slice) SendTo(conn net.Conn) (n int64, err error) {
	if s.size == 0 {
		return 0, nil
	}
	if lent, ok := s.apart.(Lent); ok {
		return lent.SendTo(conn)
	}
	if s.size >= sendfileMin && s.apart == nil {
		if n = s.sendfile(conn); n == int64(s.size) {
			return n, nil
		}
	}
	return s.copyTo(conn, n)
}

var copyBuffers = sync.Pool{New: func() any { return new([64 << 10]byte) }}

// copyTo writes the bytes after the first n through a buffer of bounded size. Its result includes n.
func (s *Slice) copyTo(out io.Writer, n int64) (int64, error) {
	pooled := copyBuffers.Get().(*[64 << 10]byte)
	defer copyBuffers.Put(pooled)
	buffer := pooled[:]
	for n < int64(s.size) {
		chunk := buffer[:min(int64(len(buffer)), int64(s.size)-n)]
		if got, err := s.ReadAt(chunk, n); got < len(chunk) {
			return n, s.short(int(n)+got, err)
		}
		written, err := out.Write(chunk)
		n += int64(written)
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

func (s *Slice) short(n int, cause error) error {
	return fmt.Errorf("commitlog: read %d of %d bytes of %s at %d: %w", n, s.size, s.path(), s.position, cause)
}

func (s *Slice) path() string {
	if s.file == nil {
		return "a batch that is not in the log"
	}
	return s.file.path()
}

// Close releases the file.
func (s *Slice) Close() error {
	if s.file != nil {
		s.file.release()
		s.file = nil
	}
	if lent, ok := s.apart.(Lent); ok {
		return lent.Close()
	}
	return nil
}
