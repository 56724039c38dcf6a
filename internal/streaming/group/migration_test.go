package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/refusal"
)

// migration is a group whose members restart with a random protocol, while coordinators change and writes
// fail. It notes who reads which partition.
type migration struct {
	t   *testing.T
	log *memoryLog
	end time.Time // of the changes

	mu          sync.Mutex
	coordinator *Coordinator
	readers     map[int32]string
	rebalanced  int
}

// reads notes that a member reads these partitions, and no others.
func (m *migration) reads(name string, partitions ...int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for partition, reader := range m.readers {
		if reader == name {
			delete(m.readers, partition)
		}
	}
	for _, partition := range partitions {
		if other := m.readers[partition]; other != "" {
			m.t.Errorf("%s and %s read partition %d", other, name, partition)
		}
		m.readers[partition] = name
	}
	m.rebalanced++
}

func (m *migration) current() *Coordinator {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.coordinator
}

// takeOver starts the next coordinator.
func (m *migration) takeOver(epoch cluster.LeaderEpoch) {
	next := startConsumers(m.t, m.log)
	if last := m.current(); last != nil {
		last.Close()
	}
	for p := range int32(partitions) {
		next.OnElection(p, epoch)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.coordinator = next
}

func passing(code *kerr.Error) bool {
	return code == kerr.CoordinatorNotAvailable || code == kerr.NotCoordinator || code == kerr.CoordinatorLoadInProgress
}

const retryAfter = 100 * time.Millisecond

// newLife is a member of the consumer protocol until the given time.
func (m *migration) newLife(name string, until time.Time) {
	id, epoch, owned := name, int32(0), []records.TopicPartitions{}
	for time.Now().Before(until) {
		request := &consumer.HeartbeatRequest{MemberID: id, Epoch: epoch, RebalanceTimeoutMs: 10_000, Topics: []string{"t"}, Owned: &owned}
		result := await(m.t, func(done func(consumer.HeartbeatResult)) { m.current().ConsumerHeartbeat("g", request, nil, done) })
		switch code := refusal.Of(result.Err); {
		case code == nil:
			if epoch, owned = result.Epoch, *result.Assignment; len(owned) == 0 {
				m.reads(name)
			} else {
				m.reads(name, owned[0].Partitions...)
			}
			time.Sleep(time.Second)
		case passing(code):
			time.Sleep(retryAfter)
		default:
			m.reads(name)
			epoch, owned = 0, []records.TopicPartitions{}
			time.Sleep(retryAfter) // a full group has room only after abandoned members have expired
		}
	}
	m.reads(name)
	m.current().ConsumerHeartbeat("g", &consumer.HeartbeatRequest{MemberID: id, Epoch: -1}, nil, func(consumer.HeartbeatResult) {})
}

// oldLife is a member of the classic protocol until the given time.
func (m *migration) oldLife(name string, until time.Time) {
	var joined classic.JoinResult
	for time.Now().Before(until) {
		m.reads(name)
		metadata := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{"t"}}
		request := joinRequest(joined.MemberID)
		request.ClientID, request.Protocols[0].Metadata = name, metadata.AppendTo(nil)
		joined = await(m.t, func(done func(classic.JoinResult)) { m.current().Join("g", request, done) })
		if joined.Err != nil {
			if joined.Err == kerr.UnknownMemberID {
				joined.MemberID = ""
			}
			time.Sleep(retryAfter)
			continue
		}
		assignments := map[string][]byte{}
		for i, member := range joined.Members { // of the leader
			assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t"}}}
			for partition := i; partition < 3; partition += len(joined.Members) {
				assignment.Topics[0].Partitions = append(assignment.Topics[0].Partitions, int32(partition))
			}
			assignments[member.MemberID] = assignment.AppendTo(nil)
		}
		synced := await(m.t, func(done func(classic.SyncResult)) {
			m.current().Sync("g", &classic.SyncRequest{MemberID: joined.MemberID, Generation: joined.Generation, Assignments: assignments}, done)
		})
		if synced.Err != nil {
			time.Sleep(retryAfter)
			continue
		}
		var assigned kmsg.ConsumerMemberAssignment
		if err := assigned.ReadFrom(synced.Assignment); err != nil {
			m.t.Error(err)
		}
		if len(assigned.Topics) > 0 {
			m.reads(name, assigned.Topics[0].Partitions...)
		}
		for time.Now().Before(until) {
			time.Sleep(time.Second)
			code := m.current().Heartbeat("g", &classic.HeartbeatRequest{MemberID: joined.MemberID, Generation: joined.Generation})
			if code != nil && !passing(code) {
				break
			}
		}
	}
	m.reads(name)
	_, _ = m.current().Leave("g", []classic.LeaveRequest{{MemberID: joined.MemberID}})
}

// TestRandomMigrations checks that no partition ever has two readers, that each has one in the end, and that
// Kafka 4 loads the log however far it is compacted.
func TestRandomMigrations(t *testing.T) {
	longtest.Slow(t)
	for seed := range uint64(6) {
		h := migrate(t, seed)
		step := 1 + len(h)/20
		if longtest.Enabled() {
			step = 1
		}
		for count := len(h); count >= 0; count -= step {
			if err := errors.Join(h.compacted(count, false).refusal(), h.compacted(count, true).refusal()); err != nil {
				t.Fatalf("seed %d, %d batches compacted: %v", seed, count, err)
			}
		}
	}
}

// migrate runs a migration and returns its log. With an odd seed, the records of an event need several batches.
func migrate(t *testing.T, seed uint64) (h history) {
	synctest.Test(t, func(t *testing.T) {
		m := &migration{t: t, log: newMemoryLog(), end: time.Now().Add(10 * time.Minute), readers: map[int32]string{}}
		m.log.messageMaxBytes = int32(seed%2) * 400
		m.takeOver(1)
		commitFirst(t, m.current())
		var members sync.WaitGroup
		for i := range 4 {
			members.Go(func() {
				rng := rand.New(rand.NewPCG(seed, uint64(i)))
				for life := 0; time.Now().Before(m.end); life++ {
					until, run := time.Now().Add(time.Duration(rng.IntN(90_000))*time.Millisecond), m.oldLife
					if until.After(m.end) {
						until = m.end.Add(10 * time.Minute)
					}
					if rng.IntN(2) == 0 {
						run = m.newLife
					}
					run(fmt.Sprintf("seed %d: %d-%d", seed, i, life), until)
				}
			})
		}
		rng := rand.New(rand.NewPCG(seed, 100))
		for epoch := cluster.LeaderEpoch(2); time.Now().Before(m.end); epoch++ {
			time.Sleep(time.Duration(rng.IntN(60_000)) * time.Millisecond)
			m.log.setFail([]error{kerr.NotEnoughReplicas, kerr.RequestTimedOut}[rng.IntN(2)])
			time.Sleep(time.Duration(rng.IntN(2000)) * time.Millisecond)
			m.log.setFail(nil)
			m.takeOver(epoch)
		}
		time.Sleep(time.Until(m.end.Add(5 * time.Minute)))
		m.mu.Lock()
		if len(m.readers) != 3 {
			t.Errorf("seed %d: readers %v after %d rebalances", seed, m.readers, m.rebalanced)
		}
		m.mu.Unlock()
		members.Wait()
		h = m.log.history(t)
	})
	return h
}

// The only member of the consumer protocol restarts, before the classic ones have noticed that it left.
func TestClassicMembersKeepTheirPartitionsThroughTwoChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &migration{t: t, log: newMemoryLog(), readers: map[int32]string{}}
		m.takeOver(1)
		commitFirst(t, m.current())
		var members sync.WaitGroup
		end := time.Now().Add(time.Minute)
		for _, name := range []string{"old 1", "old 2"} {
			members.Go(func() { m.oldLife(name, end) })
		}
		time.Sleep(10500 * time.Millisecond)
		for _, name := range []string{"a", "z", "b", "y"} { // the assignor sorts them before and after the others
			m.newLife(name, time.Now().Add(10*time.Second))
			m.current().Heartbeat("g", &classic.HeartbeatRequest{MemberID: "another"}) // the group becomes a classic one
		}
		members.Wait()
	})
}
