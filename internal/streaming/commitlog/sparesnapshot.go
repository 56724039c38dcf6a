package commitlog

import (
	"bytes"
	"encoding/binary"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
)

// A transaction can have its records in tiered storage, and its marker in a local segment. Only the first segment's
// snapshot connects the two. Operators delete snapshots and indexes to have them rebuilt, which would bring aborted
// records back. So a snapshot with open transactions has a spare under another name: the segment's base offset
// (8 bytes), and the snapshot.
const spareSnapshotName = "remote-transactions"

func inTransaction(all []producers.State) []producers.State {
	return slices.DeleteFunc(all, func(p producers.State) bool { return p.TxnFirstOffset == cluster.NoOffset })
}

func spareHeader(base cluster.Offset) []byte { return binary.BigEndian.AppendUint64(nil, uint64(base)) }

// keepSpareSnapshot is called before a segment becomes the first one. A failure must not keep a full disk from making room.
func (h *location) keepSpareSnapshot(base cluster.Offset, snapshot []byte) {
	var table producers.Table
	if table.Restore(snapshot, 0) == nil && len(inTransaction(table.List())) > 0 {
		_ = vfs.ReplaceFile(h.files.fs, h.filePath(spareSnapshotName), append(spareHeader(base), snapshot...), false)
	}
}

// useSpareSnapshot replaces the first snapshot or its spare, if only the other one is whole.
func (l *loader) useSpareSnapshot() error {
	if !l.log.HasRemote() {
		return nil
	}
	at, base := l.location, l.published.segments[0].base
	path := at.filePath(offsetName(base, snapshotSuffix))
	whole := func(snapshot []byte) bool { return new(producers.Table).Restore(snapshot, 0) == nil }
	own, _ := at.readSnapshot(base) // an unreadable one is not whole
	header := spareHeader(base)
	spare, _ := vfs.ReadWhile(at.files.fs, at.filePath(spareSnapshotName), func(beginning []byte, size int64) bool {
		return producers.MayBeSnapshot(beginning[len(header):], size-int64(len(header)))
	})
	spare, fits := bytes.CutPrefix(spare, header)
	switch {
	case !fits || !whole(spare):
		at.keepSpareSnapshot(base, own)
	case !whole(own):
		l.log.producers.addSnapshot(base)
		return vfs.WriteFile(at.files.fs, path, spare, true)
	}
	return nil
}
