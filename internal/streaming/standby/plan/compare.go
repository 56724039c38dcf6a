package plan

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/record"
)

// inflatedMax bounds the records of one batch, as in the log.
const inflatedMax = 256 << 20

// Batches returns the complete batches of a response. If it has messages of the formats before Kafka 0.11, it converts
// them, and the result has new memory.
func Batches(data []byte) (batches []byte, converted bool, err error) {
	size := 0
	for batch, err := range record.All(data) {
		if err != nil && messageset.Holds(data[size:]) {
			batches, _, err = messageset.Modernize(nil, data, cluster.NoLeaderEpoch, inflatedMax)
			return batches, true, err
		}
		if err != nil {
			return nil, false, err
		}
		if batch.Control() && batch.ProducerID() < 0 { // see record.Bridge
			return nil, false, fmt.Errorf("the source hides batches near offset %d: it needs this version of understudy", batch.BaseOffset())
		}
		size += len(batch)
	}
	return data[:size], false, nil
}

// End returns the offset after some batches, or NoOffset if there is none.
func End(batches []byte) cluster.Offset {
	end := cluster.NoOffset
	for _, batch := range split(batches) {
		end = batch.NextOffset()
	}
	return end
}

func split(batches []byte) (list []record.Batch) {
	for batch, err := range record.All(batches) {
		if err == nil {
			list = append(list, batch)
		}
	}
	return list
}

// Comparison is the result of Compare.
type Comparison struct {
	Records    int64 // that both sides have
	Agrees     bool  // some record or producer's batch is on both sides
	Difference string
}

// Compare compares the offsets from one to before another in two runs of batches, which both cover them. If the topic is
// compacted, each side may lack records that the other has, and may have rewritten the batches.
func Compare(ours, theirs []byte, from, to cluster.Offset, compacted bool) (c Comparison, err error) {
	outside := func(b record.Batch) bool { return b.LastOffset() < from || b.BaseOffset() >= to }
	here, there := slices.DeleteFunc(split(ours), outside), slices.DeleteFunc(split(theirs), outside)
	var ourRest, theirRest []record.Batch
	for len(here) > 0 && len(there) > 0 {
		a, b := here[0], there[0]
		switch {
		case a.BaseOffset() == b.BaseOffset() && a.CRC() == b.CRC() && len(a) == len(b):
			c.Records, c.Agrees = c.Records+int64(a.Count()), true
			here, there = here[1:], there[1:]
			continue
		case a.LastOffset() < b.BaseOffset(), b.LastOffset() < a.BaseOffset(), max(a.ProducerID(), b.ProducerID()) < 0:
		case identityOf(a) != identityOf(b):
			c.Difference = fmt.Sprintf("the source has a batch of another producer or sequence at offset %d", max(a.BaseOffset(), b.BaseOffset()))
			return c, nil
		default:
			c.Agrees = true
		}
		if a.LastOffset() <= b.LastOffset() {
			ourRest, here = append(ourRest, a), here[1:]
		}
		if b.LastOffset() <= a.LastOffset() {
			theirRest, there = append(theirRest, b), there[1:]
		}
	}
	a, ourErr := digests(append(ourRest, here...), from, to)
	b, theirErr := digests(append(theirRest, there...), from, to)
	if err := cmp.Or(ourErr, theirErr); err != nil {
		return c, err
	}
	c.compareRecords(a, b, compacted)
	return c, nil
}

// identity is what compaction keeps of a producer's batch.
type identity struct {
	first, last cluster.Offset
	producer    int64
	epoch       int16
	sequence    int32
}

func identityOf(b record.Batch) identity {
	return identity{b.BaseOffset(), b.LastOffset(), b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()}
}

type digest struct {
	offset cluster.Offset
	sum    uint64
}

func digests(batches []record.Batch, from, to cluster.Offset) (list []digest, err error) {
	for _, batch := range batches {
		if err := batch.Check(); err != nil {
			return nil, err
		}
		for r, err := range batch.Records(inflatedMax) {
			if err != nil {
				return nil, err
			}
			if from <= r.Offset && r.Offset < to {
				list = append(list, digest{r.Offset, sumOf(&r)})
			}
		}
	}
	return list, nil
}

func sumOf(r *record.Record) uint64 {
	hash := fnv.New64a()
	add := func(field []byte) {
		size := int64(len(field))
		if field == nil {
			size = -1
		}
		hash.Write(binary.AppendVarint(nil, size))
		hash.Write(field)
	}
	add(binary.AppendVarint(nil, r.TimestampMs))
	add(r.Key)
	add(r.Value)
	for key, value := range r.Headers.All() {
		add(key)
		add(value)
	}
	return hash.Sum64()
}

func (c *Comparison) compareRecords(ours, theirs []digest, compacted bool) {
	for c.Difference == "" && len(ours)+len(theirs) > 0 {
		switch {
		case len(theirs) == 0 || len(ours) > 0 && ours[0].offset < theirs[0].offset:
			if !compacted {
				c.Difference = fmt.Sprintf("the source has no record at offset %d", ours[0].offset)
			}
			ours = ours[1:]
		case len(ours) == 0 || theirs[0].offset < ours[0].offset:
			if !compacted {
				c.Difference = fmt.Sprintf("only the source has a record at offset %d", theirs[0].offset)
			}
			theirs = theirs[1:]
		case ours[0].sum != theirs[0].sum:
			c.Difference = fmt.Sprintf("the source has another record at offset %d", ours[0].offset)
		default:
			c.Records, c.Agrees = c.Records+1, true
			ours, theirs = ours[1:], theirs[1:]
		}
	}
}
