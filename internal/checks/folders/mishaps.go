package folders

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// Harm is what a mishap does.
type Harm string

const (
	Missing Harm = "missing"
	Cut     Harm = "cut"
	Padded  Harm = "padded"
	Flipped Harm = "flipped"
	// Linked is no harm: a symbolic link leads to the file, or to the partition's folder, on another disk.
	Linked   Harm = "linked"
	Dangling Harm = "linked to a disk that is not mounted"

	// Only for time indexes.
	LastEntryLost Harm = "without its last entry"
	OneEntryLeft  Harm = "with only its first entry"

	// Only for segments.
	Emptied       Harm = "emptied"
	CutAtBatch    Harm = "cut after a batch"
	FlippedLength Harm = "flipped in a length"
	FlippedOffset Harm = "flipped in the last base offset"
	FlippedEnd    Harm = "flipped in the last batch"

	Overlapping     Harm = "from a second copy"
	CheckpointsGone Harm = "checkpoints gone"
	CheckpointsOld  Harm = "checkpoints old"
	Moved           Harm = "moved" // to the new log directory

	// DeleteRecords has moved the log start, and no segment is deleted yet.
	PurgedPartly Harm = "purged into the second segment"
	PurgedWholly Harm = "purged"
	PurgedBeyond Harm = "purged with a record that a power loss has taken"

	NearlyFull Harm = "room for two batches"
	Full       Harm = "no room"
)

// otherDisk has the targets of links.
const otherDisk = "/other"

const volumeBytes = 1 << 20

// Mishap is one thing that happens to a folder, or to its log directory.
type Mishap struct {
	Harm Harm
	File string // the name of the file, if it concerns one

	happen func(disk *vfs.Mem) error
}

func (m Mishap) String() string { return strings.TrimSpace(m.File + " " + string(m.Harm)) }

// Case is a log after at most two mishaps.
type Case struct {
	*Stopped
	Mishaps []Mishap
}

func (c Case) String() string {
	stop := "killed"
	if c.Clean {
		stop = "stopped"
	}
	return fmt.Sprintf("%s, %s, %q", c.Kind, stop, c.Mishaps)
}

// Cases returns the log as it is, after each mishap, and after each pair.
func (s *Stopped) Cases() []Case {
	cases := []Case{{Stopped: s}}
	mishaps := s.mishaps()
	for i, first := range mishaps {
		cases = append(cases, Case{s, []Mishap{first}})
		for _, second := range mishaps[i+1:] {
			cases = append(cases, Case{s, []Mishap{first, second}})
		}
	}
	return cases
}

// Has reports whether the case has a mishap with one of the harms.
func (c Case) Has(harms ...Harm) bool {
	return slices.ContainsFunc(c.Mishaps, func(m Mishap) bool { return slices.Contains(harms, m.Harm) })
}

// Harms reports whether a mishap harms a file whose name has one of the endings.
func (c Case) Harms(endings ...string) bool {
	return slices.ContainsFunc(c.Mishaps, func(m Mishap) bool {
		return m.Harm != Linked && slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(m.File, ending) })
	})
}

// Start returns the log start that DeleteRecords has asked for, or 0.
func (c Case) Start() (start cluster.Offset) {
	for _, m := range c.Mishaps {
		start = max(start, c.startAfter(m.Harm))
	}
	return start
}

func (s *Stopped) startAfter(harm Harm) cluster.Offset {
	end := s.Written[len(s.Written)-1].NextOffset()
	return map[Harm]cluster.Offset{PurgedPartly: s.Bases[1] + 3, PurgedWholly: end, PurgedBeyond: end + 1}[harm]
}

// Folder returns the path of the partition's folder.
func (c Case) Folder() string {
	if c.Has(Moved) {
		return path.Join(NewDir, Partition.String())
	}
	return path.Join(Dir, Partition.String())
}

// Disk returns the files after the mishaps. All of them are durable.
func (c Case) Disk(t testing.TB) *vfs.Mem {
	disk := c.disk.Clone()
	for _, m := range c.Mishaps {
		if err := m.happen(disk); !errors.Is(err, fs.ErrNotExist) { // the first mishap has deleted the file
			must.NoError(t, err)
		}
	}
	for _, folder := range []string{"/", otherDisk, Dir, path.Dir(c.Folder()), c.Folder()} {
		if err := disk.SyncDir(folder); !errors.Is(err, fs.ErrNotExist) {
			must.NoError(t, err)
		}
	}
	return disk
}

// mishaps lists them in the order in which two of them happen.
func (s *Stopped) mishaps() (all []Mishap) {
	folder := path.Join(Dir, Partition.String())
	all = append(all, s.purge(PurgedPartly), s.purge(PurgedWholly), s.purge(PurgedBeyond))
	all = append(all, s.secondCopies(folder)...)
	all = append(all, Mishap{Harm: CheckpointsOld, happen: s.restoreCheckpoints}, Mishap{Harm: CheckpointsGone, happen: removeCheckpoints})
	for _, dir := range []string{folder, Dir} {
		for _, name := range Files(s.disk, dir) {
			if name != ".lock" && name != ".reserve" && name != "meta.properties" { // they describe no log
				all = append(all, mishapsOf(dir, name)...)
			}
		}
	}
	all = append(all, linksOf(folder)...)
	all = append(all, Mishap{Harm: Moved, happen: func(disk *vfs.Mem) error {
		return errors.Join(disk.MkdirAll(NewDir), disk.Rename(folder, path.Join(NewDir, Partition.String())))
	}})
	return append(all, fill(NearlyFull, 2*int64(len(s.Written[0]))), fill(Full, 0))
}

// purge writes the checkpoints as DeleteRecords does.
func (s *Stopped) purge(harm Harm) Mishap {
	start := s.startAfter(harm)
	write := func(disk *vfs.Mem, name string, offset cluster.Offset) error {
		return vfs.WriteFile(disk, path.Join(Dir, name), fmt.Appendf(nil, "0\n1\n%s 0 %d\n", Partition.Topic, offset), true)
	}
	return Mishap{Harm: harm, happen: func(disk *vfs.Mem) error {
		return errors.Join(write(disk, HighWatermarks, max(s.Flushed, start)), write(disk, Starts, start))
	}}
}

// linksOf returns the mishaps that put a relative link in the place of a file or a folder.
func linksOf(file string) []Mishap {
	name := path.Base(file)
	link := func(disk *vfs.Mem, movedTo string) error {
		if err := errors.Join(disk.MkdirAll(otherDisk), disk.Rename(file, path.Join(otherDisk, movedTo))); err != nil {
			return err
		}
		up := strings.Repeat("../", strings.Count(file, "/")-1)
		return disk.Symlink(path.Join(up, otherDisk[1:], name), file)
	}
	return []Mishap{
		{Dangling, name, func(disk *vfs.Mem) error { return link(disk, "unmounted") }},
		{Linked, name, func(disk *vfs.Mem) error {
			if _, err := disk.Stat(file); err != nil { // it is a link already
				return err
			}
			return link(disk, name)
		}},
	}
}

// fill has another program fill the log directories.
func fill(harm Harm, leave int64) Mishap {
	return Mishap{Harm: harm, happen: func(disk *vfs.Mem) error {
		for _, dir := range []string{Dir, NewDir} {
			disk.SetCapacity(dir, volumeBytes)
			disk.Fill(dir, leave)
		}
		return nil
	}}
}

// change is a Harm to the content of a file that is not empty.
type change struct {
	harm  Harm
	apply func(data []byte) []byte
}

var changesOfFiles = []change{
	{Cut, func(data []byte) []byte { return data[:len(data)*3/5] }},
	{Padded, func(data []byte) []byte { return append(data, make([]byte, 1200)...) }},
	{Flipped, func(data []byte) []byte { return flip(data, len(data)*3/5) }},
}

var changesOfSegments = []change{
	{Emptied, func([]byte) []byte { return nil }},
	{CutAtBatch, func(data []byte) []byte { return data[:lastBatch(data)] }},
	{FlippedLength, func(data []byte) []byte { return flip(data, 10) }},
	{FlippedOffset, func(data []byte) []byte { return flip(data, lastBatch(data)+6) }},
	{FlippedEnd, func(data []byte) []byte { return flip(data, lastBatch(data)+record.HeaderSize+5) }},
}

const timeEntrySize = 12

var changesOfTimeIndexes = []change{
	{LastEntryLost, func(data []byte) []byte { return data[:max(len(data)-timeEntrySize, 0)] }},
	{OneEntryLeft, func(data []byte) []byte { return data[:min(len(data), timeEntrySize)] }},
}

func mishapsOf(dir, name string) []Mishap {
	file := path.Join(dir, name)
	mishaps := []Mishap{{Missing, name, func(disk *vfs.Mem) error { return disk.Remove(file) }}}
	changes := changesOfFiles
	if strings.HasSuffix(name, ".log") {
		changes = slices.Concat(changes, changesOfSegments)
	}
	if strings.HasSuffix(name, ".timeindex") {
		changes = slices.Concat(changes, changesOfTimeIndexes)
	}
	for _, c := range changes {
		mishaps = append(mishaps, Mishap{c.harm, name, func(disk *vfs.Mem) error {
			data, err := vfs.ReadFile(disk, file)
			if err != nil || len(data) == 0 {
				return err
			}
			return vfs.WriteFile(disk, file, c.apply(data), true)
		}})
	}
	return append(mishaps, linksOf(file)...)
}

func flip(data []byte, at int) []byte {
	if at < len(data) {
		data[at] ^= 1
	}
	return data
}

// lastBatch returns the position of the last batch that has a frame.
func lastBatch(data []byte) (last int) {
	for at := 0; at+record.HeaderSize <= len(data); {
		size, err := record.PeekSize(data[at:])
		if err != nil || size < record.HeaderSize || at+size > len(data) {
			break
		}
		last = at
		at += size
	}
	return last
}

func removeCheckpoints(disk *vfs.Mem) (err error) {
	for _, name := range Checkpoints {
		err = errors.Join(err, disk.RemoveAll(path.Join(Dir, name)))
	}
	return err
}

func (s *Stopped) restoreCheckpoints(disk *vfs.Mem) error {
	err := removeCheckpoints(disk)
	for _, name := range Checkpoints {
		if data := s.oldCheckpoints[name]; data != nil {
			err = errors.Join(err, vfs.WriteFile(disk, path.Join(Dir, name), data, true))
		}
	}
	return err
}

// secondCopies returns mishaps that add a segment of another copy of the log. That copy has rolled at other offsets, and is not
// compacted. Its segment begins in the middle of one of the log's, and ends within it, with it, or in the next one.
func (s *Stopped) secondCopies(folder string) (mishaps []Mishap) {
	for _, base := range s.Bases {
		first := slices.IndexFunc(s.Written, func(b record.Batch) bool { return b.BaseOffset() == base })
		for _, span := range [][2]int{{2, 4}, {3, batchesPerSegment}, {4, batchesPerSegment + 2}} {
			batches := s.Written[first+span[0] : min(first+span[1], len(s.Written))]
			name := fmt.Sprintf("%020d", batches[0].BaseOffset())
			mishaps = append(mishaps, Mishap{Overlapping, name + ".log", func(disk *vfs.Mem) error {
				return writeSegment(disk, path.Join(folder, name), batches)
			}})
		}
	}
	return mishaps
}

// writeSegment writes a segment with the smallest indexes that are right.
func writeSegment(disk *vfs.Mem, stem string, batches []record.Batch) error {
	youngest := slices.MaxFunc(batches, func(a, b record.Batch) int { return cmp.Compare(a.MaxTimestamp(), b.MaxTimestamp()) })
	timeEntry := binary.BigEndian.AppendUint64(nil, uint64(youngest.MaxTimestamp()))
	timeEntry = binary.BigEndian.AppendUint32(timeEntry, uint32(youngest.LastOffset()-batches[0].BaseOffset()))
	return errors.Join(
		vfs.WriteFile(disk, stem+".log", slices.Concat(batches...), true),
		vfs.WriteFile(disk, stem+".index", nil, true),
		vfs.WriteFile(disk, stem+".timeindex", timeEntry, true),
	)
}

// SegmentName returns the name of the file with the batches from an offset on.
func SegmentName(base cluster.Offset) string { return fmt.Sprintf("%020d.log", base) }

// Segments returns the content of all segments in a folder, one after the other.
func Segments(disk vfs.FS, folder string) (content []byte) {
	for _, name := range Files(disk, folder) {
		if strings.HasSuffix(name, ".log") {
			data, _ := vfs.ReadFile(disk, path.Join(folder, name)) // a disk in memory has no errors
			content = append(content, data...)
		}
	}
	return content
}

// Offsets returns the base offsets of batches.
func Offsets(batches []record.Batch) (offsets []cluster.Offset) {
	for _, b := range batches {
		offsets = append(offsets, b.BaseOffset())
	}
	return offsets
}
