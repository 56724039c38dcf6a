package balance

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// DefaultFillPercent leaves producers room while an operator adds disks. Cruise Control has the same default.
const DefaultFillPercent = 80

// AnyDirectory leaves a replica where it is, or the choice to its broker. It is the word in Kafka's plans.
const AnyDirectory = "any"

// Directory is a log directory of a broker.
type Directory struct {
	Path   string
	Volume string // the same for directories that share their room; "": it shares none
	Size   int64  // of its disk; 0: unknown
	Used   int64  // of its disk
	Logs   int64  // the bytes of its replicas
	Other  int64  // those of them that belong to Broker.Other
	Room   int64  // how many more bytes it can take
	Closed bool   // it gets no replica
	Full   bool   // its replicas copy nothing, and so do not get in sync
}

// AppendDirectory adds a log directory to those of a broker. space is what one of our brokers tells, or nil. With any
// limit, a plan leaves a tenth of the disk free, and at most 1 GiB, or else the broker's reserve.
func AppendDirectory(dirs []Directory, path string, total, usable, logs int64, space *cluster.DiskSpace) []Directory {
	dir := Directory{Path: path, Volume: path, Logs: logs, Room: 1 << 62} // brokers before Kafka 3.3 do not tell
	if total > 0 {
		dir.Size, dir.Used, dir.Room = total, total-usable, usable-min(total/10, 1<<30)
	}
	if space != nil {
		dir.Volume, dir.Room, dir.Full = space.Volume, min(dir.Room, space.RoomBytes), space.Full
	} else if at := slices.IndexFunc(dirs, dir.looksLike); at >= 0 {
		dir.Volume = dirs[at].Volume
	}
	dir.Closed = dir.Room <= 0 || space != nil && space.Cordoned
	return append(dirs, dir)
}

// looksLike guesses whether two directories of an Apache broker are on one volume: their disks have the same figures,
// which neither's own logs explain.
func (dir *Directory) looksLike(other Directory) bool {
	return dir.Size == other.Size && abs(dir.Used-other.Used) < 1<<20 && dir.Used-min(dir.Logs, other.Logs) > dir.Size/10
}

func (dir *Directory) sharesDisk(other *Directory) bool {
	return dir == other || dir.Volume != "" && dir.Volume == other.Volume
}

// capacity returns the size of a broker's disks, or 0 if it is unknown.
func capacity(dirs []Directory) (bytes float64) {
	for i := range dirs {
		if !slices.ContainsFunc(dirs[:i], func(earlier Directory) bool { return dirs[i].sharesDisk(&earlier) }) {
			bytes += float64(dirs[i].Size)
		}
	}
	return bytes
}

// limited returns directories whose room ends at a percentage of their disks. The logs may always have a thousandth:
// a small cluster on a developer's machine is not what fills its disk.
func limited(dirs []Directory, percent int) []Directory {
	dirs = slices.Clone(dirs)
	for i := range dirs {
		if dir := &dirs[i]; dir.Size > 0 {
			dir.Room = min(dir.Room, max(dir.Size/100*int64(percent)-dir.Used, dir.Size/1000-dir.Logs))
		}
	}
	return dirs
}

// IsFull reports whether one of a broker's directories is full. A replica without one ("") can get any.
func IsFull(dirs []Directory, path string) bool {
	return len(dirs) > 0 && !slices.ContainsFunc(dirs, func(dir Directory) bool { return !dir.Full && (path == "" || dir.Path == path) })
}

func (dir *Directory) takes(bytes int64) bool { return !dir.Closed && bytes <= dir.Room }

func hasRoom(dirs []Directory, bytes int64) bool {
	return len(dirs) == 0 || roomiest(dirs, bytes) != nil
}

// roomiest returns the open directory that has the largest part of its disk left with some more bytes, or nil.
func roomiest(dirs []Directory, bytes int64) (best *Directory) {
	left := func(dir *Directory) float64 { return float64(dir.Room-bytes) / float64(max(dir.Size, 1)) }
	for i := range dirs {
		if dir := &dirs[i]; dir.takes(bytes) && (best == nil || left(dir) > left(best)) {
			best = dir
		}
	}
	return best
}

func named(dirs []Directory, path string) *Directory {
	if at := slices.IndexFunc(dirs, func(dir Directory) bool { return dir.Path == path }); at >= 0 {
		return &dirs[at]
	}
	return nil
}

// fill adds bytes to one of a broker's directories, unless it is nil.
func fill(dirs []Directory, into *Directory, bytes int64) {
	for i := 0; into != nil && i < len(dirs); i++ {
		if dir := &dirs[i]; dir.sharesDisk(into) {
			dir.Room, dir.Used, dir.Logs = dir.Room-bytes, dir.Used+bytes, dir.Logs+bytes
		}
	}
}

// Claim takes room for a copy that has begun from one of a broker's directories, or else from the roomiest.
func Claim(dirs []Directory, path string, bytes int64) {
	into := named(dirs, path)
	if into == nil {
		into = roomiest(dirs, 0)
	}
	fill(dirs, into, bytes)
}

// Fits reports whether the brokers' directories still have room for some moves. Producers keep writing while a long
// plan is carried out.
func Fits(dirs map[int32][]Directory, moves []Move, fillPercent int) bool {
	left := map[int32][]Directory{}
	for id, own := range dirs { // any order: it fills a map
		left[id] = limited(own, fillPercent)
	}
	for _, move := range moves {
		copying := move.Copying()
		for _, id := range copying {
			bytes := move.Bytes / int64(len(copying))
			into := roomiest(left[id], bytes)
			if slices.Contains(move.Relocating(), id) {
				into = named(left[id], move.Directories[slices.Index(move.To, id)])
			}
			if bytes > 0 && len(left[id]) > 0 && (into == nil || !into.takes(bytes)) {
				return false
			}
			fill(left[id], into, bytes)
		}
	}
	return true
}

// copyInto sets the directory into which a broker copies a partition, or nil. A replica that exists keeps its room when
// it leaves, because others may arrive before it is deleted.
func (p *planner) copyInto(b, i int, dir *Directory) {
	owner, bytes := &p.brokers[b], p.partitions[i].Bytes
	fill(owner.Directories, owner.into[i], -bytes)
	fill(owner.Directories, dir, bytes)
	if delete(owner.into, i); dir != nil {
		owner.into[i] = dir
	}
}

// staysOverfull reports whether a broker has a disk beyond the limit when the replicas that leave are deleted.
func (p *planner) staysOverfull(b int) bool {
	owner, over := &p.brokers[b], func(dir Directory) bool { return dir.Room < 0 || dir.Full && dir.Room == 0 }
	dirs := slices.Clone(owner.Directories)
	for i := 0; i < len(p.partitions) && slices.ContainsFunc(dirs, over); i++ {
		if of := &p.partitions[i]; p.had(b, i) && (!slices.Contains(of.on, b) || owner.into[i] != nil) {
			fill(dirs, named(dirs, of.Directories[owner.ID]), -of.Bytes)
		}
	}
	return slices.ContainsFunc(dirs, over)
}

func abs(n int64) int64 { return max(n, -n) }
