package health

import (
	"math/rand/v2"
	"testing"
	"time"
)

const (
	floor    = 300 * time.Millisecond
	interval = floor / ticksPerTimeout
)

// line drives a detector as a peer does, with a clock of its own.
type line struct {
	detector
	now, answerAt time.Time
}

func newLine() *line {
	l := &line{detector: detector{floor: floor}, now: time.Unix(1, 0)}
	l.step(0)
	return l
}

// step lets one interval pass. A ping that it sends is answered after delay.
func (l *line) step(delay time.Duration) {
	if l.since.IsZero() {
		l.asked(l.now)
		l.answerAt = l.now.Add(delay)
	}
	if l.now = l.now.Add(interval); l.answerAt.Before(l.now) {
		l.answered(l.since, l.answerAt)
	}
	l.tick(interval, false)
}

func (l *line) untilSilent() (waited time.Duration) {
	for ; !l.silent; waited += interval {
		l.step(time.Hour)
	}
	return waited
}

func TestLimitFollowsTheLink(t *testing.T) {
	l := newLine()
	l.step(2 * time.Millisecond)
	if got := l.untilSilent(); got != floor {
		t.Errorf("on a fast link: silent after %v", got)
	}
	l.answered(l.since, l.now.Add(time.Minute))
	if got := l.untilSilent(); got != floor {
		t.Errorf("after an outage, which says nothing of the link: silent after %v", got)
	}
	l.answered(l.since, l.now.Add(100*time.Millisecond))
	if got := l.limit(); got != floor+2*400*time.Millisecond {
		t.Errorf("after a false alarm of 400 ms: limit %v", got)
	}
	for range 3 * time.Minute / interval {
		l.step(0)
	}
	if got := l.untilSilent(); got != floor {
		t.Errorf("three minutes later: silent after %v", got)
	}
}

func TestFreezeOfASecondIsNoSlowLink(t *testing.T) {
	l := newLine()
	l.step(20 * time.Millisecond)
	l.asked(l.now) // up to a tick after the freeze has begun
	l.answered(l.since, l.now.Add(time.Second-interval))
	if got := l.untilSilent(); got != floor {
		t.Errorf("silent after %v, want %v", got, floor)
	}
}

func TestSlowWitnessDistrustsItself(t *testing.T) {
	l := newLine()
	l.asked(l.now)
	for i := range 100 {
		if l.tick(interval, i%ticksPerTimeout == 0); l.silent {
			t.Fatalf("silent at tick %d, although no three ticks in a row were on time", i)
		}
	}
}

// Each way takes 50 ms and loses 1 % of the packets. TCP repeats a packet after 300 ms, and doubles that.
func TestWitnessesOnLossyLinksNeverAgree(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		lines := []*line{newLine(), newLine()}
		for tick := range int(10 * time.Minute / interval) {
			for i, l := range lines {
				l.reportedByOther = lines[1-i].silent
				delay := 100 * time.Millisecond
				for repeat := 300 * time.Millisecond; random.IntN(50) == 0; repeat *= 2 {
					delay += repeat
				}
				l.step(delay)
			}
			if lines[0].silent && lines[1].silent {
				t.Fatalf("seed %d: both report at tick %d", seed, tick)
			}
		}
	}
}

func TestANewWitnessSoonConfirmsAReport(t *testing.T) {
	l := &line{detector: detector{floor: floor, reportedByOther: true}, now: time.Unix(1, 0)}
	if waited := l.untilSilent(); waited != growthConfirmed*floor {
		t.Errorf("after %v", waited)
	}
}

func TestAFreezeOfASecondIsNoSlowLink(t *testing.T) {
	l := newLine()
	l.untilSilent()
	l.answered(l.since, l.since.Add(time.Second-interval-time.Millisecond)) // the ping has left a tick after its beginning
	if got := l.untilSilent(); got != floor {
		t.Errorf("silent after %v", got)
	}
}
