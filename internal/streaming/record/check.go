package record

// Check verifies a batch that Next returned: the checksum, and that the header's fields agree with
// each other. Inspect verifies the records. Followers and recovery use Check for batches that
// a leader has stored. Compaction may have removed all their records, so a count of zero is valid.
func (b Batch) Check() error {
	if computed := b.computeCRC(); computed != b.CRC() {
		return corrupt("computed checksum %#x, but the header has %#x", computed, b.CRC())
	}
	return b.CheckHeader()
}

// MayBeHeader is false for most bytes that fail CheckHeader. It allocates nothing, so a search can call it at each byte.
func (b Batch) MayBeHeader() bool {
	counted := b.Count() >= 0 && b.LastOffsetDelta() >= 0 && b.Count()-1 <= b.LastOffsetDelta()
	return counted && b.Codec().known()
}

// CheckHeader does the checks of Check except the checksum.
func (b Batch) CheckHeader() error {
	switch {
	case b.BaseOffset() < 0:
		return corrupt("base offset %d is negative", b.BaseOffset())
	case b.LastOffsetDelta() < 0:
		return corrupt("last offset delta %d is negative", b.LastOffsetDelta())
	case b.LastOffset() < 0:
		return corrupt("offsets from %d on overflow", b.BaseOffset())
	case b.Count() < 0:
		return corrupt("record count %d is negative", b.Count())
	case int64(b.Count()) > int64(b.LastOffsetDelta())+1:
		return corrupt("%d records in a batch of %d offsets", b.Count(), int64(b.LastOffsetDelta())+1)
	case !b.Codec().known():
		return corrupt("compression codec %d is unknown", b.Codec())
	}
	return nil
}

// CheckProduced verifies what Check does not: LogValidator's rules for batches from producers. It
// leaves out the rules that depend on the topic's configuration.
func (b Batch) CheckProduced() error {
	switch {
	case b.BaseOffset() != 0:
		return invalid("base offset of a produced batch is %d, not 0", b.BaseOffset())
	case b.Count() <= 0:
		return invalid("batch states %d records", b.Count())
	case int64(b.LastOffsetDelta())+1 != int64(b.Count()):
		return invalid("batch has %d records and %d offsets", b.Count(), int64(b.LastOffsetDelta())+1)
	case b.Control():
		return invalid("clients may not write control records")
	case b.TimestampType() != CreateTime:
		return invalid("producers may not set the timestamp type to append time")
	case b.ProducerID() >= 0 && b.BaseSequence() < 0:
		return invalid("base sequence %d of producer %d is negative", b.BaseSequence(), b.ProducerID())
	case b.ProducerID() >= 0 && b.ProducerEpoch() < 0:
		return invalid("epoch %d of producer %d is negative", b.ProducerEpoch(), b.ProducerID())
	}
	return nil
}

// minimumRecordLength is the length of an empty record. Attributes, two deltas, two null lengths
// and the header count take one byte each.
const minimumRecordLength = 6
