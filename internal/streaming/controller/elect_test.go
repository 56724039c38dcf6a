package controller

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

func TestElectionRules(t *testing.T) {
	type list = []cluster.BrokerID
	for _, test := range []struct {
		name             string
		why              intent
		leader           cluster.BrokerID
		isr, up, leaving list
		want             cluster.BrokerID
		wantISR          list // nil: nothing changes
	}{
		{"the assignment's order decides, and the ISR keeps its own", usual, 1, ids(3, 1, 2), ids(2, 3), nil, 2, ids(3, 2)},
		{"a replica that is not in sync does not lead", usual, 1, ids(1, 3), ids(2, 3), nil, 3, ids(3)},
		{"a follower is gone", usual, 3, ids(1, 2, 3), ids(1, 3), nil, 3, ids(1, 3)},
		{"it was no member", usual, 1, ids(1, 3), ids(1, 3), nil, 1, nil},
		{"the only member stays", usual, 1, ids(1), ids(2, 3), nil, -1, ids(1)},
		{"all are gone, and all stay", usual, 1, ids(2, 1), nil, nil, -1, ids(2, 1)},
		{"there is no leader already", usual, -1, ids(1, 2), nil, nil, -1, nil},
		{"all that stop leave the ISR", usual, 1, ids(1, 2, 3), ids(1, 2, 3), ids(1, 2), 3, ids(3)},
		{"the last member stops", unclean, 1, ids(1), ids(1, 2), ids(1), 1, nil},
		{"an operator replaces it", forced, 1, ids(1), ids(1, 2), ids(1), 2, ids(2)},
		{"the first that runs leads alone", unclean, 1, ids(1), ids(2, 3), nil, 2, ids(2)},
		{"a clean leader is preferred", unclean, 1, ids(1, 3), ids(2, 3), nil, 3, ids(3)},
		{"no replica runs", unclean, 1, ids(1), nil, nil, -1, ids(1)},
		{"the first of the target that runs", moved, 1, ids(1, 2, 3), ids(1, 3), nil, 3, ids(2, 3)},
		{"the preferred one", preferred, 2, ids(2, 1), ids(1, 2), nil, 1, ids(2, 1)},
		{"it is not in sync", preferred, 2, ids(2), ids(1, 2), nil, 2, nil},
	} {
		m := newModel()
		for _, id := range test.up {
			m.addBroker(cluster.Broker{ID: id}, time.Time{})
			m.brokers[id].shuttingDown = slices.Contains(test.leaving, id)
		}
		p := &partition{topic: &topic{}, known: true, assignment: registry.Assignment{Replicas: ids(1, 2, 3), Removing: ids(1)}}
		p.state = cluster.PartitionState{Leader: test.leader, LeaderEpoch: 7, ISR: test.isr}
		want := cluster.PartitionState{Leader: test.want, LeaderEpoch: 8, ISR: test.wantISR}
		if test.want >= 0 && !slices.Contains(test.isr, test.want) {
			want.Recovery = cluster.Recovering
		}
		if next, differs := m.choose(p, test.why); differs != (test.wantISR != nil) || differs && !reflect.DeepEqual(next, want) {
			t.Errorf("%s: %+v, which differs: %v; want %+v", test.name, next, differs, want)
		}
	}
}
