package broker

import "time"

// A client can connect again before it learns of the new leaders, and get stuck once more.
const (
	shedRounds = 4
	shedPause  = 2 * time.Second
)

// shedding decides when a sick broker closes its clients' connections: after it has lost leaders. Their requests can be
// stuck on its link, and most clients wait for the answers before they turn to the new leaders.
type shedding struct {
	begun  bool
	served int // the partitions at the last call
	left   int // rounds
	next   time.Time
}

// due is called regularly while the broker is sick, with the number of partitions that it serves.
func (s *shedding) due(now time.Time, served int) bool {
	learnsLate := !s.begun && served == 0 // the handover came before the news of its sickness
	if served < s.served || learnsLate {
		s.left, s.next = shedRounds, now
	}
	s.begun, s.served = true, served
	if s.left == 0 || now.Before(s.next) {
		return false
	}
	s.left--
	s.next = now.Add(shedPause)
	return true
}
