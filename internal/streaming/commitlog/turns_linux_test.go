package commitlog

import (
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

func TestOnlyUncachedReadsWaitForATurn(t *testing.T) {
	now, config := newClock(1000), testConfig(vfs.OS(), t.TempDir())
	config.Stepped, config.Now = true, now.now
	l := openLog(t, openManager(t, config), DefaultLogConfig())
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("x", 20_000)))
	turns := &l.location.dir().Turns.Clients
	for range turns.Limit {
		turns.Try()
	}
	impatient := new(Ticket)
	impatient.Leave()
	reads := func(mayWait bool) bool {
		slice, err := Reader{Log: l, MayWait: mayWait, Ticket: impatient}.Read(0, 1<<20, 1, true)
		if err != nil {
			wantCode(t, err, ErrWouldWait)
			return false
		}
		defer slice.Close()
		data, err := slice.ReadAll()
		must.NoError(t, err)
		return len(data) > 0
	}
	if !reads(false) {
		t.Error("fresh records are not read")
	}
	now.Add(freshMs)
	if reads(false) || !reads(true) {
		t.Error("older records are read by any goroutine, or wait although they are cached")
	}
	s := l.published.active()
	must.NoError(t, s.log.file.Truncate(0)) // a hole is not cached, on any file system
	must.NoError(t, s.log.file.Truncate(s.length()))
	if reads(true) {
		t.Error("uncached records are read without a turn")
	}
}
