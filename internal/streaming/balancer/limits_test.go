package balancer

import (
	"maps"
	"testing"
)

// The balancer wants the rate 100, and the entries 0:1 and 0:2.
func TestAnOperatorsLimitsStay(t *testing.T) {
	for _, c := range []struct{ kind, operators, ofAll, during string }{
		{topicKind, "", "", "0:1,0:2"}, {topicKind, "5:7,0:1", "", "5:7,0:1,0:2"}, {topicKind, "*", "", "*"},
		{brokerKind, "", "", "100"}, {brokerKind, "50", "", "50"}, {brokerKind, "500", "50", "100"},
		{brokerKind, "", "50", ""}, {brokerKind, "", "500", "100"},
	} {
		s := limitSettings{100, map[entity]map[string]string{{kind: topicKind}: {"key": "0:1,0:2"}, {kind: brokerKind}: {"key": "100"}}, map[string]string{"key": c.ofAll}}
		before := map[string]string{}
		if c.operators != "" {
			before["key"] = c.operators
		}
		config := maps.Clone(before)
		limits := s.missingIn(entity{kind: c.kind}, config)
		set(config, limits)
		during := config["key"]
		if unset(config, limits); during != c.during || !maps.Equal(config, before) {
			t.Errorf("%+v: %q, and then %v", c, during, config)
		}
	}
}
