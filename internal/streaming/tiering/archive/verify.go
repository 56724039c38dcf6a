package archive

import (
	"cmp"
	"context"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/tiering/catalog"
)

// readEnd reads an object's last byte. Unlike the question for its size, that fails in an archival storage class.
func readEnd(ctx context.Context, store objectstore.Store, key string, size int64) error {
	if size == 0 {
		return nil
	}
	return readError(key, store.ReadAt(ctx, key, make([]byte, 1), size-1))
}

func (a *aiven) Verify(ctx context.Context, s catalog.Segment) error {
	opened, err := a.Open(ctx, s)
	if err != nil {
		return err
	}
	o, indexBytes := opened.(*aivenObject), int64(0)
	for _, at := range o.indexes {
		if at != nil {
			indexBytes += at.Size
		}
	}
	return cmp.Or(readEnd(ctx, a.store, o.name+logSuffix, o.chunks.storedBytes()), readEnd(ctx, a.store, o.name+indexesSuffix, indexBytes))
}

func (a apache) Verify(ctx context.Context, s catalog.Segment) error {
	for _, suffix := range apacheSuffixes[:TransactionIndex] {
		if _, err := a.store.Size(ctx, apacheName(s)+suffix); err != nil {
			return err
		}
	}
	return readEnd(ctx, a.store, apacheName(s)+logSuffix, int64(s.Size))
}
