package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/process/faults"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/wire"
	"understudy/internal/streaming/witness"
)

func TestPingsAreSparedFaultsAndQuotas(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	c.faults = faults.NewList(c.logger)
	b := c.start(1)
	b.quotas.Handled.SetLimit(quota.Entity{DefaultUser: true}, 0)
	c.faults.Add(faults.Rule{Action: faults.Drop, Count: 1, Request: faults.AnyRequest})
	client := c.connect(c.seeds()[0], witness.ClientID)
	for _, version := range []int16{0, 2} {
		response, err := client.Do(t.Context(), &kmsg.ApiVersionsRequest{Version: version})
		must.NoError(t, err)
		if pause := response.(*kmsg.ApiVersionsResponse).ThrottleMillis; pause > 0 {
			t.Errorf("the witness has to pause for %d ms", pause)
		}
	}
}

// A client reads the error in the response to any request, also for what the request names.
func TestEveryRequestCanBeRefused(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	c.faults = faults.NewList(c.logger)
	c.start(1)
	c.createTopic("t", 1, 1, nil)
	refused := kerr.PolicyViolation.Code
	for i, test := range permissionTests("t") {
		switch request := test.request.(type) { // as clients, not as brokers
		case *kmsg.FetchRequest:
			request.ReplicaID, request.ReplicaState = -1, kmsg.NewFetchRequestReplicaState()
		case *kmsg.ListOffsetsRequest:
			request.ReplicaID = -1
		case *kmsg.OffsetForLeaderEpochRequest:
			request.ReplicaID = -1
		}
		t.Run(fmt.Sprintf("%d %s v%d", i, kmsg.NameForKey(test.request.Key()), test.version), func(t *testing.T) {
			if _, err := c.faults.RequestKey(kmsg.NameForKey(test.request.Key())); err != nil {
				return // brokers send it to each other
			}
			client, err := wire.Dial(t.Context(), c.seeds()[0], wire.ClientOptions{ClientID: "tested"})
			must.NoError(t, err)
			defer client.Close()
			fault := c.faults.Add(faults.Rule{Action: faults.Refuse, Count: 1, Request: test.request.Key(), Client: "tested", Error: refused})
			test.request.SetVersion(test.version)
			response, err := client.Do(t.Context(), test.request)
			if request, ok := test.request.(*kmsg.MetadataRequest); ok && request.Topics == nil {
				if err == nil {
					t.Error("there is no place for an error, and the connection remained")
				}
			} else if err != nil {
				t.Fatal(err)
			} else if codes := errorCodesOf(response); !slices.Equal(codes, []int64{int64(refused)}) {
				t.Errorf("error codes %v", codes)
			}
			if done, did := fault.Account(); done != 1 || len(did) != 1 {
				t.Errorf("it happened %d times: %q", done, did)
			}
		})
	}
}

// Faults are for some requests of some clients, and only as often as they say.
func TestFaultsOfRequests(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	c.faults = faults.NewList(c.logger)
	c.start(1)
	c.createTopic("t", 1, 1, nil)
	c.createTopic("other", 1, 1, nil)
	ask := func(client, topic string) (kmsg.Response, error) {
		t.Helper()
		connection, err := wire.Dial(t.Context(), c.seeds()[0], wire.ClientOptions{ClientID: client})
		must.NoError(t, err)
		defer connection.Close()
		request := kmsg.NewPtrDeleteTopicsRequest()
		request.SetVersion(6) // names topics by id, too
		request.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}
		if id := c.brokers[1].metadata.Image().TopicID(topic); client == "by id" {
			request.Topics[0].Topic, request.Topics[0].TopicID = nil, id
		}
		return connection.Do(t.Context(), request)
	}
	exists := func(topic string) bool { return c.brokers[1].metadata.Image().Topic(topic) != nil }
	rule := faults.Rule{Action: faults.Drop, Count: 2, Request: 20, Topic: "t"}
	drop := c.faults.Add(rule)
	for _, client := range []string{"by name", "by id"} {
		if _, err := ask(client, "t"); err == nil || !exists("t") {
			t.Errorf("%s: a request that was dropped had an effect, or a response: %v", client, err)
		}
	}
	if _, err := ask("a", "other"); err != nil {
		t.Error(err)
	}
	rule.Action, rule.Count, rule.Client = faults.DropResponse, 1, "b"
	dropResponse := c.faults.Add(rule)
	if _, err := ask("b", "t"); err == nil {
		t.Error("the response arrived")
	}
	c.await("the topic is gone", func(image *metadata.Image) bool { return image.Topic("t") == nil })
	if _, err := ask("b", "t"); err != nil {
		t.Errorf("the fault happened once more: %v", err)
	}
	for _, fault := range []*faults.Fault{drop, dropResponse} {
		if done, did := fault.Account(); done != len(did) || done == 0 {
			t.Errorf("%d times: %q", done, did)
		}
	}
}

// A delayed request waits until the faults end, and is then handled.
func TestDelay(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	c.faults = faults.NewList(c.logger)
	c.start(1)
	client := c.connect(c.seeds()[0], "tested")
	fault := c.faults.Add(faults.Rule{Action: faults.Delay, Count: 1, Request: faults.AnyRequest, Client: "tested", Delay: time.Hour})
	answered := make(chan error, 1)
	go func() {
		request := kmsg.NewPtrListGroupsRequest()
		_, err := client.Do(t.Context(), request)
		answered <- err
	}()
	for done := 0; done == 0; done, _ = fault.Account() {
		if t.Context().Err() != nil {
			t.Fatal("no request arrived")
		}
	}
	select {
	case err := <-answered:
		t.Fatalf("answered too early: %v", err)
	default:
	}
	c.faults.End()
	if err := <-answered; err != nil {
		t.Error(err)
	}
}

// A transaction is timed out by its coordinator only, and only while it is open.
func TestTimeOutTransaction(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := c.brokers[1].TimeOutTransaction(ctx, "x"); !errors.Is(err, kerr.NotCoordinator) {
		t.Errorf("without a coordinator: %v", err)
	}
}
