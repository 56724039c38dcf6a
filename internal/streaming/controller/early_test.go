package controller

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// heardBy returns what a broker has learned from the requests that are not answered yet.
func (w *world) heardBy(id cluster.BrokerID) *metadata.Image {
	cache := metadata.New()
	for _, send := range w.sends {
		if request, ok := send.Request.(*kmsg.UpdateMetadataRequest); ok && send.To == id {
			cache.ApplyUpdateMetadata(request)
		}
	}
	return cache.Image()
}

// newLargeWorld has "t" on the brokers 1 to 3, "u" on 4 to 6, and other topics on 7 and 8. Broker 1 is the controller.
func newLargeWorld(t *testing.T, others int) *world {
	w := newWorld(t)
	w.session = 18 * time.Second
	w.chunk = 4
	for id := cluster.BrokerID(1); id <= 9; id++ {
		w.returned(id)
	}
	w.addTopic("t", ids(1, 2, 3), ids(7, 8))
	w.addTopic("u", ids(4, 5, 6))
	for i := range others {
		w.addTopic(fmt.Sprint("other", i), ids(7, 8), ids(8, 7))
	}
	w.electedCore(1)
	return w
}

// deposeFirst lets broker 9 replace broker 1, until the takeover pauses.
func (w *world) deposeFirst() {
	hint := w.heardBy(9)
	w.sends = nil
	w.beginTakeover(9, elected{w.epochOf(1), hint})
}

func TestWritesContinueBeforeTheRestIsRead(t *testing.T) {
	work := func(others int) int {
		w := newLargeWorld(t, others)
		w.work = 0
		w.deposeFirst()
		wantState(t, w, 2, 1, 1, 2, 3) // held: the others are older than the controller
		if p, _ := w.heardBy(5).Partition(cluster.TopicPartition{Topic: "t"}); p.Leader != 2 {
			t.Errorf("clients hear of %+v", p)
		}
		w.confirmRoles(2)
		w.confirmRoles(3)
		wantState(t, w, 2, 2, 2, 3)
		if len(w.core.topics) != 1 || w.heardBy(5).Complete() {
			t.Errorf("%d topics were read, or a broker takes them for all", len(w.core.topics))
		}
		work := w.work
		w.finishWork()
		wantState(t, w, 2, 2, 2, 3)
		if image := w.heardBy(5); !image.Current() || image.PartitionCount() != 3+2*others {
			t.Errorf("in the end, a broker knows %d partitions", image.PartitionCount())
		}
		return work
	}
	if few, many := work(2), work(200); few != many {
		t.Errorf("%d operations and announcements among 2 other topics, and %d among 200", few, many)
	}
}

func TestASecondFailureWaitsForOneChunk(t *testing.T) {
	for name, fail := range map[string]func(*world){
		"death":   func(w *world) { w.step(brokerRefused{4, w.epochOf(4)}) },
		"verdict": func(w *world) { w.silence(4) },
		"session": func(w *world) { w.expire(4) },
		"links":   func(w *world) { w.step(broken("54 64")) },
	} {
		for _, chunks := range []int{0, 3, 10} { // before its topic is read, and after
			w := newLargeWorld(t, 20)
			w.deposeFirst()
			for range chunks {
				w.step(resumed{})
			}
			fail(w)
			w.step(resumed{})
			if state := w.state("u", 0); state.Leader != 5 || !w.core.TakingOver() {
				t.Errorf("%s after %d chunks: %+v", name, chunks, state)
			}
		}
	}
}

func TestWhatWaitsForTheTakeover(t *testing.T) {
	w := newLargeWorld(t, 2)
	other := alterRequestFor(w, w.core.topics["t"].partitions[1], ids(7))
	w.deposeFirst()
	for _, event := range []Event{other, topicsChanged{}, deletionsAsked{}, reassignAsked{}, inquiryTicked{}, brokerDied{1, w.epochOf(1)}} {
		if !w.core.Postpones(event) {
			t.Errorf("%T would see a partial model", event)
		}
	}
	w.step(alterRequestFor(w, w.core.topics["t"].partitions[0], ids(2)))
	wantState(t, w, 2, 1, 2)
}

func TestWhatIsNotEarly(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"a topic that is to be deleted": func(w *world) { w.create(registry.DeleteTopicPath("t"), nil) },
		"Apache's broker":               func(w *world) { w.register(10) },
		"a topic without an id": func(w *world) {
			w.set(registry.TopicPath("t"), []byte(`{"version":1,"partitions":{"0":[1,2,3]}}`), registry.AnyVersion)
		},
	} {
		w := newLargeWorld(t, 2)
		prepare(w)
		w.deposeFirst()
		if w.core.topics["t"].partitions[0].early {
			t.Errorf("%s has an early election", name)
		}
	}
}

func TestABrokerThatStartsDuringATakeover(t *testing.T) {
	w := newLargeWorld(t, 2)
	w.deposeFirst()
	w.sends = nil
	w.restart(3, 8)
	if w.heardBy(8).Complete() {
		t.Error("it takes the early partitions for all")
	}
	w.finishWork()
	for id, want := range map[cluster.BrokerID]int{3: 1, 8: 5} {
		roles := map[string]bool{}
		for _, send := range w.sends {
			if request, ok := send.Request.(*kmsg.LeaderAndISRRequest); ok && send.To == id {
				for _, states := range request.TopicStates {
					for i := range states.PartitionStates {
						roles[fmt.Sprint(states.Topic, " ", states.PartitionStates[i].Partition)] = true
					}
				}
			}
		}
		if len(roles) != want || !w.heardBy(id).Current() {
			t.Errorf("broker %d has the roles %v, or lacks topics", id, roles)
		}
	}
}

// A plan in the znode can replace the move, and is read last.
func TestNoMoveEndsDuringATakeover(t *testing.T) {
	w := newLargeWorld(t, 2)
	w.move(2, 3, 4)
	w.deposeFirst()
	w.step(alterRequestFor(w, w.core.topics["t"].partitions[0], ids(2, 3, 4)))
	if !w.moves() {
		t.Error("the move has ended")
	}
	w.finishWork()
	if w.moves() {
		t.Error("the move has not ended")
	}
}

// someTopics is a hint that does not depend on the failed brokers.
type someTopics struct {
	Hint
	names []string
}

func (h someTopics) TopicsInSyncOn([]cluster.BrokerID) []string { return h.names }

// TestHintsChangeNoDecision takes over the same damaged cluster with a right, a wrong and no hint.
func TestHintsChangeNoDecision(t *testing.T) {
	takeOver := func(seed uint64, hint func(*metadata.Image) Hint) (states []string) {
		s := &simulation{world: newWorld(t), random: rand.New(rand.NewPCG(seed, 2))}
		s.session = 18 * time.Second
		s.chunk = 2
		for id := cluster.BrokerID(1); id <= simulatedBrokers; id++ {
			s.returned(id)
		}
		for i := range 6 {
			name := fmt.Sprint(i)
			s.addTopic(name, s.replicas(), s.replicas())
			s.create(registry.TopicConfigPath(name), registry.EncodeConfig(map[string]string{minISRKey: fmt.Sprint(1 + i%2), uncleanKey: fmt.Sprint(i < 3)}))
		}
		s.electedCore(1)
		for range 6 {
			s.alterISR()
		}
		s.reassign()
		image, deposed := s.heardBy(2), s.epochOf(1)
		for id := cluster.BrokerID(3); id <= simulatedBrokers; id++ {
			switch s.random.IntN(6) {
			case 0:
				s.unregister(id)
			case 1:
				s.unregister(id)
				s.returned(id)
			case 2:
				s.newVerdict = append(s.newVerdict, journal.UnresponsiveBroker{Broker: id, Epoch: s.epochOf(id)})
			}
		}
		s.startCore(2, elected{deposed, hint(image)})
		s.checkIndex()
		for _, path := range slices.Sorted(maps.Keys(s.nodes)) {
			if node := s.nodes[path]; strings.HasSuffix(path, "/state") {
				state := s.decode(path, node.data)
				states = append(states, fmt.Sprintln(path, state.Leader, state.ISR, state.Eligible.Replicas, state.AsOf))
			}
		}
		return states
	}
	for seed := range uint64(100) {
		want := takeOver(seed, func(*metadata.Image) Hint { return nil })
		right := takeOver(seed, func(image *metadata.Image) Hint { return image })
		wrong := takeOver(seed, func(image *metadata.Image) Hint { return someTopics{image, []string{"1", "2", "gone"}} })
		if !slices.Equal(right, want) || !slices.Equal(wrong, want) {
			t.Fatalf("seed %d: without a hint\n%v\nwith the right one\n%v\nwith a wrong one\n%v", seed, want, right, wrong)
		}
	}
}

func TestPostponedEventsKeepTheirOrder(t *testing.T) {
	q := newInbox()
	for _, event := range []Event{topicsChanged{}, brokersChanged{}, deletionsAsked{}, resumed{}, reassignAsked{}} {
		q.pushOnce(event)
	}
	takingOver := true
	postpones := func(event Event) bool { return takingOver && event != brokersChanged{} && event != resumed{} }
	var order []Event
	for next, ok := q.pop(postpones); ok; next, ok = q.pop(postpones) {
		order = append(order, next.event)
		if next.event == (resumed{}) {
			q.pushOnce(topicsChanged{}) // it is still queued
			takingOver = false
		}
	}
	if want := []Event{brokersChanged{}, resumed{}, topicsChanged{}, deletionsAsked{}, reassignAsked{}}; !slices.Equal(order, want) {
		t.Errorf("the order is %#v", order)
	}
}
