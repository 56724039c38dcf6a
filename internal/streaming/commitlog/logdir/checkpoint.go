package logdir

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// An offset checkpoint is text: a version line "0", a line with the number of entries,
// then a line "<topic> <partition> <offset>" for each. The leader epoch checkpoint is the
// same with lines "<epoch> <start offset>".
const checkpointVersion = "0"

// CheckpointHeader returns the first two lines of a checkpoint.
func CheckpointHeader(entries int) []byte {
	return fmt.Appendf(nil, "%s\n%d\n", checkpointVersion, entries)
}

type offsetsByPartition map[cluster.TopicPartition]cluster.Offset

func encodeOffsets(offsets offsetsByPartition) []byte {
	partitions := slices.SortedFunc(maps.Keys(offsets), cluster.TopicPartition.Compare)
	if len(partitions) > 0 && partitions[0] == checksumEntry {
		partitions = append(partitions[1:], checksumEntry)
	}
	out := CheckpointHeader(len(partitions))
	for _, tp := range partitions {
		out = append(out, tp.Topic...)
		out = append(out, ' ')
		out = strconv.AppendInt(out, int64(tp.Partition), 10)
		out = append(out, ' ')
		out = strconv.AppendInt(out, int64(offsets[tp]), 10)
		out = append(out, '\n')
	}
	return out
}

func decodeOffsets(data []byte) (offsetsByPartition, error) {
	offsets := make(offsetsByPartition)
	err := DecodeCheckpoint(data, 3, func(fields []string) error {
		partition, err := strconv.ParseInt(fields[1], 10, 32)
		if err != nil {
			return err
		}
		offset, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			return err
		}
		offsets[cluster.TopicPartition{Topic: fields[0], Partition: int32(partition)}] = cluster.Offset(offset)
		return nil
	})
	return offsets, err
}

// DecodeCheckpoint checks the first two lines of a checkpoint, and calls entry for each other one.
func DecodeCheckpoint(data []byte, fieldCount int, entry func(fields []string) error) error {
	if !bytes.HasSuffix(data, []byte("\n")) {
		return errors.New("its last line is incomplete")
	}
	lines := bufio.NewScanner(bytes.NewReader(data))
	if !lines.Scan() || strings.TrimSpace(lines.Text()) != checkpointVersion {
		return fmt.Errorf("version line is %.40q, not %s", lines.Text(), checkpointVersion)
	}
	if !lines.Scan() {
		return errors.New("the line with the number of entries is missing")
	}
	announced, err := strconv.Atoi(strings.TrimSpace(lines.Text()))
	if err != nil || announced < 0 {
		return fmt.Errorf("number of entries is %.40q", lines.Text())
	}
	count := 0
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) != fieldCount {
			return fmt.Errorf("line %d has %d fields, not %d", count+3, len(fields), fieldCount)
		}
		if err := entry(fields); err != nil {
			return fmt.Errorf("line %d: %.160s", count+3, err.Error()) // it can quote a field
		}
		count++
	}
	if err := lines.Err(); err != nil {
		return err
	}
	if count != announced {
		return fmt.Errorf("%d entries instead of the announced %d", count, announced)
	}
	return nil
}

// ReadCheckpoint reads a checkpoint's file. Apache's broker creates it empty before it writes the first
// entry, so an empty file counts as a missing one.
func ReadCheckpoint(fsys vfs.FS, path string) ([]byte, error) {
	data, err := vfs.ReadWhile(fsys, path, mayBeCheckpoint)
	if err == nil && len(data) == 0 {
		err = fs.ErrNotExist
	}
	return data, err
}

// mayBeCheckpoint reports whether entries are still missing after the beginning of a file, and its last whole line is one.
func mayBeCheckpoint(beginning []byte, _ int64) bool {
	const lineBytesMax = 1024
	var version, announced int
	_, err := fmt.Fscan(bytes.NewReader(beginning[:lineBytesMax]), &version, &announced)
	last := strings.Split(string(beginning[len(beginning)-2*lineBytesMax:]), "\n")
	if err != nil || len(last) < 3 || bytes.Count(beginning, []byte("\n"))-2 >= announced {
		return false
	}
	fields := strings.Fields(last[len(last)-2])
	if len(fields) < 2 {
		return false
	}
	_, err = strconv.ParseInt(fields[len(fields)-1], 10, 64)
	return err == nil
}

var errDamaged = errors.New("the checkpoint is corrupt")

// readOffsets reads an offset checkpoint, and reports whether it has a checksum. A missing file counts as an empty one.
func readOffsets(fsys vfs.FS, path string) (offsets offsetsByPartition, summed bool, err error) {
	data, err := ReadCheckpoint(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return offsetsByPartition{}, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	offsets, err = decodeOffsets(data)
	if err == nil {
		summed, err = offsets.verify(data)
	}
	if err != nil {
		return nil, false, fmt.Errorf("%w: %w", errDamaged, err)
	}
	return offsets, summed, nil
}

// ReadStartOffsets returns the checkpointed start offsets of a directory that is not open, or nil if it cannot read them.
func ReadStartOffsets(fsys vfs.FS, dir string) map[cluster.TopicPartition]cluster.Offset {
	starts, _, _ := readOffsets(fsys, filepath.Join(dir, logStartName))
	return starts
}

// OffsetCheckpoint is a checkpoint file, with the content that the next write will give it.
type OffsetCheckpoint struct {
	fs     vfs.FS
	path   string
	writes *Writes

	writing sync.Mutex // one write of the file at a time; taken before mu
	mu      sync.Mutex
	offsets offsetsByPartition
	written offsetsByPartition // the content of the file on disk
	dirty   bool
	summed  bool // its entries get a checksumEntry
}

func (c *OffsetCheckpoint) Get(tp cluster.TopicPartition) (cluster.Offset, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	offset, ok := c.offsets[tp]
	return offset, ok
}

func (c *OffsetCheckpoint) Set(tp cluster.TopicPartition, offset cluster.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known, ok := c.offsets[tp]; !ok || known != offset {
		c.offsets[tp], c.dirty = offset, true
	}
}

func (c *OffsetCheckpoint) Remove(tp cluster.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.offsets[tp]; ok {
		delete(c.offsets, tp)
		c.dirty = true
	}
}

// CopyFrom gives a partition the offset that it has in another checkpoint, or none.
func (c *OffsetCheckpoint) CopyFrom(tp cluster.TopicPartition, from *OffsetCheckpoint) {
	if offset, ok := from.Get(tp); ok {
		c.Set(tp, offset)
	} else {
		c.Remove(tp)
	}
}

// Retain drops the partitions that this directory no longer hosts.
func (c *OffsetCheckpoint) Retain(hosted func(cluster.TopicPartition) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.offsets)
	maps.DeleteFunc(c.offsets, func(tp cluster.TopicPartition, _ cluster.Offset) bool { return !hosted(tp) })
	c.dirty = c.dirty || len(c.offsets) != before
}

// Write writes the file if its content has changed, or if always is set.
func (c *OffsetCheckpoint) Write(always bool) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	if !c.dirty && !always {
		c.mu.Unlock()
		return nil
	}
	content := maps.Clone(c.offsets)
	if c.summed && len(content) > 0 {
		content[checksumEntry] = content.checksum()
	}
	data := encodeOffsets(content)
	c.dirty = false
	c.mu.Unlock()
	defer c.writes.Begin().Add(-1)
	if err := vfs.ReplaceFile(c.fs, c.path, data, true); err != nil {
		c.mu.Lock()
		c.dirty = true
		c.mu.Unlock()
		return fmt.Errorf("write %s: %w", c.path, err)
	}
	c.mu.Lock()
	c.written = content
	c.mu.Unlock()
	return nil
}

// Mentions reports whether a start after a crash would find an offset for the partition.
func (c *OffsetCheckpoint) Mentions(tp cluster.TopicPartition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := c.written[tp]
	return found
}

// Checkpoints returns the directory's files that have an offset for each partition.
func (d *Directory) Checkpoints() []*OffsetCheckpoint {
	return []*OffsetCheckpoint{&d.RecoveryPoints, &d.StartOffsets, &d.HighWatermarks, &d.CleanedOffsets}
}

// WriteCheckpoint writes one of them if it has changed, unless the directory has failed.
func (d *Directory) WriteCheckpoint(checkpoint *OffsetCheckpoint) error {
	if err := d.Failure(); err != nil {
		return err
	}
	switch err := checkpoint.Write(false); {
	case err == nil:
		return nil
	case vfs.IsFull(err):
		return d.NoteFull(err) // the old file stays until there is room
	default:
		return d.Fail(err)
	}
}

// Lower makes sure that a partition's offset is not above a limit.
func (c *OffsetCheckpoint) Lower(tp cluster.TopicPartition, limit cluster.Offset) {
	if offset, ok := c.Get(tp); ok && offset > limit {
		c.Set(tp, limit)
	}
}

// DropStaleCheckpoints removes the offsets of an earlier log with the same name from the checkpoint
// files. After a crash, a start would apply them to the new log: it would trust records that were
// never synced, or drop records below the earlier log's start.
func (d *Directory) DropStaleCheckpoints(tp cluster.TopicPartition) error {
	for _, checkpoint := range d.Checkpoints() {
		checkpoint.Remove(tp) // still there if the log was deleted by the process before
		if checkpoint.Mentions(tp) {
			if err := checkpoint.Write(true); err != nil {
				return err
			}
		}
	}
	return nil
}

// OnDisk returns the offset that a start after a crash would find.
func (c *OffsetCheckpoint) OnDisk(tp cluster.TopicPartition) cluster.Offset {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.written[tp]
}
