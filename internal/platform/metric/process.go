package metric

import (
	"os"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
	"time"

	"understudy/internal/platform/descriptors"
)

var started = time.Now()

// Process returns the figures of this process, under the names that Prometheus' own libraries use.
// Systems without /proc have fewer figures.
func Process() []Metric {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	list := []Metric{
		{Name: "go_goroutines", Value: float64(runtime.NumGoroutine())},
		{Name: "go_gc_heap_live_bytes", Value: float64(heap[0].Value.Uint64())},
		{Name: "process_start_time_seconds", Value: float64(started.Unix())},
		{Name: "process_max_fds", Value: float64(descriptors.Limit())},
	}
	if open, err := os.ReadDir("/proc/self/fd"); err == nil {
		list = append(list, Metric{Name: "process_open_fds", Value: float64(len(open))})
	}
	text, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return list
	}
	// The fields after the program's name, which is in parentheses, begin with the third.
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	field := func(number int) float64 {
		if number-3 >= len(fields) {
			return 0
		}
		value, _ := strconv.ParseFloat(fields[number-3], 64)
		return value
	}
	const ticksPerSecond = 100 // USER_HZ, the same on every architecture that Go knows
	return append(list,
		Metric{Name: "process_cpu_seconds_total", Kind: Counter, Value: (field(14) + field(15)) / ticksPerSecond},
		Metric{Name: "process_resident_memory_bytes", Value: field(24) * float64(os.Getpagesize())},
	)
}
