package standby

import (
	"cmp"
	"fmt"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/statemachine/host"
	"understudy/internal/streaming/txn"
)

// reading is what the coordinators would load from a partition up to an offset. For a topic of clients, it stays empty.
type reading struct {
	groups       group.Stored
	transactions txn.Stored
	next         cluster.Offset
	unreadable   error // the first record that they would pass over, such as one of a later release
}

func newReading() *reading { return &reading{groups: group.NewStored(), transactions: txn.NewStored()} }

// readOn continues a reading up to an offset. If until is not zero, it pauses at that time.
func (r *replica) readOn(in *reading, end cluster.Offset, until time.Time) error {
	reader := map[string]host.Reader{group.Topic: in.groups, txn.Topic: in.transactions}[r.tp.Topic]
	for reader != nil && in.next < end {
		if !until.IsZero() && r.runner.Now().After(until) {
			return waiting(fmt.Sprintf("broker %d is reading the records of groups and transactions", r.ID))
		}
		data, err := r.read(max(in.next, r.log.LocalStartOffset()), readBytes, end)
		if err != nil {
			return err
		}
		if len(data) == 0 {
			break
		}
		for batch, err := range record.All(data) {
			if err != nil {
				return err
			}
			in.next, in.unreadable = batch.NextOffset(), cmp.Or(in.unreadable, host.ReplayBatch(reader, batch))
		}
	}
	in.unreadable = cmp.Or(in.unreadable, in.groups.Finish())
	return nil
}

func (r *replica) readAll() (*reading, error) {
	in := newReading()
	return in, r.readOn(in, r.log.EndOffset(), time.Time{})
}
