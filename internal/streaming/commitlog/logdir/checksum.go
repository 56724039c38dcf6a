package logdir

import (
	"bytes"
	"errors"
	"hash/crc32"

	"understudy/internal/streaming/cluster"
)

// checksumEntry has the CRC-32 of a checkpoint without this entry. No topic can have its name. Apache's broker ignores
// entries without a log, and drops them when it writes the file. Our versions without tiered storage keep it while they
// change the others. But they sort it to the front, so it is written last, and counts only there.
var checksumEntry = cluster.TopicPartition{Topic: "#checksum"}

func (offsets offsetsByPartition) checksum() cluster.Offset {
	return cluster.Offset(crc32.ChecksumIEEE(encodeOffsets(offsets)))
}

// verify checks and removes the checksumEntry, and reports whether the file had one that counts. data is the file.
func (offsets offsetsByPartition) verify(data []byte) (summed bool, err error) {
	stated, found := offsets[checksumEntry]
	mayBeOutdated := bytes.HasPrefix(data, append(CheckpointHeader(len(offsets)), checksumEntry.Topic...))
	delete(offsets, checksumEntry)
	summed = found && !mayBeOutdated
	if summed && stated != offsets.checksum() {
		return false, errors.New("its checksum is wrong")
	}
	return summed, nil
}
