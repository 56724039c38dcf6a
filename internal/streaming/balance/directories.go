package balance

import (
	"cmp"
	"slices"
)

// AnyDirectory leaves a replica where it is, or the choice to its broker. It is the word in Kafka's plans.
const AnyDirectory = "any"

// Directory is a log directory of a broker.
type Directory struct {
	Path   string
	Volume string // the same for directories that share their room; "": it shares none
	Size   int64  // of its disk; 0: unknown
	Room   int64  // how many more bytes it can take
	Closed bool   // it gets no replica
	Full   bool   // its replicas copy nothing, and so do not get in sync
}

// directory is a Directory while replicas come and go.
type directory struct {
	Directory
	holds   []int // partitions
	surplus int64 // its bytes above its share of the broker's
}

// directories are those of one broker.
type directories struct {
	*planner
	all []*directory
}

// evenDirectories gives each log directory of a broker a share of its bytes that fits the size of its disk.
func (p *planner) evenDirectories(b int) {
	owner := &p.brokers[b]
	if len(owner.directories) < 2 {
		return
	}
	d := newDirectories(p, owner)
	for _, i := range slices.Sorted(slices.Values(owner.holds)) { // the largest first
		of := &p.partitions[i]
		if at := slices.IndexFunc(d.all, func(dir *directory) bool { return dir.Path == of.Directories[owner.id] }); at >= 0 {
			d.all[at].holds, d.all[at].surplus = append(d.all[at].holds, i), d.all[at].surplus+of.Bytes
		}
	}
	for _, i := range slices.Sorted(slices.Values(owner.holds)) {
		if of := &p.partitions[i]; of.Bytes > 0 && !slices.Contains(of.Replicas, owner.id) {
			if at := slices.IndexFunc(d.emptiestFirst(), func(dir *directory) bool { return dir.takes(of.Bytes) }); at >= 0 {
				d.add(d.all[at], i)
			}
		}
	}
	// Each step lowers the sum of the squares of the surpluses. So this ends.
	for d.step(max(owner.bytes/int64(len(d.all))/10, toleranceMin)) {
	}
	for _, dir := range d.all {
		for _, i := range dir.holds {
			if of := &p.partitions[i]; of.Directories[owner.id] != dir.Path {
				of.into = append(of.into, placed{b, dir.Path})
			}
		}
	}
}

// newDirectories returns empty directories. If the size of a disk is unknown, all count as equal.
func newDirectories(p *planner, owner *broker) *directories {
	d, total := &directories{planner: p}, 0.0
	equal := slices.ContainsFunc(owner.directories, func(dir Directory) bool { return dir.Size <= 0 })
	for _, dir := range owner.directories {
		if equal {
			dir.Size = 1
		}
		d.all, total = append(d.all, &directory{Directory: dir}), total+float64(dir.Size)
	}
	for _, dir := range d.all {
		dir.surplus = -int64(float64(owner.bytes) * float64(dir.Size) / total)
	}
	return d
}

func (d *directories) emptiestFirst() []*directory {
	slices.SortFunc(d.all, func(a, b *directory) int {
		return cmp.Or(cmp.Compare(a.surplus, b.surplus), cmp.Compare(a.Path, b.Path))
	})
	return d.all
}

func (dir *Directory) takes(bytes int64) bool { return !dir.Closed && bytes <= dir.Room }

// add does not count on the room that other replicas leave: they may move at the same time.
func (d *directories) add(to *directory, i int) {
	bytes := d.partitions[i].Bytes
	to.holds, to.surplus = append(to.holds, i), to.surplus+bytes
	for _, dir := range d.all {
		dir.share(&to.Directory, bytes)
	}
}

// step moves the replica that comes closest to making two directories even, the most unequal two first. Their gap must
// shrink by at least half of what is copied.
func (d *directories) step(tolerance int64) bool {
	for _, from := range slices.Backward(d.emptiestFirst()) {
		for _, to := range d.all {
			gap, best := from.surplus-to.surplus, vacant
			if gap <= tolerance {
				break
			}
			left := gap
			for at, i := range from.holds {
				bytes := d.partitions[i].Bytes
				if after := abs(gap - 2*bytes); after < left && gap-after > bytes/2 && to.takes(bytes) {
					best, left = at, after
				}
			}
			if best != vacant {
				i := from.holds[best]
				from.holds, from.surplus = slices.Delete(from.holds, best, best+1), from.surplus-d.partitions[i].Bytes
				d.add(to, i)
				return true
			}
		}
	}
	return false
}
