package commitlog

import (
	"testing"
	"time"

	"understudy/internal/checks/longtest"
)

// diskModel has producers that write to logs in turn, and a disk that does one thing at a time.
type diskModel struct {
	logs, producers, batchBytes int // each producer can write a batch in a millisecond
	perLog, perMiB              time.Duration
}

// run returns the figures of the second minute: the largest age, the longest pause, and the disk's share of busy time.
func (d diskModel) run() (age, pause time.Duration, busy float64) {
	b, config := backlog{syncAfter: defaultSyncAfter, byLog: map[*Log]*unsynced{}}, DefaultLogConfig()
	logs, resumes := make([]Log, d.logs), make([]time.Time, d.producers)
	var taken []*unsynced
	var began, ends time.Time
	turn, woken := 0, false
	var written time.Duration // the disk's time for the first bulky log so far
	for ms := range int64(120_000) {
		if ms == 60_000 {
			age, pause, busy = 0, 0, 0
		}
		now := time.UnixMilli(ms)
		for i := range resumes {
			if !now.Before(resumes[i]) {
				turn++
				woken = b.add(&logs[turn%d.logs], int64(d.batchBytes), 1, &config, func() time.Time { return now }) || woken
				resumes[i], pause = now.Add(b.pause(d.batchBytes)), max(pause, b.pause(d.batchBytes))
			}
		}
		if len(taken) > 0 && !now.Before(ends) {
			for _, u := range taken {
				b.synced(u)
			}
			b.measured(taken, began, now)
			taken, woken = nil, true
		}
		if len(taken) == 0 && (woken || !now.Before(b.wakeAt)) {
			taken, began, ends, woken = b.take(now), now, now, false
			for _, u := range taken {
				ends = ends.Add(d.perLog + d.perMiB*time.Duration(u.bytes-u.written)>>20)
			}
			if together := d.perLog * time.Duration(len(taken)); together > 2*takeTime { // appends wait for the journal
				pause = max(pause, together)
			}
		}
		bulky := b.nextBulky()
		if bulky != nil && len(taken) == 0 {
			needed := d.perMiB * time.Duration(bulky.bytes-bulky.written) >> 20
			if written += time.Millisecond; written >= needed {
				written -= needed
				woken = b.writtenBack(now) || woken
			}
		}
		if age = max(age, b.age(now)); len(taken) > 0 || bulky != nil {
			busy += 1.0 / 60_000
		}
	}
	return age, pause, busy
}

func TestBacklogSuitsTheDisk(t *testing.T) {
	longtest.Slow(t)
	const ms, fast, slow = time.Millisecond, 200 * time.Microsecond, time.Second / 150
	for name, c := range map[string]struct {
		diskModel
		age, pause       time.Duration // at most
		busyMin, busyMax float64
	}{
		"few logs, few operations":  {diskModel{6, 1, 1000, slow, 8 * ms}, time.Second, 0, 0, 0.1},
		"many logs":                 {diskModel{600, 2, 1000, fast, ms}, time.Second, 0, 0, 0.25},
		"many logs, many bytes":     {diskModel{600, 2, 200_000, fast, ms}, time.Second, 0, 0, 0.6},
		"many logs, few operations": {diskModel{600, 2, 1000, slow, 8 * ms}, 20 * time.Second, 0, 0, 0.33},
		"10,000 logs":               {diskModel{10_000, 5, 1000, fast, ms}, 12 * time.Second, 0, 0, 0.33},
		"almost the disk's rate":    {diskModel{6, 1, 900_000, fast, ms}, time.Second, 0, 0, 0.9},
		"a flood":                   {diskModel{6, 4, 1 << 20, fast, ms}, 2 * time.Second, 20 * ms, 0.99, 1.01},
		"a flood of one log":        {diskModel{1, 4, 1 << 20, fast, ms}, 2 * time.Second, 40 * ms, 0.98, 1.01},
		"a flood on a slow disk":    {diskModel{6, 4, 1 << 20, slow, 8 * ms}, 8 * time.Second, 100 * ms, 0.99, 1.01},
	} {
		if age, pause, busy := c.run(); age > c.age || pause > c.pause || busy < c.busyMin || busy > c.busyMax {
			t.Errorf("%s: age %v, pause %v, busy %.2f", name, age, pause, busy)
		}
	}
}

func TestABurstIsTakenAtFullSpeedAndDelaysNoOtherLog(t *testing.T) {
	b, config := backlog{syncAfter: defaultSyncAfter, byLog: map[*Log]*unsynced{}}, DefaultLogConfig()
	var large, small Log
	now := time.UnixMilli(0)
	clock := func() time.Time { return now }
	b.add(&large, 256<<20, 1, &config, clock)
	b.add(&small, 1000, 1, &config, clock)
	if pause := b.pause(1 << 20); pause != 0 {
		t.Errorf("a pause of %v", pause)
	}
	takes := func(want *Log) {
		t.Helper()
		taken := b.take(now)
		if len(taken) != 1 || taken[0].log != want {
			t.Fatalf("%d logs are fsynced, or the wrong one", len(taken))
		}
		b.synced(taken[0])
	}
	now = now.Add(defaultSyncAfter)
	takes(&small)
	if now = now.Add(time.Second); b.age(now) != defaultSyncAfter+time.Second {
		t.Errorf("the age is %v", b.age(now))
	}
	if !b.writtenBack(now) {
		t.Error("the fsync is not asked for")
	}
	b.add(&large, 2*writebackBytes, 1, &config, clock) // it is due, and stays so
	if takes(&large); b.bulk != 0 || b.age(now) != 0 {
		t.Errorf("%d bytes are left, with an age of %v", b.bulk, b.age(now))
	}
}

func TestOnlyAnFsyncEndsThePauses(t *testing.T) {
	b, config := backlog{syncAfter: defaultSyncAfter, byLog: map[*Log]*unsynced{}}, DefaultLogConfig()
	now := time.UnixMilli(0)
	b.add(new(Log), 2*bulkLimit, 1, &config, func() time.Time { return now })
	b.writtenBack(now)
	taken := b.take(now)
	if len(taken) != 1 || b.pause(1<<20) == 0 {
		t.Fatalf("%d logs are fsynced, and writers pause for %v", len(taken), b.pause(1<<20))
	}
	if b.synced(taken[0]); b.pause(1<<20) != 0 {
		t.Error("writers still pause")
	}
}
