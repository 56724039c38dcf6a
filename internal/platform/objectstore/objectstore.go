// Package objectstore keeps objects that are written as a whole, in a directory or in a bucket of S3. It knows
// nothing of their contents, and has no cache.
package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
)

// Store is a set of objects. Keys have slashes between their parts.
//
// Calls may be concurrent, except for two Puts of one key. A call returns when its context ends, and does not
// use its arguments afterwards. A Put or Delete that has failed may still take effect.
type Store interface {
	// Put stores all of body durably, or nothing. It reads body to its end, and fails if body does, or has
	// another size. The size may be UnknownSize.
	Put(ctx context.Context, key string, size int64, body io.Reader) error
	// ReadAt fills p or fails.
	ReadAt(ctx context.Context, key string, p []byte, offset int64) error
	// Get returns an object of at most limit bytes. An empty one is not nil.
	Get(ctx context.Context, key string, limit int64) ([]byte, error)
	// Size fails for an object whose storage class cannot be read. For any other, it counts as no access.
	Size(ctx context.Context, key string) (int64, error)
	// List returns the keys that begin with prefix, in ascending order.
	List(ctx context.Context, prefix string) ([]string, error)
	// Folders returns the beginnings of those keys up to the first slash after prefix, each once, in ascending order.
	Folders(ctx context.Context, prefix string) ([]string, error)
	// Delete also succeeds if there is no such object.
	Delete(ctx context.Context, key string) error
}

// UnknownSize lets Put store a body of any size.
const UnknownSize = -1

var (
	// ErrNotFound means that the store is there, and lacks the object. A missing bucket or root is another error.
	ErrNotFound = errors.New("no such object")
	// ErrSize means that an object is too short for ReadAt, or too long for Get.
	ErrSize = errors.New("the object has an unexpected size")
	// ErrDenied means that a permission is missing. Without the permission to list, S3 also denies
	// reading an object that does not exist.
	ErrDenied = errors.New("access is denied")
)

// FoldersOf turns the result of List into that of Folders.
func FoldersOf(keys []string, prefix string) (folders []string) {
	for _, key := range keys {
		if name, _, found := strings.Cut(strings.TrimPrefix(key, prefix), "/"); found {
			folders = append(folders, prefix+name+"/")
		}
	}
	return slices.Compact(folders)
}

// Exactly returns a reader that fails unless body has the size, which may be UnknownSize. It repeats
// its first error, because io.ReadFull and others drop one that comes with the last bytes.
func Exactly(body io.Reader, size int64) io.Reader { return &exactReader{body: body, size: size} }

type exactReader struct {
	body       io.Reader
	size, read int64
	err        error
}

func (r *exactReader) Read(p []byte) (n int, _ error) {
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.body.Read(p)
	r.read += int64(n)
	if r.size != UnknownSize && (err == nil && r.read > r.size || errors.Is(err, io.EOF) && r.read != r.size) {
		err = fmt.Errorf("the source gave %d bytes instead of %d", r.read, r.size)
	}
	r.err = err
	return n, err
}

// loan lets another goroutine use a caller's buffer or reader, until the caller stops waiting for it.
type loan struct {
	mu    sync.Mutex
	ended bool
}

// use calls f, unless the loan has ended.
func (l *loan) use(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		f()
	}
}

func (l *loan) end() { l.use(func() { l.ended = true }) }

// reader returns a reader that ends with the loan at the latest.
func (l *loan) reader(r io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		n, err := 0, io.EOF
		l.use(func() { n, err = r.Read(p) })
		return n, err
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
