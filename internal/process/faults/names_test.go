package faults

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSelectionsThatCanMatch(t *testing.T) {
	for _, test := range []struct {
		key  kmsg.Key
		rule Rule
		can  bool
	}{
		{kmsg.Produce, Rule{TransactionalID: "t", Topic: "a", Partition: new(int32)}, true},
		{kmsg.Fetch, Rule{Topic: "a", Partition: new(int32)}, true},
		{kmsg.DescribeConfigs, Rule{Topic: "a"}, true},
		{kmsg.IncrementalAlterConfigs, Rule{Topic: "a"}, true},
		{kmsg.OffsetFetch, Rule{Group: "g", Topic: "a"}, true},
		{kmsg.FindCoordinator, Rule{Group: "g", TransactionalID: "t"}, true},
		{kmsg.Fetch, Rule{Group: "g"}, false},
		{kmsg.EndTxn, Rule{Topic: "a"}, false},
		{kmsg.Metadata, Rule{Topic: "a", Partition: new(int32)}, false},
	} {
		test.rule.Request = int16(test.key)
		if err := test.rule.Check(); (err == nil) != test.can {
			t.Errorf("%s, %+v: %v", test.key.Name(), test.rule, err)
		}
	}
	for key := range int16(kmsg.MaxKey) {
		if kmsg.RequestForKey(key) != nil {
			if err := (&Rule{Request: key}).Check(); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestRefusalNamesTheGroup(t *testing.T) {
	response := refusal(&kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"g"}}, 30).(*kmsg.DescribeGroupsResponse)
	if got := response.Groups[0]; got.Group != "g" || got.ErrorCode != 30 {
		t.Errorf("%+v", got)
	}
}

func TestDelayHoldsTheOtherFetchesOfTheConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list := NewList(slog.New(slog.DiscardHandler))
		fault := list.Add(Rule{Action: Delay, Count: 1, Request: fetchKey, Delay: 3 * time.Second})
		expect := func(broker int, client string, want time.Duration) {
			t.Helper()
			if rule, _, _ := list.take(broker, request{fetchKey, client, func() *names { return &names{} }}); rule.Delay != want {
				t.Errorf("%s waits %v at broker %d, want %v", client, rule.Delay, broker, want)
			}
		}
		expect(1, "a", 3*time.Second)
		time.Sleep(time.Second)
		expect(2, "a", 2*time.Second)
		expect(2, "b", 0)
		time.Sleep(2 * time.Second)
		expect(2, "a", 0)
		if done, _ := fault.Account(); done != 1 {
			t.Errorf("the fault has happened %d times", done)
		}
	})
}
