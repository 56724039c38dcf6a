package replication

import "testing"

func TestOnlyAResponseWithoutProgressStalls(t *testing.T) {
	var m Manager
	s := stall{count: m.stallsOf(2)}
	for received := range int64(100) { // a slow link
		s.check(received/2, 0)
	}
	for range stallAfter { // a leader that holds the fetch
		s.check(49, 5)
	}
	if m.Stalled(2) {
		t.Fatal("stalled too early")
	}
	for range 10 {
		s.check(49, 5)
	}
	if !m.Stalled(2) || m.Stalled(3) {
		t.Errorf("stalled: leader 2 %v, leader 3 %v", m.Stalled(2), m.Stalled(3))
	}
	if s.end(); m.Stalled(2) {
		t.Error("stalled after a response")
	}
}
