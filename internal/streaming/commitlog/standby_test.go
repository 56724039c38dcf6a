package commitlog

import (
	"bytes"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func copyAt(l *Log, batch record.Batch, offset cluster.Offset) error {
	batch = bytes.Clone(batch)
	batch.SetBaseOffset(offset)
	batch.SetLeaderEpoch(77)
	_, err := l.AppendLeader(batch, AppendOptions{LeaderEpoch: 1, Origin: Standby, NowMs: 1})
	return err
}

func TestACopyKeepsItsOffsetsAndGetsTheLeadersEpoch(t *testing.T) {
	config := DefaultLogConfig()
	config.MaxMessageBytes = 10 // the source has applied its own limit
	l := openLog(t, openManager(t, testConfig(vfs.NewMem(), "/logs")), config)
	batch := batchOf(t, idempotent(9, 0, 40), 5, "a", "b")
	must.NoError(t, copyAt(l, batch, 7))
	if copyAt(l, batch, 8) == nil {
		t.Error("an offset is taken twice")
	}
	slice, err := l.Read(0, 1<<20, l.EndOffset(), true)
	must.NoError(t, err)
	defer slice.Close()
	data, err := slice.ReadAll()
	must.NoError(t, err)
	batch.SetBaseOffset(7)
	if batch.SetLeaderEpoch(1); !bytes.Equal(data, batch) || l.LatestEpoch() != 1 {
		t.Errorf("the log has %x, and the epoch %d", data, l.LatestEpoch())
	}
}

func TestAProducerMaySkipSequencesOnceAfterAFailover(t *testing.T) {
	for _, restart := range []string{"none", "clean", "kill"} {
		mem := vfs.NewMem()
		m := openManager(t, testConfig(mem, "/logs"))
		l := openLog(t, m, DefaultLogConfig())
		must.NoError(t, copyAt(l, batchOf(t, idempotent(9, 0, 0), 5, "a"), 0))
		if restart != "none" {
			if restart == "clean" {
				must.NoError(t, m.Close(true))
			}
			m = openManager(t, testConfig(mem.Clone(), "/logs"))
			l = openLog(t, m, DefaultLogConfig())
		}
		must.NoError(t, l.AssignEpoch(9, l.EndOffset()))
		send := func(sequence int32) error {
			_, err := l.AppendLeader(batchOf(t, idempotent(9, 0, sequence), 5, "b"), AppendOptions{LeaderEpoch: 9, NowMs: 1})
			return err
		}
		wantCode(t, send(5), kerr.OutOfOrderSequenceNumber) // as after a switch
		m.SetRole(false, 8)
		must.NoError(t, send(0)) // a retry
		must.NoError(t, send(5))
		wantCode(t, send(7), kerr.OutOfOrderSequenceNumber)
		if l.EndOffset() != 2 {
			t.Errorf("restart %s: the log ends at %d", restart, l.EndOffset())
		}
	}
}

func TestAStandbyHasNoRetentionOfItsOwn(t *testing.T) {
	config := DefaultLogConfig()
	config.RetentionBytes = 0
	m := openManager(t, testConfig(vfs.NewMem(), "/logs"))
	m.SetRole(true, 0)
	l := openLog(t, m, config)
	must.NoError(t, copyAt(l, batchOf(t, idempotent(9, 0, 0), 5, "a"), 0))
	l.SetHighWatermark(1)
	for want, closed := range []bool{true, false} {
		m.SetRole(closed, 0)
		retained, err := RetainedFrom(l)
		must.NoError(t, err)
		m.RunRetention()
		if int(l.StartOffset()) != want || int(retained) != want {
			t.Errorf("closed %v: the log starts at %d, and a tiered one would at %d", closed, l.StartOffset(), retained)
		}
	}
}

func TestAFailoversMarkersUseTheReserve(t *testing.T) {
	l := openLog(t, openManager(t, testConfig(vfs.NewMem(), "/logs")), DefaultLogConfig())
	full := l.location.dir().NoteFull(errors.New("no room"))
	if copyAt(l, batchOf(t, idempotent(9, 0, 0), 5, "a"), 0) == nil {
		t.Fatalf("records are copied after %v", full)
	}
	must.NoError(t, copyAt(l, record.BuildMarker(record.Marker{Type: record.Abort}, 9, 0, 0, 5), 0))
}
