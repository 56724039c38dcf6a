package balance

import (
	"cmp"
	"fmt"
	"slices"

	"understudy/internal/streaming/cluster"
)

// NewDirectory describes a log directory by the size and the free bytes of its disk, and by what one of our brokers
// adds to that, or nil. A plan leaves a tenth of the disk free, and at most 1 GiB, or else the broker's reserve.
func NewDirectory(path string, total, usable int64, space *cluster.DiskSpace) Directory {
	dir := Directory{Path: path, Size: total, Room: 1 << 62} // brokers before Kafka 3.3 do not tell
	if total > 0 {
		dir.Room = usable - min(total/10, 1<<30)
	}
	if space != nil {
		dir.Volume, dir.Room, dir.Full = space.Volume, min(dir.Room, space.RoomBytes), space.Full
	}
	dir.Closed = dir.Room <= 0 || space != nil && space.Cordoned
	return dir
}

// share takes the room that some bytes in another directory, or in this one, use up.
func (dir *Directory) share(used *Directory, bytes int64) {
	if dir == used || dir.Volume != "" && dir.Volume == used.Volume {
		dir.Room -= bytes
	}
}

// roomiest returns the open directory with the most room if the bytes fit there, or else nil.
func roomiest(dirs []Directory, bytes int64) (best *Directory) {
	for i := range dirs {
		if dirs[i].takes(bytes) && (best == nil || dirs[i].Room > best.Room) {
			best = &dirs[i]
		}
	}
	return best
}

// Claim takes room for some bytes from one of a broker's directories. For AnyDirectory, it chooses the one with the most
// room. It returns the directory, and whether the bytes fit. Without directories, all fits.
func Claim(dirs []Directory, path string, bytes int64) (string, bool) {
	into := roomiest(dirs, bytes)
	if at := slices.IndexFunc(dirs, func(dir Directory) bool { return dir.Path == path }); at >= 0 {
		into = &dirs[at]
	}
	if into == nil {
		return path, len(dirs) == 0
	}
	fits := bytes <= into.Room
	for i := range dirs {
		dirs[i].share(into, bytes)
	}
	return into.Path, fits
}

// NoRoomError names a replica that fits into no log directory of its new broker.
type NoRoomError struct {
	Broker    int32
	Partition cluster.TopicPartition
	Bytes     int64
}

func (e *NoRoomError) Error() string {
	return fmt.Sprintf("broker %d has no room for a replica of %s", e.Broker, e.Partition)
}

// Fit gives each replica that the moves copy a log directory with room for it, the largest first: a broker does not know
// how large a new replica will be. It does not count on the room that other replicas leave, which may move at the same
// time. It returns the moves that fit, and the first replica that does not, or nil.
func Fit(brokers []Broker, partitions []Partition, moves []Move) (fitting []Move, lack *NoRoomError) {
	sizes, dirs := sizesOf(partitions), map[int32][]Directory{}
	for _, b := range brokers {
		dirs[b.ID] = slices.Clone(b.Directories)
	}
	fitting = []Move{}
	for _, move := range slices.SortedStableFunc(slices.Values(moves), func(a, b Move) int { return cmp.Compare(sizes[b.Of()], sizes[a.Of()]) }) {
		bytes, fits := sizes[move.Of()], true
		move.Directories = slices.Clone(move.Directories)
		for position, id := range move.To {
			path := AnyDirectory
			if move.Directories != nil {
				path = move.Directories[position]
			}
			if bytes == 0 || path == AnyDirectory && slices.Contains(move.From, id) {
				continue
			}
			if path, fits = Claim(dirs[id], path, bytes); !fits {
				lack = cmp.Or(lack, &NoRoomError{id, move.Of(), bytes})
				break
			}
			if len(dirs[id]) > 1 {
				move.SetDirectory(position, path)
			}
		}
		if fits {
			fitting = append(fitting, move)
		}
	}
	slices.SortFunc(fitting, func(a, b Move) int { return a.Of().Compare(b.Of()) })
	return fitting, lack
}

func sizesOf(partitions []Partition) map[cluster.TopicPartition]int64 {
	sizes := map[cluster.TopicPartition]int64{}
	for _, p := range partitions {
		sizes[p.TopicPartition] = p.Bytes
	}
	return sizes
}

// gain returns how many more bytes a broker has after some moves.
func gain(id int32, partitions []Partition, moves []Move) (bytes int64) {
	sizes := sizesOf(partitions)
	for _, move := range moves {
		if slices.Contains(move.To, id) {
			bytes += sizes[move.Of()]
		}
		if slices.Contains(move.From, id) {
			bytes -= sizes[move.Of()]
		}
	}
	return bytes
}
