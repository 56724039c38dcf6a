package archive

import (
	"cmp"
	"context"

	"understudy/internal/streaming/tiering/catalog"
)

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
	return cmp.Or(confirm(ctx, a.store, o.name+logSuffix, o.chunks.storedBytes()), confirm(ctx, a.store, o.name+indexesSuffix, indexBytes))
}

func (a apache) Verify(ctx context.Context, s catalog.Segment) error {
	for _, suffix := range apacheSuffixes[:TransactionIndex] {
		if _, err := a.store.Size(ctx, apacheName(s)+suffix); err != nil {
			return err
		}
	}
	return confirm(ctx, a.store, apacheName(s)+logSuffix, int64(s.Size))
}
