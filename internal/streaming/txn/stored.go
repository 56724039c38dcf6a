package txn

import (
	"maps"
	"slices"
)

// Stored is a host.Reader for a standby: it has what a coordinator would load, and ends no transaction.
type Stored struct{ *image }

// NewStored returns the transactional ids of an empty log.
func NewStored() Stored { return Stored{&image{ids: map[string]loadedID{}}} }

// IDs returns the transactional ids, in order.
func (s Stored) IDs() []string { return slices.Sorted(maps.Keys(s.ids)) }

// ProducerID returns that of one of IDs.
func (s Stored) ProducerID(id string) int64 { return s.ids[id].ProducerID }
