package commitlog

import (
	"bytes"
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

func TestAProducerMaySkipSequencesOnceAfterAGap(t *testing.T) {
	for _, restart := range []string{"none", "clean", "kill"} {
		mem := vfs.NewMem()
		m := openManager(t, testConfig(mem, "/logs"))
		l := openLog(t, m, DefaultLogConfig())
		must.NoError(t, copyAt(l, batchOf(t, idempotent(9, 0, 0), 5, "a"), 0))
		must.NoError(t, copyAt(l, record.BuildMarker(record.Marker{Type: record.Abort}, record.GapProducerID, 0, 0, 5), 999_999_999))
		if restart != "none" {
			if restart == "clean" {
				must.NoError(t, m.Close(true))
			}
			l = openLog(t, openManager(t, testConfig(mem.Clone(), "/logs")), DefaultLogConfig())
		}
		if info := mustAppend(t, l, batchOf(t, idempotent(9, 0, 5), 5, "b")); info.First != 1_000_000_000 {
			t.Errorf("restart %s: the record has offset %d", restart, info.First)
		}
		_, err := l.AppendLeader(batchOf(t, idempotent(9, 0, 7), 5, "c"), AppendOptions{LeaderEpoch: 1, NowMs: 1})
		wantCode(t, err, kerr.OutOfOrderSequenceNumber)
	}
}
