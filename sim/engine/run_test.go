package engine

import (
	"testing"
	"time"
)

func TestARunWithSkipsReachesItsEnd(t *testing.T) {
	world := World{Live: func(r *Run) {
		for range 3 {
			r.After(time.Second, func() { r.Counts["hours"] = int(r.Now().Hours()) })
			r.Skip(23 * time.Hour)
			r.Advance(r.Now()+time.Hour, nil)
		}
	}}
	if result := world.Run(1, Options{Schedule: []Action{}}); result.Counts["hours"] != 71 {
		t.Errorf("got %+v", result)
	}
}
