package txn

import (
	"maps"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn/lifecycle"
)

// Stored is a host.Reader for a standby: it has what a coordinator would load, and ends no transaction.
type Stored struct {
	*image
	// Observe sees each state of each id, if it is not nil.
	Observe func(offset cluster.Offset, timestampMs int64, id string, state *lifecycle.Metadata)
}

// NewStored returns the transactional ids of an empty log.
func NewStored() Stored { return Stored{image: &image{ids: map[string]loadedID{}}} }

// Replay implements host.Reader.
func (s Stored) Replay(batch record.Batch, r *record.Record) error {
	if err := s.image.Replay(batch, r); err != nil || s.Observe == nil {
		return err
	}
	id, known, err := lifecycle.DecodeKey(r.Key)
	if loaded, found := s.ids[id]; known && found {
		s.Observe(r.Offset, r.TimestampMs, id, &loaded.Metadata)
	}
	return err
}

// IDs returns the transactional ids, in order.
func (s Stored) IDs() []string { return slices.Sorted(maps.Keys(s.ids)) }

// ProducerID returns that of one of IDs.
func (s Stored) ProducerID(id string) int64 { return s.ids[id].ProducerID }
