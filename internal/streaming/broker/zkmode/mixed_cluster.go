package zkmode

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
)

// MixedCluster reports whether the cluster has brokers of Apache Kafka. While it has, two protocols of
// Kafka 4 are off:
//
//   - The consumer protocol. In ZooKeeper mode, Apache's brokers ignore its records, and refuse its
//     requests. A group would fail as soon as one of them becomes its coordinator.
//   - Transactions with an epoch each (KIP-890 part 2). Producers use them if the cluster has the feature
//     transaction.version 2, and then rely on every broker.
//
// inter.broker.protocol.version is the same for both kinds of broker, and UpdateMetadata does not tell
// them apart. But our registrations in ZooKeeper have a mark (cluster.Broker.Ours).
//
// A broker that is down counts as long as it has replicas. Otherwise clients would change their protocol
// during its restart, and its return would break their transactions.
type MixedCluster struct {
	*Broker
	answer atomic.Pointer[mixedAnswer] // nil: outdated. Each Produce of an idempotent producer asks, so that takes no lock
	mu     struct {
		sync.Mutex
		reading    bool
		failing    bool // the last read has failed
		read       time.Time
		arrivals   int                    // Image.Arrivals before that read
		registered registry.Registrations // at that time
		apache     cluster.BrokerID       // one of Apache's, or NoBroker
		newest     int64                  // when the last of them was registered, in ms
		// ours says of each broker whether its last known registration was ours. For a broker that this
		// process has never seen registered, it has true if the ensemble has its mark, and otherwise nothing.
		ours map[cluster.BrokerID]bool
	}
}

// mixedAnswer has the results of Check and Features.
type mixedAnswer struct {
	image <-chan struct{} // Image.Superseded, because an old image would keep deleted topics in memory
	until time.Time       // zero: until the read in progress ends
	err   error
	epoch int64
}

// NewMixedCluster begins to read the registrations.
func NewMixedCluster(b *Broker) *MixedCluster {
	m := &MixedCluster{Broker: b}
	m.mu.apache, m.mu.ours = cluster.NoBroker, map[cluster.BrokerID]bool{}
	_ = m.Check() // so that the first client need not wait
	return m
}

// How long a result counts while the live brokers are the same. A broker can be replaced by another
// program so fast that nobody misses it.
const (
	registrationsTTL      = time.Minute
	mixedRegistrationsTTL = 2 * time.Second
)

// Check returns the error for members that want to join, or nil. It does not wait: if the brokers are
// not known yet, the client tries again.
func (m *MixedCluster) Check() error { return m.current().err }

// Features reports whether the cluster has the features of Kafka 4. The epoch grows with each change, so
// that clients know which answer is newer; it is -1 while the brokers are not known. It is no broker's
// epoch: with that, a client could pretend to be the controller (SenderCheck).
func (m *MixedCluster) Features() (epoch int64, ours bool) {
	answer := m.current()
	return answer.epoch, answer.err == nil && answer.epoch >= 0
}

func (m *MixedCluster) current() *mixedAnswer {
	if answer := m.valid(); answer != nil {
		return answer
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	answer := m.valid() // another request may have been faster
	if answer == nil {
		answer = m.decideLocked(m.Metadata.Image())
		m.answer.Store(answer)
	}
	return answer
}

func (m *MixedCluster) valid() *mixedAnswer {
	answer := m.answer.Load()
	if answer == nil || answer.image != m.Metadata.Image().Superseded() || !answer.until.IsZero() && m.Runner.Now().After(answer.until) {
		return nil
	}
	return answer
}

// decideLocked also begins a read if one is due.
func (m *MixedCluster) decideLocked(image *metadata.Image) *mixedAnswer {
	known := m.knowsLocked(image)
	answer := &mixedAnswer{image: image.Superseded(), until: m.mu.read.Add(registrationsTTL), epoch: m.mu.newest}
	if m.mu.apache != cluster.NoBroker {
		answer.until = m.mu.read.Add(mixedRegistrationsTTL)
	}
	if !known || m.Runner.Now().After(answer.until) {
		if answer.until = (time.Time{}); !m.mu.reading {
			m.mu.reading = true
			m.Runner.Do(m.readRegistrations)
		}
	}
	apache, stranger := m.mu.apache, false
	for id := range image.Hosts() { // any order: the highest id counts
		if ours, seen := m.mu.ours[id]; !ours && !image.Alive(id) {
			if stranger = true; seen {
				apache = max(apache, id)
			}
		}
	}
	switch {
	case !known:
		answer.epoch, answer.err = -1, kerr.CoordinatorLoadInProgress
	case apache != cluster.NoBroker:
		answer.err = refusal.New(kerr.UnsupportedVersion,
			"Broker %d runs Apache Kafka in ZooKeeper mode, which does not support the consumer protocol (group.protocol=consumer). "+
				"Use the classic protocol until all brokers run understudy.", apache)
	case stranger:
		answer.epoch = -1 // it may be Apache's, and the older transactions work with both kinds
	}
	return answer
}

// knowsLocked reports whether the last read has found the brokers that are alive now.
func (m *MixedCluster) knowsLocked(image *metadata.Image) bool {
	live, registered := image.Brokers(), m.mu.registered.Brokers // both are sorted
	for i := range registered {
		if len(live) > 0 && live[0].ID == registered[i].ID {
			live = live[1:]
		}
	}
	gone := m.mu.apache != cluster.NoBroker && !image.Alive(m.mu.apache)
	return !m.mu.read.IsZero() && image.Arrivals() == m.mu.arrivals && len(live) == 0 && !gone
}

func (m *MixedCluster) readRegistrations() {
	ctx, cancel := m.Runner.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	m.mu.Lock()
	image, last, arrivals := m.Metadata.Image(), m.mu.registered, m.mu.arrivals
	m.mu.Unlock()
	var marked []cluster.BrokerID
	// With a sync, because the controller can announce a broker that this member lacks.
	registered, err := m.Registry.Synced().RegistrationsSince(ctx, last, func(id cluster.BrokerID) bool { return image.Arrival(id) > arrivals })
	if err == nil {
		marked, err = m.Registry.MarkedOurs(ctx)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.reading = false
	m.answer.Store(nil)
	if err != nil && !m.mu.failing && m.Running.Err() == nil {
		m.Logger.Warn("cannot read which brokers run Apache Kafka; clients have to do without the protocols of Kafka 4", "error", err)
	}
	if m.mu.failing = err != nil; m.mu.failing {
		return
	}
	m.mu.read, m.mu.registered, m.mu.apache = m.Runner.Now(), registered, cluster.NoBroker
	m.mu.arrivals = image.Arrivals()
	for _, id := range marked {
		if _, seen := m.mu.ours[id]; !seen {
			m.mu.ours[id] = true
		}
	}
	known, brokers := m.mu.newest, registered.Brokers
	for i := range brokers {
		if brokers[i].Ancient && brokers[i].RegisteredMs > known {
			m.Logger.Error("a broker of Apache Kafka has joined whose protocol is too old; stop it, and start understudy in its place",
				"broker", int32(brokers[i].ID), "oldest", kafkaversion.OldestPeer.String())
		}
		m.mu.ours[brokers[i].ID] = brokers[i].Ours
		m.mu.newest = max(m.mu.newest, brokers[i].RegisteredMs)
		if !brokers[i].Ours {
			m.mu.apache = brokers[i].ID
		}
	}
}
