package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"time"

	"understudy/internal/tools/fleet"
)

const copiesEvery = 50 * time.Millisecond

var valuePattern = regexp.MustCompile(`<\d+:\d+>`)

// copies knows which replicas have had each record of an uncompressed partition. It follows their segments, because
// a follower that was ahead of the new leader truncates without a trace.
type copies struct {
	mu      sync.Mutex
	holders map[string]map[int]bool // by value; the ids of brokers
	read    map[string]int64        // by segment
}

func watchCopies(ctx context.Context, tp topicPartition, replicas fleet.Nodes) *copies {
	c := &copies{holders: map[string]map[int]bool{}, read: map[string]int64{}}
	go func() {
		for fleet.Sleep(ctx, copiesEvery) == nil {
			for _, node := range replicas {
				segments, _ := filepath.Glob(filepath.Join(node.DataDir(), fmt.Sprint(tp.topic, "-", tp.partition), "*.log"))
				for _, segment := range segments {
					c.follow(node.ID, segment)
				}
			}
		}
	}()
	return c
}

// follow notes the new records of a segment. What cannot be read excuses nothing.
func (c *copies) follow(broker int, segment string) {
	const overlap = 16 // a value may have been written in part
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(segment)
	if err != nil || info.Size() == c.read[segment] {
		return
	}
	file, err := os.Open(segment)
	if err != nil {
		return
	}
	defer file.Close()
	from := max(0, c.read[segment]-overlap)
	if info.Size() < c.read[segment] { // it was truncated
		from = 0
	}
	added, _ := io.ReadAll(io.NewSectionReader(file, from, info.Size()-from))
	c.read[segment] = from + int64(len(added))
	for _, value := range valuePattern.FindAll(added, -1) {
		if c.holders[string(value)] == nil {
			c.holders[string(value)] = map[int]bool{}
		}
		c.holders[string(value)][broker] = true
	}
}

// lagged reports whether the leader and a follower have had a record, but not all of some replicas.
func (c *copies) lagged(value string, replicas int) bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.holders[value]) > 1 && len(c.holders[value]) < replicas
}
