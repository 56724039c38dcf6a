package lifecycle

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// TestKafka4LoadsGeneratedHistories: any record can be the last one that Kafka 4 finds of a transactional id. It must
// read the same state, and be able to complete a decided transaction.
func TestKafka4LoadsGeneratedHistories(t *testing.T) {
	longtest.Require(t)
	var input strings.Builder
	var want []string
	first := longtest.Seed(t)
	for seed := first; seed < first+300; seed++ {
		w := newWorld(t, seed)
		for range 500 {
			w.step()
		}
		for _, value := range slices.DeleteFunc(w.written, func(value []byte) bool { return value == nil }) {
			m, err := DecodeValue(value)
			must.NoError(t, err)
			fmt.Fprintf(&input, "%x\n", value)
			want = append(want, fmt.Sprintln("=", m.Status, m.ProducerID, m.ProducerEpoch, m.PreviousID, m.Timeout.Milliseconds(), m.StartMs, m.Partitions))
		}
	}
	file := filepath.Join(t.TempDir(), "values")
	source, err := filepath.Abs("testdata/Load.java")
	if err == nil {
		err = os.WriteFile(file, []byte(input.String()), 0o600)
	}
	must.NoError(t, err)
	t.Setenv("CLASSPATH", foreign.CompileJava(t, foreign.Kafka4, source))
	output, err := foreign.Java(t.Context(), t, foreign.Kafka4, "Load", file).CombinedOutput()
	got := slices.DeleteFunc(slices.Collect(strings.Lines(string(output))), func(line string) bool { return !strings.HasPrefix(line, "= ") })
	if err != nil || len(got) != len(want) || len(want) == 0 {
		t.Fatalf("%d answers for %d records: %v\n%s", len(got), len(want), err, output[max(len(output)-2000, 0):])
	}
	for i := range got {
		if got[i] != want[i] {
			t.Fatalf("record %d\nKafka 4: %sours:    %s", i, got[i], want[i])
		}
	}
	t.Logf("%d records", len(got))
}
