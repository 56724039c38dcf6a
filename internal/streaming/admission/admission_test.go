package admission

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

func TestEachRuleKeepsAGuarantee(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guarantees.md")
	must.NoError(t, err)
	metrics, err := os.ReadFile("../../../docs/monitoring.md")
	must.NoError(t, err)
	for _, rule := range Rules() {
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), rule.Promise) {
			t.Errorf("%s: guarantees.md does not say %q", rule.Name, rule.Promise)
		}
		if !strings.Contains(string(metrics), "`"+rule.Name+"`") {
			t.Errorf("monitoring.md lacks the reason %s", rule.Name)
		}
	}
}

func TestVerdicts(t *testing.T) {
	none, one, all := Request{AcksNone, Client}, Request{AcksLeader, Client}, Request{AcksAll, Client}
	marker, copied := Request{AcksAll, Broker}, Request{AcksAll, Copy}
	confirm := func(unconfirmed time.Duration, heard bool, status health.Status, f Confirming) Verdict {
		status.Lease = time.Second
		f.Status, f.SilenceMax, f.EnoughReplicas = &status, time.Second, true
		f.Followers.Add(unconfirmed, true, heard)
		return Confirm(f)
	}
	trusted, unused := health.Status{}, map[*Rule]bool{}
	for _, rule := range Rules() {
		unused[rule] = true
	}
	for i, test := range []struct {
		got  Verdict
		want *Rule
	}{
		{Receive(0), nil},
		{Receive(time.Millisecond), SlowDisk},

		{Arrive(Arriving{Request: all, RightReturns: true}), AfterPause},
		{Arrive(Arriving{Request: marker, RightReturns: true}), SessionLost},
		{Arrive(Arriving{Request: one, HasRight: true, StandsAside: true, Standing: cluster.Isolated}), Replaced},
		{Arrive(Arriving{Request: none, HasRight: true, StandsAside: true, Standing: cluster.Isolated}), nil},
		{Arrive(Arriving{Request: none, HasRight: true, StandsAside: true, Standing: cluster.Excluded}), Replaced},
		{Arrive(Arriving{Request: all, HasRight: true, Ending: true}), Stopping},
		{Arrive(Arriving{Request: marker, HasRight: true, Ending: true}), nil},

		{Order(Ordering{Refused: kerr.NotEnoughReplicas}), OutOfOrder},
		{Order(Ordering{Refused: kerr.NotEnoughReplicas, KnownProducer: true}), nil},

		{Write(Writing{Request: one}), NotLeader},
		{Write(Writing{Request: one, Leads: true, Draining: true}), Handover},
		{Write(Writing{Request: all, Leads: true, Draining: true, EnoughReplicas: true}), Handover},
		{Write(Writing{Request: all, Leads: true, Draining: true, EnoughReplicas: true, Idempotent: true}), nil},
		{Write(Writing{Request: none, Leads: true, Draining: true}), nil},
		{Write(Writing{Request: marker, Leads: true, Draining: true, EnoughReplicas: true}), nil},
		{Write(Writing{Request: one, Leads: true, Restoring: true}), Restoring},
		{Write(Writing{Request: copied, Leads: true, InEpoch: true}), StaleCopy},
		{Write(Writing{Request: copied, Leads: true, InEpoch: true, Closed: true, Copied: true, EnoughReplicas: true}), nil},
		{Write(Writing{Request: marker, Leads: true, Closed: true, Copied: true}), Standby},
		{Write(Writing{Request: one, Leads: true, FollowersFull: true}), FollowersFull},
		{Write(Writing{Request: marker, Leads: true, FollowersFull: true, EnoughReplicas: true}), nil},
		{Write(Writing{Request: all, Leads: true}), TooFewReplicas},
		{Write(Writing{Request: all, Leads: true, AwaitsSilent: true}), nil},
		{Write(Writing{Request: one, Leads: true, HasEligible: true, Status: &trusted}), nil},
		{Write(Writing{Request: one, Leads: true, HasEligible: true, Status: &health.Status{Standing: cluster.Doubtful}}), EligibleReplica},

		{confirm(0, true, trusted, Confirming{}), nil},
		{confirm(0, true, health.Status{Unopposed: true}, Confirming{HasEligible: true}), EligibleReplica},
		{confirm(0, true, trusted, Confirming{AfterDoubt: true}), InDoubt},
		{confirm(0, true, trusted, Confirming{AfterDoubt: true, Ahead: true}), nil},
		{confirm(time.Second, false, health.Status{Supported: true}, Confirming{}), UnheardFollower},
		{confirm(time.Second/2, true, trusted, Confirming{}), Unconfirmed},
		{confirm(time.Second/2, true, health.Status{Contested: true}, Confirming{Ahead: true}), nil},
		{confirm(time.Minute, false, health.Status{Contested: true}, Confirming{Ahead: true}), Unconfirmed},
		{confirm(0, true, trusted, Confirming{Outruns: true}), FollowersLag},

		{Answer(Answering{Request: all, HasRight: true}), nil},
		{Answer(Answering{Request: all, RightReturns: true}), AfterPause},
		{Answer(Answering{Request: all, RightReturns: true, DiskFailed: true}), DiskFailed},
		{Answer(Answering{Request: all}), SessionLost},
	} {
		delete(unused, test.want)
		passes := test.got.Err == nil && test.got.Wait == 0
		if test.got.Rule != test.want || passes != (test.want == nil) {
			t.Errorf("case %d: %v with %+v, want %v", i, test.got.Rule, test.got, test.want)
		}
	}
	for rule := range unused {
		t.Errorf("no case has the rule %s", rule.Name)
	}
}
