package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// flushRow is a topic of one program, or a floor. The rows of a table take turns, so other load hits them alike.
type flushRow struct {
	name     string
	segments string // a pattern for its files
	metrics  string // a broker's HTTP address, if that has the age of unflushed records
	used     clock
	write    func(volume int64) (sent, error)
	send     sender

	figures
	p99s, loads []float64 // in ms, and in percent of a processor
}

func middle(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

func (r *flushRow) warmUp(volume int64) error {
	err := r.atFullSpeed(volume)
	r.figures, r.p99s, r.loads = figures{}, nil, nil
	return err
}

func (r *flushRow) atFullSpeed(volume int64) error {
	var work sent
	cpu, _, err := costBy(r.used, func() (err error) {
		work, err = r.write(volume)
		time.Sleep(time.Second) // the fsyncs that follow belong to the cost
		return err
	})
	r.add(perGiB(cpu, work.bytes), megabytesPerSecond(work.bytes, work.took))
	// The next row finds an idle disk, and memory that has just been in use: see settleMachine.
	return errors.Join(err, r.eachSegment((*os.File).Sync), r.eachSegment(freeCache))
}

func (r *flushRow) atPace(pace int, during time.Duration) error {
	// In this time, the fsyncs of the last row end, and those of this one begin.
	if _, err := paced(r.send, pace, lasting(time.Second)); err != nil {
		return err
	}
	var took []time.Duration
	cpu, wall, err := costBy(r.used, func() (err error) {
		took, err = paced(r.send, pace, lasting(during))
		return err
	})
	if err == nil {
		r.p99s, r.loads = append(r.p99s, 1000*summarise(took).p99.Seconds()), append(r.loads, 100*cpu.Seconds()/wall.Seconds())
	}
	return err
}

func (r *flushRow) eachSegment(do func(*os.File) error) error {
	paths, err := filepath.Glob(r.segments)
	if len(paths) == 0 {
		return errors.Join(err, fmt.Errorf("no file matches %s", r.segments))
	}
	var group errgroup.Group
	group.SetLimit(floorTogether)
	for _, path := range paths {
		group.Go(func() error {
			file, err := os.Open(path)
			if err != nil {
				return err
			}
			return errors.Join(do(file), file.Close())
		})
	}
	return group.Wait()
}
