package registry

import (
	"context"
	"errors"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// What the ensemble tells of a broker's process does not depend on who asks.
func TestPresence(t *testing.T) {
	servers := ensemble(t)
	open := func(fast bool) (*zkclient.Client, *Registry) {
		t.Helper()
		client, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: servers, SessionTimeout: 40 * time.Second, FastExpiry: fast})
		must.NoError(t, err)
		t.Cleanup(func() { _ = client.Close() })
		return client, New(client, nil)
	}
	observer, ours := open(true)
	if !observer.Session().FastExpiry {
		t.Skip("Apache's coordinators do not tell")
	}
	must.NoError(t, ours.EnsurePaths(t.Context()))
	register := func(id cluster.BrokerID, r *Registry) cluster.BrokerEpoch {
		t.Helper()
		epoch, err := r.RegisterBroker(t.Context(), Registration{Broker: testBroker(id)})
		must.NoError(t, err)
		return epoch
	}
	expect := func(id cluster.BrokerID, epoch cluster.BrokerEpoch, want Presence) {
		t.Helper()
		for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
			got, err := ours.Presence(t.Context(), id, epoch)
			if err == nil && got == want {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("broker %d: %v, %v, want %v", id, got, err, want)
			}
		}
	}
	client, theirs := open(true)
	epoch := register(2, theirs)
	expect(2, epoch, Present)
	expect(2, epoch-1, Absent) // an earlier process
	client.Abandon()
	expect(2, epoch, Absent)   // long before the session ends
	_, successor := open(true) // as with a new disk, which lacks the saved session
	// A broker that answers at its address keeps its place, also while it has no connection to the ensemble.
	_, err := successor.RegisterBroker(t.Context(), Registration{
		Broker: testBroker(2), WaitForExpiry: 20 * time.Second, Runs: func(context.Context, *cluster.Broker) bool { return true },
	})
	if brokers, _ := ours.Brokers(t.Context(), false); !errors.Is(err, ErrNodeExists) || len(brokers) != 1 || brokers[0].Epoch != epoch {
		t.Fatalf("a copy has got %v, and registered are %v", err, brokers)
	}
	epoch, err = successor.RegisterBroker(t.Context(), Registration{Broker: testBroker(2), WaitForExpiry: 20 * time.Second})
	must.NoError(t, err)
	must.NoError(t, ours.EndLostSession(t.Context(), 2))
	expect(2, epoch, Present)

	_, apache := open(false)
	expect(3, register(3, apache), PresenceUntold)
	expect(4, 1, Absent)
}

func TestAnAbsenceBeginsAgainAfterAReturn(t *testing.T) {
	var absence Absence
	for second, step := range []struct {
		presence Presence
		want     time.Duration
	}{{Absent, 0}, {Absent, time.Second}, {Present, 0}, {Absent, 0}, {PresenceUntold, 0}, {Absent, 0}, {Absent, time.Second}} {
		if got := absence.Observe(step.presence, time.Unix(int64(second), 0)); got != step.want {
			t.Errorf("second %d: %v, want %v", second, got, step.want)
		}
	}
}
