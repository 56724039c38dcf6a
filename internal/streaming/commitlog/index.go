package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sort"
	"sync"

	"understudy/internal/streaming/cluster"
)

// Index entries:
//
//	.index      int32 relative offset, int32 position    the last offset of the batch there
//	.timeindex  int64 timestamp, int32 relative offset   no batch up to there is younger
const (
	offsetEntrySize = 8
	timeEntrySize   = 12

	// indexTailBytes is the size up to which an index keeps new entries in memory before it writes
	// them.
	indexTailBytes = 4096
	// indexBlock is how many entries a search reads in one go once the range is small enough.
	indexBlock = 256
	// lastEntries is how many entries at the end of a file a search tries first. They are mostly in one page.
	lastEntries = 32
)

type offsetEntry struct {
	offset   cluster.Offset
	position int64
}

type timeEntry struct {
	timestamp int64
	offset    cluster.Offset
}

// entryFile is an index file: a sequence of entries of one size. It keeps the newest entries in
// memory until there are enough to write. A crash can only lose entries of batches after the
// recovery point: the flush that moves the recovery point writes the others.
//
// Its owner, segment, locks it.
type entryFile struct {
	file   cachedFile
	width  int
	onDisk int    // entries in the file
	tail   []byte // entries after those
	cuts   uint32 // truncations of the file; nothing else changes its entries

	// A copy of the entry before position newestEnd. With it, appends and reads at the end of the log never read the file,
	// which can take a second on a busy disk.
	newest    [timeEntrySize]byte
	newestEnd int
}

// inMemory returns the position from which entries are read without the file.
func (e *entryFile) inMemory() int {
	if e.onDisk > 0 && e.newestEnd == e.onDisk {
		return e.onDisk - 1
	}
	return e.onDisk
}

func (e *entryFile) count() int { return e.onDisk + len(e.tail)/e.width }

// fromMemory fills into with entries from i on, which is at least inMemory, and returns it.
func (e *entryFile) fromMemory(into []byte, i int) []byte {
	if i >= e.onDisk {
		copy(into, e.tail[(i-e.onDisk)*e.width:])
	} else {
		copy(into[copy(into, e.newest[:e.width]):], e.tail)
	}
	return into
}

// read fills into with entries from i on.
func (e *entryFile) read(files *fileCache, into []byte, i int) error {
	if i >= e.inMemory() {
		e.fromMemory(into, i)
		return nil
	}
	fromDisk := min(len(into), (e.onDisk-i)*e.width)
	copy(into[fromDisk:], e.tail)
	return e.readFile(files, into[:fromDisk], i)
}

// readFile is read for entries in the file. It needs no lock.
func (e *entryFile) readFile(files *fileCache, into []byte, i int) error {
	file, err := files.acquire(&e.file)
	if err != nil {
		return err
	}
	defer files.release(&e.file)
	if n, err := file.ReadAt(into, int64(i)*int64(e.width)); n < len(into) {
		if err == nil || errors.Is(err, io.EOF) { // it was deleted by hand: an examination of the segment makes it again
			err = &CorruptionError{Path: filepath.Join(e.file.dir, offsetName(e.file.base, logSuffix)), Cause: io.ErrUnexpectedEOF}
		}
		return fmt.Errorf("read %s: %w", e.file.path(), err)
	}
	return nil
}

// searchBuffer is the memory for one search. Searches are on the read path, so the buffers are
// pooled.
type searchBuffer [(indexBlock + 1) * timeEntrySize]byte

var searchBuffers = sync.Pool{New: func() any { return new(searchBuffer) }}

// search returns how many entries satisfy below, and the last of them, in buffer. below must hold
// for all entries up to some point, and for none after it.
func (e *entryFile) search(files *fileCache, buffer *searchBuffer, below func(entry []byte) bool) (count int, last []byte, err error) {
	if e.needsFile(buffer, below) {
		return e.searchFile(files, buffer, e.onDisk, below)
	}
	first, entry := e.inMemory(), buffer[:e.width]
	count = first + sort.Search(e.count()-first, func(i int) bool { return !below(e.fromMemory(entry, first+i)) })
	if count == 0 {
		return 0, nil, nil
	}
	return count, e.fromMemory(entry, count-1), nil
}

// needsFile reports whether the result of a search is before the entries in memory.
func (e *entryFile) needsFile(buffer *searchBuffer, below func(entry []byte) bool) bool {
	first := e.inMemory()
	return first > 0 && (first == e.count() || !below(e.fromMemory(buffer[:e.width], first)))
}

// searchFile is search for the first entries of the file. It needs no lock. It begins with the last ones: most
// searches end there, and other pages may not be cached.
func (e *entryFile) searchFile(files *fileCache, buffer *searchBuffer, entries int, below func(entry []byte) bool) (count int, last []byte, err error) {
	low, high, entry := 0, entries, buffer[:e.width]
	for middle := high - lastEntries; high-low > indexBlock; middle = (low + high) / 2 {
		if err := e.readFile(files, entry, middle); err != nil {
			return 0, nil, err
		}
		if below(entry) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	from := max(low-1, 0) // the entry before, for last
	block := buffer[:(high-from)*e.width]
	if err := e.readFile(files, block, from); err != nil {
		return 0, nil, err
	}
	n := sort.Search(high-from, func(i int) bool { return !below(block[i*e.width:]) })
	if n == 0 {
		return from, nil, nil
	}
	return from + n, block[(n-1)*e.width : n*e.width], nil
}

// appendEntry adds an entry, and writes the tail to the file when it has grown enough and there is room. Without
// files, all entries stay in the tail.
func (e *entryFile) appendEntry(files *fileCache, entry []byte) error {
	e.tail = append(e.tail, entry...)
	if len(e.tail) >= indexTailBytes && files != nil {
		return unlessFull(e.flush(files))
	}
	return nil
}

// flush writes the tail to the file.
func (e *entryFile) flush(files *fileCache) error {
	if len(e.tail) == 0 {
		return nil
	}
	file, err := files.acquire(&e.file)
	if err != nil {
		return err
	}
	defer files.release(&e.file)
	if _, err := file.WriteAt(e.tail, int64(e.onDisk)*int64(e.width)); err != nil {
		if undone := file.Truncate(int64(e.onDisk) * int64(e.width)); undone != nil {
			err = undone
		}
		return fmt.Errorf("write %s: %w", e.file.path(), err)
	}
	e.onDisk += len(e.tail) / e.width
	copy(e.newest[:], e.tail[len(e.tail)-e.width:])
	e.newestEnd, e.tail = e.onDisk, e.tail[:0]
	if cap(e.tail) > 2*indexTailBytes { // it had a whole index
		e.tail = nil
	}
	return nil
}

// truncate keeps the first count entries.
func (e *entryFile) truncate(files *fileCache, count int) error {
	if count >= e.onDisk {
		e.tail = e.tail[:min(len(e.tail), (count-e.onDisk)*e.width)]
		return nil
	}
	file, err := files.acquire(&e.file)
	if err != nil {
		return err
	}
	defer files.release(&e.file)
	e.cuts++
	if err := file.Truncate(int64(count) * int64(e.width)); err != nil {
		return fmt.Errorf("truncate %s: %w", e.file.path(), err)
	}
	e.onDisk, e.newestEnd, e.tail = count, 0, e.tail[:0]
	return nil
}

func syncCached(files *fileCache, f *cachedFile) error {
	file, err := files.acquire(f)
	if err != nil {
		return err
	}
	defer files.release(f)
	if err := file.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", f.path(), err)
	}
	return nil
}

func decodeOffsetEntry(entry []byte, base cluster.Offset) offsetEntry {
	return offsetEntry{
		offset:   base + cluster.Offset(binary.BigEndian.Uint32(entry)),
		position: int64(binary.BigEndian.Uint32(entry[4:])),
	}
}

func decodeTimeEntry(entry []byte, base cluster.Offset) timeEntry {
	return timeEntry{
		timestamp: int64(binary.BigEndian.Uint64(entry)),
		offset:    base + cluster.Offset(binary.BigEndian.Uint32(entry[8:])),
	}
}

// validPrefix returns how many entries of the file a recovery keeps, and the last of them. valid counts the leading
// entries of a piece that can be right and were flushed. A crash leaves no long run of those after wrong ones, so
// the file is read from its end until there is such a run. Readers check the earlier entries, as after a clean stop.
func (e *entryFile) validPrefix(files *fileCache, valid func(data []byte) int) (count int, last []byte, err error) {
	for entries := indexBlock; ; entries *= 8 {
		from := max(e.onDisk-entries, 0)
		data := make([]byte, (e.onDisk-from)*e.width)
		if err := e.read(files, data, from); err != nil {
			return 0, nil, err
		}
		if run := valid(data); run >= lastEntries || from == 0 {
			return from + run, data[max(run-1, 0)*e.width : run*e.width], nil
		}
	}
}

// validOffsetEntries counts the leading entries of an index that can be right: offsets and
// positions strictly increase and stay within the segment. After a crash, zeros or garbage may
// follow.
func validOffsetEntries(data []byte, base cluster.Offset, size int64) int {
	last := offsetEntry{offset: base - 1, position: 0}
	count := 0
	for ; len(data) >= offsetEntrySize; data = data[offsetEntrySize:] {
		entry := decodeOffsetEntry(data, base)
		if entry.offset <= last.offset || entry.position <= last.position || entry.position >= size {
			break
		}
		last = entry
		count++
	}
	return count
}

// validTimeEntries does the same for a time index, up to and including a bound.
func validTimeEntries(data []byte, base, bound cluster.Offset) int {
	last := timeEntry{timestamp: -1, offset: base - 1}
	count := 0
	for ; len(data) >= timeEntrySize; data = data[timeEntrySize:] {
		entry := decodeTimeEntry(data, base)
		if entry.timestamp <= last.timestamp || entry.offset < last.offset || entry.offset < base || entry.offset > bound {
			break
		}
		last = entry
		count++
	}
	return count
}
