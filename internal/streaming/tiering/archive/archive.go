// Package archive keeps segments in an object store, in the layout of Aiven's plugin or in that of Apache's
// LocalTieredStorage, so that Apache's brokers and ours read each other's copies.
//
// It has no goroutines and no caches. It does not look into logs and indexes: the caller checks them.
package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/tiering/catalog"
)

// Index is one of the files that belong to a segment's log.
type Index int

const (
	OffsetIndex Index = iota
	TimeIndex
	ProducerSnapshot
	LeaderEpochs
	TransactionIndex
	indexCount
)

// Indexes has Kafka's files, byte for byte. A missing or nil TransactionIndex is absent; the others are then empty.
type Indexes map[Index][]byte

// indexBytesMax bounds what a damaged store can make a broker allocate.
const indexBytesMax = 256 << 20

// Archive holds copies of segments. It is safe for concurrent use.
type Archive interface {
	// Put copies a segment, and returns its Custom. It reads log once, to its end after s.Size bytes, and fails
	// if log does. It succeeds only when the store has confirmed all objects with their sizes.
	Put(ctx context.Context, s catalog.Segment, log io.Reader, indexes Indexes) (custom []byte, err error)
	// Open reads the manifest, if the layout has one.
	Open(ctx context.Context, s catalog.Segment) (Object, error)
	// Delete removes a copy, or what a failed Put has left of it.
	Delete(ctx context.Context, s catalog.Segment) error
	// Check returns an error unless the store is reachable, accepts the keys, and has the bucket. It writes nothing.
	Check(ctx context.Context) error
	// Verify returns an error unless all objects of a copy have their sizes, and a storage class that can be read. It
	// downloads only the manifest: any read of the others would keep them out of the cheaper classes.
	Verify(ctx context.Context, s catalog.Segment) error
	// Markers says whose the copies are.
	Markers() Markers
	Inventory
}

// Object is the copy of a segment. It is safe for concurrent use, and needs no closing.
type Object interface {
	// ChunkSize is the unit in which the log is stored: reads of whole chunks waste nothing. It is 0 if any range is as good.
	ChunkSize() int
	// ReadAt fills p from the original log.
	ReadAt(ctx context.Context, p []byte, position int64) error
	// Index returns nil only for an absent transaction index, or with an error.
	Index(ctx context.Context, index Index) ([]byte, error)
}

// ErrDamaged marks an object that is not as it was written. A missing one gives objectstore.ErrNotFound.
var ErrDamaged = errors.New("damaged")

// Config describes an archive. It has no name of its own, so that package config can fill it without importing it.
type Config = struct {
	Directory string // "": S3
	S3        objectstore.S3Config

	ApacheLayout bool // of LocalTieredStorage, which has none of the following settings

	Prefix         string // of all keys
	ChunkBytes     int    // 0: 4 MiB
	Compress       bool
	SkipCompressed bool               // except segments whose first batch is compressed
	EncryptWith    string             // the id of a key pair; "": no encryption
	KeyPairs       map[string]KeyPair // by id
	CustomFields   []string           // for Segment.Custom: REMOTE_SIZE, OBJECT_PREFIX, OBJECT_KEY
}

// KeyPair names the PEM files of an RSA key.
type KeyPair = struct{ PublicFile, PrivateFile string }

// New returns an archive, without using the network. It reads the key pairs. As the plugins do, it creates the
// directory of Apache's layout, but not that of Aiven's.
func New(c Config) (Archive, error) {
	switch {
	case c.ApacheLayout:
		root := filepath.Join(c.Directory, apacheFolder)
		if err := cmp.Or(vfs.OS().MkdirAll(root), vfs.OS().SyncDir(c.Directory)); err != nil {
			return nil, fmt.Errorf("cannot create the directory of tiered storage: %w", err)
		}
		return apache{objectstore.NewDirectory(vfs.OS(), root)}, nil
	case c.Directory != "":
		return newAiven(objectstore.NewDirectory(vfs.OS(), c.Directory), c)
	}
	store, err := objectstore.NewS3(c.S3)
	if err != nil {
		return nil, err
	}
	return newAiven(store, c)
}

// Check returns the error of New, and creates nothing.
func Check(c Config) error {
	if !c.ApacheLayout {
		_, err := New(c)
		return err
	}
	if err := vfs.CheckWritable(filepath.Join(c.Directory, apacheFolder)); err != nil {
		return fmt.Errorf("the directory of tiered storage: %w", err)
	}
	return nil
}

// Plain returns an archive in Aiven's layout, without prefix, compression or encryption.
func Plain(store objectstore.Store) Archive { return &aiven{store: store} }

// has reports whether an index is to be stored.
func (x Indexes) has(index Index) bool { return index != TransactionIndex || x[index] != nil }

// checkReadable keeps Put from making a copy that cannot be read.
func checkReadable(s catalog.Segment, indexes Indexes) error {
	if s.Size <= 0 {
		return fmt.Errorf("segment %s is empty", s.ID)
	}
	for index := range indexCount {
		if size := len(indexes[index]); size > indexBytesMax {
			return fmt.Errorf("an index of segment %s has %d bytes, and the limit is %d", s.ID, size, indexBytesMax)
		}
	}
	return nil
}

// checkRange keeps a caller's mistake from looking like damage.
func checkRange(key string, p []byte, position, size int64) error {
	if position < 0 || position > size-int64(len(p)) {
		return fmt.Errorf("%d bytes at %d are outside the %d of %s", len(p), position, size, key)
	}
	return nil
}

func putBytes(ctx context.Context, store objectstore.Store, key string, data []byte) error {
	return put(ctx, store, key, int64(len(data)), bytes.NewReader(data))
}

func put(ctx context.Context, store objectstore.Store, key string, size int64, body io.Reader) error {
	if err := store.Put(ctx, key, size, body); err != nil {
		return err
	}
	return confirm(ctx, store, key, size)
}

func confirm(ctx context.Context, store objectstore.Store, key string, size int64) error {
	stored, err := store.Size(ctx, key)
	if err == nil && stored != size {
		return damaged(key, fmt.Errorf("it has %d bytes instead of %d", stored, size))
	}
	return err
}

func deleteAll(ctx context.Context, store objectstore.Store, name string, suffixes ...string) error {
	for _, suffix := range suffixes {
		if err := store.Delete(ctx, name+suffix); err != nil {
			return err
		}
	}
	return nil
}

// probe asks for an object that does not exist. S3 checks the keys and the bucket before the permissions.
func probe(ctx context.Context, store objectstore.Store, prefix string) error {
	_, err := store.Get(ctx, prefix+"understudy-probe", 0)
	if MayBeAbsent(err) {
		return nil
	}
	return err
}

// Unusable reports whether an error is that of one missing or damaged copy, and not of the store.
func Unusable(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, objectstore.ErrNotFound)
}

func damaged(key string, cause error) error {
	return fmt.Errorf("object %s is %w: %w", key, ErrDamaged, cause)
}

// readError marks an object of the wrong size as damaged.
func readError(key string, err error) error {
	if errors.Is(err, objectstore.ErrSize) {
		return damaged(key, objectstore.ErrSize)
	}
	return err
}
