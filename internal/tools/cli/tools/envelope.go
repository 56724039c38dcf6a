package tools

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/admin"
)

// Envelope has the parts of a record that a user gives apart from its value. What is nil stays as the record has it.
type Envelope struct {
	Key       []byte
	Partition *int32 // the client needs NamedPartitions
	Headers   []kgo.RecordHeader
}

// AddHeader takes NAME=VALUE.
func (e *Envelope) AddHeader(text string) error {
	name, value, found := strings.Cut(text, "=")
	if !found || name == "" {
		return fmt.Errorf("the header %q is not NAME=VALUE", text)
	}
	e.Headers = append(e.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	return nil
}

// Apply replaces the key and the partition of a record, and adds the headers to its own.
func (e *Envelope) Apply(record *kgo.Record) {
	if e.Key != nil {
		record.Key = e.Key
	}
	if e.Partition != nil {
		record.Partition = *e.Partition
	}
	record.Headers = append(record.Headers, e.Headers...)
}

// NamedPartitions makes a client keep the partition that a record names. For -1, it chooses one by the key.
func NamedPartitions() kgo.Opt {
	return kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(func(topic string) func(*kgo.Record, int) int {
		byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
		return func(record *kgo.Record, partitions int) int {
			if int(record.Partition) >= partitions { // kgo then fails the record, with an error that has no type
				record.Context = context.WithValue(record.Context, partitionCount{}, partitions)
			}
			if record.Partition >= 0 {
				return int(record.Partition)
			}
			return byKey.Partition(record, partitions)
		}
	}))
}

// partitionCount is the key under which the context of a record notes that its topic has too few partitions.
type partitionCount struct{}

// outcomeOf explains the error of a record that a client has returned.
func outcomeOf(record *kgo.Record, err error) error {
	if count, missing := record.Context.Value(partitionCount{}).(int); missing {
		return fmt.Errorf("topic %s has no partition %d: it has %d, which count from 0", record.Topic, record.Partition, count)
	}
	return admin.Outcome(err)
}
