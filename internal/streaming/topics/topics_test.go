package topics

import (
	"slices"
	"strings"
	"testing"

	"understudy/internal/streaming/cluster"
)

func TestPlacement(t *testing.T) {
	brokers := func(racks string) []cluster.Broker {
		var out []cluster.Broker
		for i, rack := range strings.Split(racks, ",") {
			out = append(out, cluster.Broker{ID: cluster.BrokerID(i), Rack: rack})
		}
		return out
	}
	tests := []struct {
		name string
		p    Placement
		want [][]cluster.BrokerID
		err  string
	}{
		{name: "the example in AdminUtils", p: Placement{Brokers: brokers(",,,,"), Partitions: 10, Factor: 3}, want: [][]cluster.BrokerID{
			{0, 1, 2}, {1, 2, 3}, {2, 3, 4}, {3, 4, 0}, {4, 0, 1}, {0, 2, 3}, {1, 3, 4}, {2, 4, 0}, {3, 0, 1}, {4, 1, 2},
		}},
		{
			name: "growing goes on where it stopped", p: Placement{
				Brokers: brokers(",,"), Partitions: 2, Factor: 2, First: 3, FixedStart: 1,
			}, want: [][]cluster.BrokerID{{1, 2}, {2, 0}},
		},
		{name: "racks", p: Placement{Brokers: brokers("a,b,c,a,b,c"), Partitions: 6, Factor: 3}, want: [][]cluster.BrokerID{
			{0, 1, 2}, {1, 2, 3}, {2, 3, 4}, {3, 4, 5}, {4, 5, 0}, {5, 0, 1},
		}},
		{
			name: "too many replicas", p: Placement{Brokers: brokers(","), Partitions: 1, Factor: 3},
			err: "Replication factor: 3 larger than available brokers: 2.",
		},
		{
			name: "an unresponsive broker", p: Placement{Brokers: brokers(",,"), Unresponsive: []cluster.BrokerID{1}, Partitions: 2, Factor: 2},
			want: [][]cluster.BrokerID{{0, 2}, {2, 0}},
		},
		{
			name: "it is needed", p: Placement{Brokers: brokers(",,"), Unresponsive: []cluster.BrokerID{1}, Partitions: 1, Factor: 3},
			want: [][]cluster.BrokerID{{0, 1, 2}},
		},
		{
			name: "its rack is needed", p: Placement{Brokers: brokers("a,b,a"), Unresponsive: []cluster.BrokerID{1}, Partitions: 1, Factor: 2},
			want: [][]cluster.BrokerID{{0, 1}},
		},
		{name: "no partitions", p: Placement{Brokers: brokers(","), Factor: 1}, err: "Number of partitions must be larger than 0."},
		{name: "no replicas", p: Placement{Brokers: brokers(","), Partitions: 1}, err: "Replication factor must be larger than 0."},
		{
			name: "some without a rack", p: Placement{Brokers: brokers("a,"), Partitions: 1, Factor: 1},
			err: "Not all brokers have rack information for replica rack aware assignment.",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got, err := test.p.Place()
			if err != nil && err.Error() != test.err || err == nil && test.err != "" {
				t.Fatalf("error %v, want %q", err, test.err)
			}
			if !slices.EqualFunc(got, test.want, slices.Equal[[]cluster.BrokerID]) {
				t.Errorf("got  %v\nwant %v", got, test.want)
			}
		})
	}
}

func TestNames(t *testing.T) {
	for name, want := range map[string]string{
		"a.b_c-D9": "", "": "Topic name is invalid: the empty string is not allowed", "..": "Topic name is invalid: '.' or '..' is not allowed",
		"a b": "Topic name is invalid: 'a b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
		"é":   "Topic name is invalid: 'é' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
	} {
		if err := ValidateName(name); err == nil && want != "" || err != nil && err.Error() != want {
			t.Errorf("%q: %v", name, err)
		}
	}
	if ValidateName(strings.Repeat("x", 250)) == nil || ValidateName(strings.Repeat("x", 249)) != nil {
		t.Error("the limit is 249")
	}
	if got := Colliding("a.b", []string{"a.b", "a_b", "ab"}); !slices.Equal(got, []string{"a_b"}) {
		t.Errorf("colliding %v", got)
	}
}
