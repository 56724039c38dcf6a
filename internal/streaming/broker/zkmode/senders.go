package zkmode

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
)

// SenderCheck checks that the requests of brokers come from brokers. If the cluster has no access
// control lists, any client may send them. One with invented epochs would fence the real controller
// or a follower until this broker restarts, and a fetch in a follower's name would acknowledge
// records that the follower does not have.
//
// Such a request has the epoch of a broker's registration, and some have the controller's. This
// broker believes the epochs that it knows. It looks up all others in the ensemble. That takes a
// round trip once for each registration and each controller, not when leaders change.
//
// Apache's followers send no epoch before inter.broker.protocol.version 3.5. So a fetch without one is believed while
// the broker's registration is Apache's.
//
// This stops mistakes and simple attacks. Only access control lists stop clients that can read the
// ensemble.
type SenderCheck struct {
	*Broker

	mu         sync.RWMutex
	brokers    map[cluster.BrokerID]sender // the last known registrations
	controller cluster.ControllerEpoch     // the newest known
}

type sender struct {
	epoch cluster.BrokerEpoch // UnknownBrokerEpoch: it is not registered
	ours  bool
}

func (s sender) sends(epoch cluster.BrokerEpoch) bool {
	return s.epoch != cluster.UnknownBrokerEpoch && (epoch == s.epoch || epoch == cluster.UnknownBrokerEpoch && !s.ours)
}

// NewSenderCheck returns a check that knows no epochs yet.
func NewSenderCheck(b *Broker) *SenderCheck {
	return &SenderCheck{Broker: b, brokers: map[cluster.BrokerID]sender{}}
}

// BrokerRegistered notes the epoch of this broker's registration.
func (s *SenderCheck) BrokerRegistered(id cluster.BrokerID, epoch cluster.BrokerEpoch) {
	s.note(&cluster.Broker{ID: id, Epoch: epoch, Ours: true})
}

func (s *SenderCheck) note(registration *cluster.Broker) sender {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.brokers[registration.ID] = sender{registration.Epoch, registration.Ours}
	return s.brokers[registration.ID]
}

// ControllerElected notes the epoch of a controller.
func (s *SenderCheck) ControllerElected(epoch cluster.ControllerEpoch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.controller = max(s.controller, epoch)
}

// Knows reports whether IsBroker would return nil without asking the ensemble.
func (s *SenderCheck) Knows(id cluster.BrokerID, epoch cluster.BrokerEpoch) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	known, found := s.brokers[id]
	return found && known.sends(epoch)
}

// IsBroker returns nil if this is the epoch of a broker's latest registration.
func (s *SenderCheck) IsBroker(id cluster.BrokerID, epoch cluster.BrokerEpoch) error {
	if s.Knows(id, epoch) {
		return nil
	}
	ctx, cancel := s.Runner.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	latest, err := s.Registry.LatestBroker(ctx, id)
	if err != nil {
		return fmt.Errorf("%w: %w", refusal.ErrUnverifiedSender, err)
	}
	if !s.note(&latest).sends(epoch) {
		return kerr.StaleBrokerEpoch
	}
	return nil
}

// Learn begins to read the registrations of brokers that have joined, so that their first fetches need not
// wait for the ensemble.
func (s *SenderCheck) Learn(joined []cluster.BrokerID) { s.Runner.Do(func() { s.learn(joined) }) }

func (s *SenderCheck) learn(joined []cluster.BrokerID) {
	ctx, cancel := s.Runner.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	brokers, _ := s.Registry.SomeBrokers(ctx, joined) // if it fails, IsBroker reads them one by one
	for n := range brokers {
		s.note(&brokers[n])
	}
}

// HasBeenController returns nil if a controller has been elected with this epoch. It need not be the
// latest.
func (s *SenderCheck) HasBeenController(epoch cluster.ControllerEpoch) error {
	s.mu.RLock()
	known := s.controller
	s.mu.RUnlock()
	if epoch <= known {
		return nil
	}
	ctx, cancel := s.Runner.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	latest, err := s.Registry.LatestControllerEpoch(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", refusal.ErrUnverifiedSender, err)
	}
	s.ControllerElected(latest)
	if epoch > latest {
		return kerr.StaleControllerEpoch
	}
	return nil
}
