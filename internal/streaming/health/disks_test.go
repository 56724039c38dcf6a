package health

import (
	"slices"
	"testing"
	"time"
)

// stall lets a write last, and returns after how many ticks it hangs, or 0. The device does some work until a tick.
func (d *diskWatch) stall(ticks int, eachTick DeviceWork, until int) (hangsAt int) {
	for tick := 1; tick <= ticks; tick++ {
		worked := int64(1000 + min(tick, until))
		work := DeviceWork{Bytes: worked * eachTick.Bytes, Busy: time.Duration(worked) * eachTick.Busy}
		if d.hangs(&Disk{WriteFor: tick, Work: work}, interval) && hangsAt == 0 {
			hangsAt = tick
		}
	}
	d.hangs(&Disk{}, interval)
	return hangsAt
}

func TestDiskThatStallsAgainAndAgainIsReportedOnce(t *testing.T) {
	var d diskWatch
	stall := func(ticks int) int { return d.stall(ticks, DeviceWork{Bytes: 4096}, ticks) }
	got := []int{stall(2 * longest), stall(2 * settled), stall(2 * settled), stall(2 * longest)}
	for range minute {
		stall(0)
	}
	if got = append(got, stall(2*settled)); !slices.Equal(got, []int{settled, settled, 0, longest, settled}) {
		t.Errorf("reported after %v ticks", got)
	}
	for earlier, want := range map[int]int{ticksPerTimeout - 1: settled, ticksPerTimeout: 0} {
		d.slowFor = 0
		if first, second := stall(earlier), stall(2*settled); first != 0 || second != want {
			t.Errorf("a write of %d ticks is reported after %d, and a long one then after %d", earlier, first, second)
		}
		d.slowFor = 0
		d.hangs(&Disk{LongestSync: time.Duration(earlier) * interval}, interval)
		if got := stall(2 * settled); got != want {
			t.Errorf("after an fsync of %d ticks, a long write is reported after %d", earlier, got)
		}
	}
	if d.slowFor = 0; !d.hangs(&Disk{WriteFor: settled}, interval) || !d.hangs(&Disk{WriteFor: settled + 1, LongestSync: floor}, interval) {
		t.Error("a slow fsync on another disk ends the report")
	}
}

func TestAWriteMayWaitWhileItsDeviceWorks(t *testing.T) {
	hard, little := DeviceWork{Bytes: 10 << 20, Busy: interval}, DeviceWork{Bytes: 4096, Busy: interval}
	for name, c := range map[string]struct {
		diskWatch
		eachTick    DeviceWork
		until, want int
	}{
		"overloaded":             {diskWatch{}, hard, 1000, minute},
		"overloaded, then hangs": {diskWatch{}, hard, 20, 20 + settled/2},
		"frozen after a flush":   {diskWatch{}, hard, 3, settled},
		"failing":                {diskWatch{}, little, 1000, settled},
		"serves others easily":   {diskWatch{}, DeviceWork{Bytes: 10 << 20, Busy: interval / 10}, 1000, settled},
		"slow, and then idle":    {diskWatch{slowFor: minute}, little, 5, 5 + settled},
		"slow, without figures":  {diskWatch{slowFor: minute}, DeviceWork{}, 0, 2*settled - 1},
		"slow, and in use":       {diskWatch{slowFor: minute}, little, 1000, longest},
	} {
		if got := c.stall(1000, c.eachTick, c.until); got != c.want {
			t.Errorf("%s: reported after %d ticks, want %d", name, got, c.want)
		}
	}
	var d diskWatch
	d.stall(2*longest, hard, 1000)
	if got := d.stall(1000, little, 1000); got != settled {
		t.Errorf("a device that fails after an overload is reported after %d ticks", got)
	}
}
