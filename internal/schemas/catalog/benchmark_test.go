package catalog

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

// BenchmarkReplay is most of the work of a start. Each schema has about 600 bytes, and each subject five versions.
func BenchmarkReplay(b *testing.B) {
	for _, count := range []int32{10_000, 100_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			var records []Record
			for id := range count {
				at := place{fmt.Sprintf("topic-%d-value", id/5), 1 + id%5}
				text := fmt.Sprintf(`{"type":"record","name":"R%d","fields":[%s]}`, id, strings.Repeat(`{"name":"field","type":"string","default":""},`, 12))
				records = append(records, put(at.key(), schemaValue{at.subject, at.number, 1 + id, Content{Type: "AVRO", Text: text}, false}))
			}
			var c *Catalog
			before := liveBytes()
			for b.Loop() {
				c = New(nil)
				for _, r := range records {
					must.NoError(b, c.Apply(r, false))
				}
			}
			b.ReportMetric((liveBytes()-before)/float64(len(c.ids)), "live-B/schema")
			runtime.KeepAlive(c)
			runtime.KeepAlive(records)
		})
	}
}

func liveBytes() float64 {
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	return float64(memory.HeapAlloc)
}
