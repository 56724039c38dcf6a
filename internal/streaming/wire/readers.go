package wire

import (
	"hash/maphash"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// A consumer that waits for a dead machine asks for new leaders only after its timeout, or if another connection breaks.
// A broker cannot see what its clients read elsewhere. It assumes that this is the same topics as here.

// Topics is a set of topics. It has hashes, so it can seem to have a few more.
type Topics map[uint64]struct{}

var topicSeed = maphash.MakeSeed()

// Add adds a topic, which requests call by its name or by its id.
func (t Topics) Add(name string, id cluster.TopicID) {
	t[topicKey(name, id)] = struct{}{}
	t[topicKey("", id)] = struct{}{}
}

func topicKey(name string, id cluster.TopicID) uint64 {
	if name == "" {
		return maphash.Bytes(topicSeed, id[:])
	}
	return maphash.String(topicSeed, name)
}

// interestsMax is how many topics a connection remembers. With more, its client may read any.
const interestsMax = 256

// interests are the topics that a client has fetched on a connection, or has asked for.
type interests struct {
	mu     sync.Mutex
	topics Topics
	all    bool
}

func (i *interests) noteFetch(request *kmsg.FetchRequest) {
	for at := range request.Topics {
		i.note(topicKey(request.Topics[at].Topic, request.Topics[at].TopicID))
	}
}

// noteMetadata takes a request for all topics as no hint: many clients send one to learn the brokers.
func (i *interests) noteMetadata(request *kmsg.MetadataRequest) {
	for at := range request.Topics {
		topic := &request.Topics[at]
		name := ""
		if topic.Topic != nil {
			name = *topic.Topic
		}
		i.note(topicKey(name, topic.TopicID))
	}
}

func (i *interests) note(key uint64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.all:
	case len(i.topics) >= interestsMax:
		i.all, i.topics = true, nil
	case i.topics == nil:
		i.topics = Topics{key: {}}
	default:
		i.topics[key] = struct{}{}
	}
}

// mayInclude reports whether the client may read one of some topics. A connection can continue the fetch session of an
// earlier one, and then names none.
func (i *interests) mayInclude(topics Topics) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	for key := range i.topics {
		if _, found := topics[key]; found {
			return true
		}
	}
	return len(i.topics) == 0 && len(topics) > 0
}

// DisconnectReaders resets the connections on which consumers of some topics only read. That makes them ask for
// metadata, and can neither repeat nor reorder a record. It does not wait.
func (s *Server) DisconnectReaders(topics Topics) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conns {
		if c.use.Load() == usedForReading && c.interests.mayInclude(topics) {
			s.wait.Go(c.reset)
		}
	}
}
