package archive

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/catalog"
)

// TestAivensSample reads what the plugin has written, and writes the same again. No registry has the plugin, so
// UNDERSTUDY_AIVEN_SAMPLE names its storage.root, for key.prefix=demo/ and chunk.size=4096. There,
// remote-log-metadata.txt has a line for each record: which of 5 partitions, and the value in hex.
func TestAivensSample(t *testing.T) {
	dir := os.Getenv("UNDERSTUDY_AIVEN_SAMPLE")
	if dir == "" {
		t.Skip("runs with UNDERSTUDY_AIVEN_SAMPLE=DIR")
	}
	text, err := os.ReadFile(filepath.Join(dir, "remote-log-metadata.txt"))
	must.NoError(t, err)
	segments := 0
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var partition int32
		var value []byte
		_, err := fmt.Sscanf(line, "%d %x", &partition, &value)
		must.NoError(t, err)
		e, err := catalog.DecodeEvent(value)
		if err != nil || !bytes.Equal(e.Encode(), value) || e.Segment.Partition.MetadataPartition(5) != partition {
			t.Fatalf("%s is %+v, %v", line, e, err)
		}
		if e.Kind == catalog.Added {
			checkSample(t, Config{Directory: dir, Prefix: "demo/", ChunkBytes: 4096}, e.Segment)
			segments++
		}
	}
	if segments == 0 {
		t.Error("the sample has no segment")
	}
}

func checkSample(t *testing.T, c Config, s catalog.Segment) {
	theirs, err := New(c)
	must.NoError(t, err)
	log, indexes, err := readAll(t.Context(), theirs, s)
	must.NoError(t, err)
	next := s.First
	for batch := range record.All(log) {
		for r, err := range batch.Records(len(log)) {
			if err != nil || int64(r.Offset) != next {
				t.Fatalf("offset %d instead of %d, %v", r.Offset, next, err)
			}
			next++
		}
	}
	if next != s.Last+1 {
		t.Errorf("%+v ends before %d", s, next)
	}

	o, err := theirs.Open(t.Context(), s)
	must.NoError(t, err)
	c.Compress = o.ChunkSize() > 0
	store := new(storetest.Memory)
	_, err = inStore(t, store, c).Put(t.Context(), s, bytes.NewReader(log), indexes)
	must.NoError(t, err)
	meaning := func(key string, data []byte) any { // without what depends on the compressor
		switch {
		case strings.HasSuffix(key, manifestSuffix):
			var fields map[string]any
			must.NoError(t, json.Unmarshal(data, &fields))
			delete(fields["chunkIndex"].(map[string]any), "transformedChunks")
			return fields
		case strings.HasSuffix(key, logSuffix) && c.Compress:
			data, err = decoder().DecodeAll(data, make([]byte, 0, s.Size))
			must.NoError(t, err)
		}
		return data
	}
	for key, got := range store.Objects() {
		want, err := os.ReadFile(filepath.Join(c.Directory, key))
		if err != nil || !reflect.DeepEqual(meaning(key, got), meaning(key, want)) {
			t.Errorf("%s differs from the plugin's; %v", key, err)
		}
	}
}
