package archive

import (
	"bytes"
	"encoding/json"
	"fmt"

	"understudy/internal/streaming/tiering/catalog"
)

const (
	manifestVersion  = "1"
	manifestBytesMax = 16 << 20
)

// manifest is the plugin's SegmentManifestV1. Add no field: the plugin fails on one that it does not know.
type manifest struct {
	Version     string           `json:"version"`
	Chunks      chunkIndex       `json:"chunkIndex"`
	Indexes     map[string]*span `json:"segmentIndexes"` // by indexNames; an absent one is null
	Compression bool             `json:"compression"`
	Encryption  *wrappedKey      `json:"encryption,omitempty"`
	Segment     json.RawMessage  `json:"remoteLogSegmentMetadata"` // for a restore
}

var indexNames = [indexCount]string{"offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"}

// span is a part of the object with the indexes.
type span struct {
	Position int64 `json:"position"`
	Size     int64 `json:"size"`
}

func describe(s catalog.Segment) json.RawMessage {
	type object = map[string]any
	epochs := map[int32]int64{}
	for _, e := range s.Epochs {
		epochs[e.Epoch] = e.StartOffset
	}
	partition := object{"topicId": s.Partition.TopicID.String(), "topicPartition": object{"topic": s.Partition.Topic, "partition": s.Partition.Index}}
	text, _ := json.Marshal(object{ // of strings and integers, which cannot fail
		"remoteLogSegmentId": object{"topicIdPartition": partition, "id": s.ID.String()}, "startOffset": s.First, "endOffset": s.Last,
		"maxTimestampMs": s.MaxTimestamp, "brokerId": s.Broker, "eventTimestampMs": s.Time, "segmentLeaderEpochs": epochs,
	})
	return text
}

// joinIndexes returns the object with the indexes, and notes their spans.
func (m *manifest) joinIndexes(indexes Indexes, key *dataKey) (joined []byte) {
	m.Indexes = map[string]*span{indexNames[TransactionIndex]: nil}
	for index := range indexCount {
		position := len(joined)
		if len(indexes[index]) > 0 { // the plugin does not encrypt an empty one
			joined = key.appendSealed(joined, indexes[index])
		}
		if indexes.has(index) {
			m.Indexes[indexNames[index]] = &span{int64(position), int64(len(joined) - position)}
		}
	}
	return joined
}

// parseManifest checks all that it can, because a manifest has no checksum.
func parseManifest(text []byte, s catalog.Segment) (*manifest, error) {
	m := new(manifest)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(m); err != nil {
		return nil, err
	}
	if m.Version != manifestVersion {
		return nil, fmt.Errorf("version %.20q is unknown", m.Version)
	}
	var position int64
	for index, name := range indexNames {
		switch at, named := m.Indexes[name]; {
		case at == nil && named && Index(index) == TransactionIndex:
		case at == nil || at.Position != position || at.Size < 0 || at.Size > indexBytesMax+sealBytes:
			return nil, fmt.Errorf("the index %s has no valid place", name)
		default:
			position += at.Size
		}
	}
	return m, m.Chunks.load(int64(s.Size), m.Compression, m.Encryption != nil)
}
