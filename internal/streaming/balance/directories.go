package balance

import (
	"cmp"
	"slices"
)

// directory is a Directory while replicas come and go.
type directory struct {
	*Directory
	holds   []int // partitions
	surplus int64 // its bytes above its share of the broker's
}

// evenDirectories gives each log directory of a broker a share of its bytes that fits the size of its disk.
func (p *planner) evenDirectories(b int) {
	if len(p.brokers[b].Directories) < 2 {
		return
	}
	dirs, bytes := p.directoriesOf(b)
	// Each step lowers the sum of the squares of the surpluses. So this ends.
	for p.relocate(b, dirs, max(bytes/int64(len(dirs))/10, 1<<20)) {
	}
}

// directoriesOf also returns their bytes. If the size of a disk is unknown, all count as equal.
func (p *planner) directoriesOf(b int) (dirs []*directory, bytes int64) {
	owner, total := &p.brokers[b], 0.0
	size := func(dir *Directory) float64 { return float64(dir.Size) }
	if slices.ContainsFunc(owner.Directories, func(dir Directory) bool { return dir.Size <= 0 }) {
		size = func(*Directory) float64 { return 1 }
	}
	for at := range owner.Directories {
		dir := &directory{Directory: &owner.Directories[at], surplus: owner.Directories[at].Other}
		for _, i := range owner.holds {
			if into := owner.into[i]; into == dir.Directory || into == nil && p.isIn(dir, b, i) {
				dir.holds, dir.surplus = append(dir.holds, i), dir.surplus+p.partitions[i].Bytes
			}
		}
		dirs, bytes, total = append(dirs, dir), bytes+dir.surplus, total+size(dir.Directory)
	}
	for _, dir := range dirs {
		dir.surplus -= int64(float64(bytes) * size(dir.Directory) / total)
	}
	return dirs, bytes
}

// isIn reports whether a replica is in a directory before the plan.
func (p *planner) isIn(dir *directory, b, i int) bool {
	return p.had(b, i) && p.partitions[i].Directories[p.brokers[b].ID] == dir.Path
}

// relocate moves the replica that comes closest to making two directories even, the most unequal two first. Their gap
// must shrink by at least half of what is copied.
func (p *planner) relocate(b int, dirs []*directory, tolerance int64) bool {
	slices.SortFunc(dirs, func(a, b *directory) int {
		return cmp.Or(cmp.Compare(a.surplus, b.surplus), cmp.Compare(a.Path, b.Path))
	})
	for _, from := range slices.Backward(dirs) {
		for _, to := range dirs {
			gap, best := from.surplus-to.surplus, vacant
			if gap <= tolerance {
				break
			}
			left := gap
			for at, i := range from.holds {
				of := &p.partitions[i]
				if after := abs(gap - 2*of.Bytes); after < left && gap-after > of.Bytes/2 && to.takes(of.Bytes) && !of.Fixed {
					best, left = at, after
				}
			}
			if best == vacant {
				continue
			}
			i := from.holds[best]
			from.holds, from.surplus = slices.Delete(from.holds, best, best+1), from.surplus-p.partitions[i].Bytes
			to.holds, to.surplus = append(to.holds, i), to.surplus+p.partitions[i].Bytes
			if p.copyInto(b, i, nil); !p.isIn(to, b, i) {
				p.copyInto(b, i, to.Directory)
			}
			return true
		}
	}
	return false
}
