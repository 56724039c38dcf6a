package logdir

import (
	"errors"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

func TestAChecksumThatAnEarlierVersionHasKeptIsNoDamage(t *testing.T) {
	mem, tp := vfs.NewMem(), cluster.TopicPartition{Topic: "t"}
	c := OffsetCheckpoint{fs: mem, path: "/starts", writes: &Writes{}, offsets: offsetsByPartition{tp: 20}, summed: true}
	must.NoError(t, c.Write(true))
	written, err := vfs.ReadFile(mem, c.path)
	must.NoError(t, err)
	for text, want := range map[string]error{
		string(written): nil,
		strings.Replace(string(written), "t 0 20", "t 0 60", 1): errDamaged,
		"0\n2\n#checksum 0 1\nt 0 20\n":                         nil,
	} {
		must.NoError(t, vfs.WriteFile(mem, c.path, []byte(text), false))
		got, _, err := readOffsets(mem, c.path)
		if !errors.Is(err, want) || (err == nil && (len(got) != 1 || got[tp] != 20)) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
