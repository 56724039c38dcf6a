package tools

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// dumpCommitted prints the records of segments, without those that a transaction has not committed there: sent again, they
// would be visible to all. It continues after damage, and fails at the end.
func dumpCommitted(ctx context.Context, terminal Terminal, files []string) error {
	ends, err := readTransactionEnds(ctx, files)
	if err != nil {
		return err
	}
	var damage []error
	encoder, undecided := json.NewEncoder(terminal.Out), 0
	for _, path := range files {
		partition := partitionOf(path)
		invalid := func(bytes invalidBytes) {
			if bytes.atEnd {
				damage = append(damage, fmt.Errorf("%s: the last %d bytes are no whole batch", path, bytes.count))
			} else {
				damage = append(damage, fmt.Errorf("%s: %d bytes at position %d are no whole batch", path, bytes.count, bytes.position))
			}
		}
		err := eachBatch(ctx, path, math.MaxInt64, func(b record.Batch, position int64) error {
			records, err := recordsOf(b, true)
			if err != nil {
				damage = append(damage, fmt.Errorf("%s: the batch at position %d is left out: %w", path, position, err))
			}
			if b.Transactional() && !b.Control() {
				committed, known := ends.outcome(filepath.Dir(path), b)
				if !known {
					undecided += len(records)
				}
				if !committed {
					records = nil
				}
			}
			for i := 0; i < len(records) && !b.Control(); i++ {
				records[i].Topic, records[i].Partition = partition.Topic, partition.Partition
				if err := encoder.Encode(showRecord(records[i], nil, nil)); err != nil {
					return err
				}
			}
			return nil
		}, invalid)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if undecided > 0 {
		fmt.Fprintf(terminal.Err, "WARN: records that are left out, because their transactions do not end in these files: %d. "+
			"--print-data-log without --json shows them.\n", undecided)
	}
	return errors.Join(damage...)
}

type producerIn struct {
	folder string
	id     int64
}

type transactionEnd struct {
	offset    cluster.Offset
	committed bool
}

func byOffset(a, b transactionEnd) int { return cmp.Compare(a.offset, b.offset) }

// transactionEnds has the markers of each producer, by their offsets. A damaged one commits nothing.
type transactionEnds struct {
	markers map[producerIn][]transactionEnd
	// afterInvalid has, by folder, the offsets of the batches that follow invalid bytes. Those may have had any marker.
	afterInvalid map[string][]cluster.Offset
}

// outcome returns how the transaction of a batch has ended.
func (e transactionEnds) outcome(folder string, b record.Batch) (committed, known bool) {
	markers := e.markers[producerIn{folder, b.ProducerID()}]
	at, _ := slices.BinarySearchFunc(markers, transactionEnd{offset: b.BaseOffset()}, byOffset)
	if at == len(markers) {
		return false, false
	}
	hidesEarlier := func(offset cluster.Offset) bool { return b.BaseOffset() < offset && offset <= markers[at].offset }
	known = !slices.ContainsFunc(e.afterInvalid[folder], hidesEarlier)
	return known && markers[at].committed, known
}

func readTransactionEnds(ctx context.Context, files []string) (transactionEnds, error) {
	ends := transactionEnds{map[producerIn][]transactionEnd{}, map[string][]cluster.Offset{}}
	followsInvalid := map[string]bool{}
	for _, path := range slices.Sorted(slices.Values(files)) {
		if filepath.Ext(path) != ".log" {
			return ends, usageError("--json reads only segments (*.log), not " + path)
		}
		folder := filepath.Dir(path)
		err := eachBatch(ctx, path, math.MaxInt64, func(b record.Batch, _ int64) error {
			if followsInvalid[folder] {
				ends.afterInvalid[folder] = append(ends.afterInvalid[folder], b.BaseOffset())
				followsInvalid[folder] = false
			}
			if of := (producerIn{folder, b.ProducerID()}); b.Control() {
				marker, is, _ := b.Marker()
				ends.markers[of] = append(ends.markers[of], transactionEnd{b.BaseOffset(), is && marker.Type == record.Commit && b.Check() == nil})
			}
			return nil
		}, func(invalidBytes) { followsInvalid[folder] = true })
		if err != nil {
			return ends, fmt.Errorf("%s: %w", path, err)
		}
	}
	return ends, nil
}

// partitionOf returns the partition whose folder has a segment, also one that was kept aside. Its number is -1 if the
// segment is elsewhere.
func partitionOf(path string) cluster.TopicPartition {
	whole, _ := filepath.Abs(path) // "" matches nothing
	folder := filepath.Dir(whole)
	if regexp.MustCompile(`^truncated-[^-]+(-+\d+){3}`).MatchString(filepath.Base(folder)) {
		folder = filepath.Dir(folder)
	}
	parts := regexp.MustCompile(`^(.+)-(\d{1,9})(\.\w+-(stray|delete|future))?$`).FindStringSubmatch(filepath.Base(folder))
	if parts == nil {
		return cluster.TopicPartition{Partition: -1}
	}
	number, _ := strconv.Atoi(parts[2]) // the pattern has checked it
	return cluster.TopicPartition{Topic: parts[1], Partition: int32(number)}
}
