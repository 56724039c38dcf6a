package replication

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchScript makes a fetch request of every six bytes.
func fetchScript(data []byte) (requests []*kmsg.FetchRequest, versions []int16) {
	for ; len(data) >= 6; data = data[6:] {
		request := kmsg.NewPtrFetchRequest()
		version := int16(12)
		if data[0]&1 == 1 {
			version = 13
		}
		request.SetVersion(version)
		request.SessionID, request.SessionEpoch = int32(data[1]%4), int32(data[2]%5)-1
		topic := kmsg.FetchRequestTopic{Topic: string('a' + rune(data[3]%3)), TopicID: [16]byte{data[3] % 3}}
		for number := range int32(data[4] % 4) {
			part := kmsg.NewFetchRequestTopicPartition()
			part.Partition, part.FetchOffset = number, int64(data[5])
			topic.Partitions = append(topic.Partitions, part)
		}
		request.Topics = append(request.Topics, topic)
		if data[0]&2 == 2 {
			forgotten := kmsg.NewFetchRequestForgottenTopic()
			forgotten.Topic, forgotten.TopicID = topic.Topic, topic.TopicID
			forgotten.Partitions = []int32{0, int32(data[5] % 4)}
			request.ForgottenTopics = append(request.ForgottenTopics, forgotten)
		}
		requests, versions = append(requests, request), append(versions, version)
	}
	return requests, versions
}

// FuzzFetchSession opens sessions with any sequence of requests. The number of sessions stays
// bounded, and a session has each partition once.
func FuzzFetchSession(f *testing.F) {
	f.Add([]byte{0, 0, 1, 0, 3, 1, 0, 1, 2, 0, 2, 2, 2, 1, 3, 0, 1, 1})
	f.Add([]byte{1, 0, 1, 1, 3, 9, 3, 1, 2, 1, 0, 1, 1, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		const slots = 3
		sessions := NewFetchSessions(slots)
		ids := []int32{0}
		now := time.Unix(1000, 0)
		requests, versions := fetchScript(data)
		for i, request := range requests {
			request.SessionID = ids[int(request.SessionID)%len(ids)]
			fetch, err := sessions.open(versions[i], request, i%2 == 1, now)
			now = now.Add(time.Minute)
			if len(sessions.byID) > slots || sessions.used.Len() != len(sessions.byID) {
				t.Fatalf("%d sessions, %d in order of use", len(sessions.byID), sessions.used.Len())
			}
			if err != nil {
				continue
			}
			seen := map[partKey]bool{}
			for _, partition := range fetch.Parts {
				key := partKey{topic: partition.Part.TP.Topic, id: partition.Part.TopicID, partition: partition.Part.TP.Partition}
				if fetch.incremental && seen[key] {
					t.Fatalf("%+v is twice in a session", key)
				}
				seen[key] = true
			}
			if fetch.session == nil {
				continue
			}
			if id := fetch.session.id; sessions.byID[id] == fetch.session {
				ids = append(ids, id)
			}
			if len(fetch.session.all) != len(fetch.session.parts) {
				t.Fatalf("%d partitions in a list, %d in a map", len(fetch.session.all), len(fetch.session.parts))
			}
		}
	})
}
