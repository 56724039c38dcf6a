package zkmode

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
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
	mu struct {
		sync.Mutex
		reading  bool
		failing  bool // the last read has failed
		read     time.Time
		arrivals int                // Image.Arrivals before that read
		brokers  []cluster.BrokerID // registered at that time
		apache   cluster.BrokerID   // one of Apache's, or NoBroker
		newest   int64              // when the last of them was registered, in ms
		// ours says of each broker whether its last known registration was ours. For a broker that this
		// process has never seen registered, it has true if the ensemble has its mark, and otherwise nothing.
		ours   map[cluster.BrokerID]bool
		image  weak.Pointer[metadata.Image] // an old one must not keep deleted topics in memory
		absent []cluster.BrokerID           // have replicas in image, and are not alive
	}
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
func (m *MixedCluster) Check() error {
	image := m.Metadata.Image()
	m.mu.Lock()
	defer m.mu.Unlock()
	known := image.Arrivals() == m.mu.arrivals
	for i := range image.Brokers() {
		known = known && slices.Contains(m.mu.brokers, image.Brokers()[i].ID)
	}
	gone := m.mu.apache != cluster.NoBroker && !image.Alive(m.mu.apache)
	age, limit := m.Runner.Now().Sub(m.mu.read), registrationsTTL
	if m.mu.apache != cluster.NoBroker {
		limit = mixedRegistrationsTTL
	}
	if (!known || gone || age > limit) && !m.mu.reading {
		m.mu.reading = true
		m.Runner.Do(m.readRegistrations)
	}
	apache := m.mu.apache
	for _, id := range m.absentLocked(image) {
		if ours, seen := m.mu.ours[id]; seen && !ours {
			apache = id
		}
	}
	switch {
	case !known || gone || m.mu.read.IsZero():
		return kerr.CoordinatorLoadInProgress
	case apache != cluster.NoBroker:
		return refusal.New(kerr.UnsupportedVersion,
			"Broker %d runs Apache Kafka in ZooKeeper mode, which does not support the consumer protocol (group.protocol=consumer). "+
				"Use the classic protocol until all brokers run understudy.", apache)
	}
	return nil
}

func (m *MixedCluster) absentLocked(image *metadata.Image) []cluster.BrokerID {
	if image == m.mu.image.Value() {
		return m.mu.absent
	}
	m.mu.image, m.mu.absent = weak.Make(image), nil
	for topic := range image.Topics() {
		for _, p := range topic.Partitions {
			if p == nil {
				continue
			}
			for _, id := range p.Replicas {
				if !image.Alive(id) && !slices.Contains(m.mu.absent, id) {
					m.mu.absent = append(m.mu.absent, id)
				}
			}
		}
	}
	return m.mu.absent
}

// Features reports whether the cluster has the features of Kafka 4. The epoch grows with each change, so
// that clients know which answer is newer; it is -1 while the brokers are not known. It is no broker's
// epoch: with that, a client could pretend to be the controller (SenderCheck).
func (m *MixedCluster) Features() (epoch int64, ours bool) {
	err := m.Check()
	if errors.Is(err, kerr.CoordinatorLoadInProgress) {
		return -1, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil && slices.ContainsFunc(m.mu.absent, func(id cluster.BrokerID) bool { return !m.mu.ours[id] }) {
		return -1, false // it may be Apache's, and the older transactions work with both kinds
	}
	return m.mu.newest, err == nil
}

func (m *MixedCluster) readRegistrations() {
	ctx, cancel := m.Runner.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	arrivals := m.Metadata.Image().Arrivals()
	var marked []cluster.BrokerID
	brokers, err := m.Registry.Synced().Brokers(ctx, false) // the controller can announce one that this member lacks
	if err == nil {
		marked, err = m.Registry.MarkedOurs(ctx)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.reading = false
	if err != nil && !m.mu.failing && m.Running.Err() == nil {
		m.Logger.Warn("cannot read which brokers run Apache Kafka; clients have to do without the protocols of Kafka 4", "error", err)
	}
	if m.mu.failing = err != nil; m.mu.failing {
		return
	}
	m.mu.read, m.mu.brokers, m.mu.apache = m.Runner.Now(), nil, cluster.NoBroker
	m.mu.arrivals = arrivals
	for _, id := range marked {
		if _, seen := m.mu.ours[id]; !seen {
			m.mu.ours[id] = true
		}
	}
	known := m.mu.newest
	for i := range brokers {
		if brokers[i].Ancient && brokers[i].RegisteredMs > known {
			m.Logger.Error("a broker of Apache Kafka has joined whose protocol is too old; stop it, and start understudy in its place",
				"broker", int32(brokers[i].ID), "oldest", kafkaversion.OldestPeer.String())
		}
		m.mu.ours[brokers[i].ID] = brokers[i].Ours
		m.mu.brokers = append(m.mu.brokers, brokers[i].ID)
		m.mu.newest = max(m.mu.newest, brokers[i].RegisteredMs)
		if !brokers[i].Ours {
			m.mu.apache = brokers[i].ID
		}
	}
}
