package health

import (
	"testing"

	"understudy/internal/streaming/cluster"
)

// Of four brokers, broker 3 is cut off. So broker 2 gets no verdict, and broker 1 watches whether broker 4 outlasts it.
func TestWhoHasOutlastedASilentBroker(t *testing.T) {
	const second = 10
	for name, test := range map[string]struct {
		story func(*fleet)
		want  bool
	}{
		"it runs for a second and a half": {func(f *fleet) { f.run(15) }, true},
		"it fails within a second": {func(f *fleet) {
			f.run(second - 1)
			f.at(4).frozen = true
			f.run(minute)
		}, false},
		"both sessions have ended": {func(f *fleet) {
			f.run(2 * second)
			f.stop(4)
			f.run(second)
			f.stop(2)
			f.run(minute)
		}, true},
		"a new process has just begun": {func(f *fleet) {
			f.run(2 * second)
			f.stop(4)
			f.start(2)
			f.run(second / 2)
		}, true},
		"a new process runs": {func(f *fleet) {
			f.run(2 * second)
			f.stop(4)
			f.start(2)
			f.run(2 * second)
		}, false},
		"the silent one is back": {func(f *fleet) {
			f.run(2 * second)
			f.at(2).frozen = false
			f.run(2 * second)
		}, false},
		"the survivor has restarted, too": {func(f *fleet) {
			f.start(4)
			f.run(minute)
		}, false},
		"only its links are broken": {func(f *fleet) {
			f.at(2).frozen, f.cut = false, pairs("12 21 24 42")
			f.run(minute)
		}, false},
	} {
		f := newFleet(t, 4)
		inSync := f.at(4).registration.Epoch
		f.at(3).frozen = true
		f.expect(2*second, 3)
		f.at(2).frozen = true
		test.story(f)
		order := f.at(1).told.Order
		state := &cluster.PartitionState{ISR: []cluster.BrokerID{2, 4}, AsOf: inSync}
		if order.Outlasted(2, state) != test.want || order.Outlasted(4, state) {
			t.Errorf("%s: the controller is told %+v", name, order)
		}
	}
}
