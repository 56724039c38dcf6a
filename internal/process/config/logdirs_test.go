package config

import (
	"slices"
	"testing"
)

func TestCordonedLogDirs(t *testing.T) {
	static := minimal()
	static["log.dirs"] = "/a,/b/"
	for _, test := range []struct {
		value   string
		want    []string
		refused bool
	}{
		{"", nil, false},
		{"/b", []string{"/b/"}, false},
		{"/b, /a", []string{"/a", "/b/"}, false},
		{"*", []string{"/a", "/b/"}, false},
		{"/a,/c", []string{"/a"}, true},
		{"*,/a", []string{"/a"}, true},
	} {
		dynamic := map[string]string{cordonedLogDirs: test.value}
		if err := (BrokerLayers{Static: static}).CheckDynamic(dynamic, false); (err != nil) != test.refused {
			t.Errorf("%q: %v", test.value, err)
		}
		if (BrokerLayers{Static: static}).CheckDynamic(dynamic, true) == nil {
			t.Errorf("%q is accepted for all brokers", test.value)
		}
		stored := BrokerLayers{Static: static, Dynamic: dynamic}
		if running := stored.Running(); !slices.Equal(running.CordonedLogDirs, test.want) || running.Cordoned != (len(test.want) == 2) {
			t.Errorf("%q: cordoned %v, all: %v", test.value, running.CordonedLogDirs, running.Cordoned)
		}
		if err := stored.CheckDynamic(map[string]string{cordonedLogDirs: test.value, "log.retention.ms": "5"}, false); err != nil {
			t.Errorf("the stored value %q is in the way of another change: %v", test.value, err)
		}
	}
}
