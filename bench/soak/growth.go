package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"
	"strings"
)

// gauges are the metrics that must stay flat. The slack allows for a change of roles, and for the
// garbage collector. One goroutine, one descriptor or 10 KiB lost in each of 240 rounds exceed it.
var gauges = [...]struct {
	metric string
	slack  float64
}{
	{"go_gc_heap_live_bytes", 1 << 20},
	{"process_resident_memory_bytes", 8 << 20},
	{"go_goroutines", 40},
	{"process_open_fds", 30}, // each of the six partitions of offsets has two or three segments of three files
}

// The warm-up is counted in rounds, because work fills the caches, and a busy machine does less in a minute.
const (
	warmUpRounds = 60
	fewestRounds = 2 * warmUpRounds
)

// survivor is a server whose process lives for the whole run.
type survivor struct {
	name    string
	address string // of its metrics
	samples []sample
}

type sample [len(gauges)]float64

func (s *survivor) measure(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.address+"/metrics", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	var now sample
	for i, gauge := range gauges {
		_, value, _ := strings.Cut(string(page), "\n"+gauge.metric+" ")
		if _, err := fmt.Sscan(value, &now[i]); err != nil {
			return fmt.Errorf("%s: %w", gauge.metric, err)
		}
	}
	log.Printf("%s: %.0f", s.name, now)
	s.samples = append(s.samples, now)
	return nil
}

// levels returns the lower quartile of a gauge in each third of the rounds after the warm-up. A leak raises
// all samples, but work in progress raises only some.
func (s *survivor) levels(gauge int) (levels [3]float64) {
	warm := s.samples[warmUpRounds:]
	for third := range levels {
		var values []float64
		for _, each := range warm[len(warm)*third/3 : len(warm)*(third+1)/3] {
			values = append(values, each[gauge])
		}
		slices.Sort(values)
		levels[third] = values[len(values)/4]
	}
	return levels
}

// judge prints all levels, and returns an error for each gauge that grew.
func judge(w io.Writer, survivors []*survivor) error {
	var grown []error
	for _, s := range survivors {
		if len(s.samples) < fewestRounds {
			fmt.Fprintf(w, "%s: NOT JUDGED, %d rounds are too few to show a leak\n", s.name, len(s.samples))
			continue
		}
		fmt.Fprintf(w, "%s, in the thirds of %d rounds after the warm-up:\n", s.name, len(s.samples)-warmUpRounds)
		for i, gauge := range gauges {
			levels := s.levels(i)
			fmt.Fprintf(w, "  %-30s %9.0f\n", gauge.metric, levels)
			if levels[2] > levels[0]+gauge.slack {
				grown = append(grown, fmt.Errorf("%s of %s grew from %.0f to %.0f", gauge.metric, s.name, levels[0], levels[2]))
			}
		}
	}
	return errors.Join(grown...)
}
