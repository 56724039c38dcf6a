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
		rest, err := eachBatch(ctx, path, math.MaxInt64, func(b record.Batch, position int64) error {
			records, err := recordsOf(b, true)
			if err != nil {
				damage = append(damage, fmt.Errorf("%s: the batch at position %d is left out: %w", path, position, err))
			}
			if b.Transactional() && !b.Control() {
				of := ends[producerIn{filepath.Dir(path), b.ProducerID()}]
				if at, _ := slices.BinarySearchFunc(of, transactionEnd{offset: b.BaseOffset()}, byOffset); at == len(of) {
					undecided, records = undecided+len(records), nil
				} else if !of[at].committed {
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
		})
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if rest > 0 {
			damage = append(damage, fmt.Errorf("%s: the last %d bytes are no whole batch", path, rest))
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

// readTransactionEnds returns the markers of each producer, by their offsets. A damaged one commits nothing.
func readTransactionEnds(ctx context.Context, files []string) (map[producerIn][]transactionEnd, error) {
	ends := map[producerIn][]transactionEnd{}
	for _, path := range slices.Sorted(slices.Values(files)) {
		if filepath.Ext(path) != ".log" {
			return nil, usageError("--json reads only segments (*.log), not " + path)
		}
		_, err := eachBatch(ctx, path, math.MaxInt64, func(b record.Batch, _ int64) error {
			if of := (producerIn{filepath.Dir(path), b.ProducerID()}); b.Control() {
				marker, is, _ := b.Marker()
				ends[of] = append(ends[of], transactionEnd{b.BaseOffset(), is && marker.Type == record.Commit && b.Check() == nil})
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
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
