package logdir

import (
	"errors"
	"hash/crc32"

	"understudy/internal/streaming/cluster"
)

// checksumEntry has the CRC-32 of a checkpoint without this entry. No topic can have its name. Apache's broker ignores
// entries without a log, and drops them when it writes the file, so the checksum is never outdated.
var checksumEntry = cluster.TopicPartition{Topic: "#checksum"}

func (offsets offsetsByPartition) checksum() cluster.Offset {
	return cluster.Offset(crc32.ChecksumIEEE(encodeOffsets(offsets)))
}

// verify checks and removes the checksumEntry, if there is one.
func (offsets offsetsByPartition) verify() error {
	stated, summed := offsets[checksumEntry]
	delete(offsets, checksumEntry)
	if summed && stated != offsets.checksum() {
		return errors.New("its checksum is wrong")
	}
	return nil
}

// Protect gives the file a checksum from its next write on.
func (c *OffsetCheckpoint) Protect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.summed, c.dirty = true, c.dirty || !c.summed
}

func (c *OffsetCheckpoint) protected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.summed
}
