package commitlog

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"path/filepath"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// segmentList has the closed segments that a log must have, ascending. A start compares it with the files: see holes.go.
//
// The list never says too much. A segment enters it after its fsync, and leaves it, durably, before its file is deleted,
// cut or replaced. Apache's broker and our earlier versions change segments without knowing the list. But they remove
// every file that ends with .deleted when they load a log, so the list has such a name. A log without closed records has no list.
//
//	byte version 0; for each segment: uvarint base, uvarint bytes; uint32 CRC-32 of all that
type segmentList []listedSegment

type listedSegment struct {
	base cluster.Offset
	size int64 // above 0
}

const segmentListVersion = 0

func (list segmentList) encode() []byte {
	data := []byte{segmentListVersion}
	for _, s := range list {
		data = binary.AppendUvarint(binary.AppendUvarint(data, uint64(s.base)), uint64(s.size))
	}
	return binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
}

// decodeSegmentList returns nil for a file that is damaged, or has another version.
func decodeSegmentList(data []byte) segmentList {
	end := len(data) - crc32.Size
	if end < 1 || data[0] != segmentListVersion || crc32.ChecksumIEEE(data[:end]) != binary.BigEndian.Uint32(data[end:]) {
		return nil
	}
	if list, rest := decodeListed(data[1:end]); len(rest) == 0 {
		return list
	}
	return nil
}

// decodeListed decodes entries up to the first one that is incomplete, or does not ascend.
func decodeListed(data []byte) (list segmentList, rest []byte) {
	for len(data) > 0 {
		base, n := binary.Uvarint(data)
		size, m := binary.Uvarint(data[max(n, 0):])
		if n <= 0 || m <= 0 || len(list) > 0 && cluster.Offset(base) <= list[len(list)-1].base {
			break
		}
		list, data = append(list, listedSegment{cluster.Offset(base), int64(size)}), data[n+m:]
	}
	return list, data
}

func mayBeSegmentList(beginning []byte, _ int64) bool {
	_, rest := decodeListed(beginning[1:])
	return len(rest) < 2*binary.MaxVarintLen64
}

func readSegmentList(fsys vfs.FS, folder string) (segmentList, error) {
	data, err := vfs.ReadWhile(fsys, filepath.Join(folder, segmentListName), mayBeSegmentList)
	return decodeSegmentList(data), err
}

// ListedFiles returns the paths of the closed segments that a partition's folder must have; none without a readable list.
func ListedFiles(fsys vfs.FS, folder string) (paths []string) {
	list, _ := readSegmentList(fsys, folder)
	for _, s := range list {
		paths = append(paths, filepath.Join(folder, offsetName(s.base, logSuffix)))
	}
	return paths
}

// presentList returns what the list may say now.
func (l *Log) presentList() (list segmentList) {
	l.writer.Lock()
	now, flushed := l.published.view(), l.writer.recoveryPoint
	l.writer.Unlock()
	for i, s := range now.segments[:len(now.segments)-1] {
		if size := max(now.limit(i), s.fullSize.Load()); size > 0 && now.endOf(i) <= flushed {
			list = append(list, listedSegment{s.base, size})
		}
	}
	return list
}

// updateList adds the segments that have been flushed. The caller holds maintenance.
func (l *Log) updateList() error {
	list := l.presentList()
	if slices.Equal(list, l.location.listed) {
		return nil
	}
	return unlessFull(l.location.writeList(list)) // the next flush tries again
}

// unlist takes neighbouring segments out of the list. The caller holds maintenance. It waits for the disk, so frequent
// work calls it before it takes the writer's lock.
func (h *location) unlist(segments []*segment) error {
	if len(segments) == 0 {
		return nil
	}
	first, last := segments[0].base, segments[len(segments)-1].base
	return h.unlistIf(func(s listedSegment) bool { return first <= s.base && s.base <= last })
}

func (h *location) unlistIf(leaves func(listedSegment) bool) error {
	if !slices.ContainsFunc(h.listed, leaves) {
		return nil
	}
	err := h.writeList(slices.DeleteFunc(slices.Clone(h.listed), leaves))
	if vfs.IsFull(err) { // deletions make the room
		return h.writeList(nil)
	}
	return err
}

func (h *location) writeList(list segmentList) error {
	if err := h.failure(); err != nil { // the path may be another log's
		return err
	}
	fsys, path := h.files.fs, h.filePath(segmentListName)
	var err error
	if len(list) > 0 {
		err = vfs.ReplaceFile(fsys, path, list.encode(), true)
	} else {
		err = cmp.Or(fsys.RemoveAll(path), fsys.SyncDir(h.path()))
	}
	if err == nil {
		h.listed = list
	}
	return err
}
