package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestCompletionOffersNoCode(t *testing.T) {
	s := newStage(t, 1)
	s.topic("a", 0, []int32{1})
	var offsets kadm.Offsets
	offsets.AddOffset("a", 0, 0, -1)
	for _, name := range []string{"p$(id)", "p`id`", "p;id", "p\nid", "p\tid", "p q", "p>f", "p*", "p'", "p\x1b[2J", "--cluster=x", "pay.v1_ü-2"} {
		s.must(s.client.CommitAllOffsets(t.Context(), name, offsets))
	}
	s.expect("__complete group show p", `^pay.v1_ü-2 :4 `)
	for _, path := range []string{"/p$(id)", "/p|id", "/pay"} {
		s.expect("znode create "+path, "ok$")
	}
	s.expect("__complete znode get /p", `^/pay :6 `)
	if left := inert([]string{"--cluster=x", "=id", "@args", ""}); len(left) > 0 {
		t.Errorf("offered: %q", left)
	}
}

func TestCompletionOfFlags(t *testing.T) {
	s := newStage(t, 1)
	s.topic("orders", 0, []int32{1})
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	for _, name := range []string{"orders", "or$(id)"} {
		s.must(s.client.CommitAllOffsets(t.Context(), name, offsets))
	}
	for _, separator := range []string{" ", "="} {
		s.expect("__complete group reset orders --topic"+separator+"or", `^orders :4 `)
		s.expect("__complete consume orders --group"+separator+"or", `^orders :4 `)
		s.expect("__complete partition move orders --to"+separator+"1", `^1 :4 `)
		s.expect("__complete roll --brokers"+separator+"1", `^1 :4 `)
	}
}

func TestRollPassesOnlyHosts(t *testing.T) {
	for host, valid := range map[string]bool{"kafka_1.example": true, "fe80::1%eth0": true, "-oProxyCommand=id": false, "a;id": false} {
		if err := checkVariables([]string{"BROKER_ID=1", "BROKER_HOST=" + host}); (err == nil) != valid {
			t.Errorf("%s: %v", host, err)
		}
	}
}
