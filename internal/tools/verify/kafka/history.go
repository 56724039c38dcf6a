package kafka

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"

	"understudy/internal/tools/verify"
)

// The kinds of entries.
const (
	kindSend      = "send"      // a record and its outcome
	kindPosition  = "position"  // a consumer continues at an offset of a partition
	kindPoll      = "poll"      // records that a consumer got from a partition, in its order
	kindCommit    = "commit"    // a group member commits
	kindCommitted = "committed" // a client read a group's committed offset
	kindReadback  = "readback"  // like poll, but by the final read of all partitions
	kindWhole     = "whole"     // a partition has been read back from Start to Offset
	kindEnd       = "end"       // a consumer's position when the run ended
	kindTrouble   = "trouble"   // an error that a client met; no check uses it
)

// The outcomes of a send or commit.
const (
	outcomeOK      = "ok"
	outcomeOpen    = "open"    // no answer, or one that leaves it open
	outcomeRefused = "refused" // certainly not written, or aborted
)

// Entry is one line of a history.
type Entry struct {
	Kind   string `json:"kind"`
	Client string `json:"client"`
	N      int    `json:"n"` // the entry's number among its client's, in order of sending and polling
	At     int64  `json:"at"`
	Return int64  `json:"return,omitempty"`

	Partition string `json:"partition,omitempty"` // topic-number
	Group     string `json:"group,omitempty"`
	Value     string `json:"value,omitempty"`
	Outcome   string `json:"outcome,omitempty"`
	// Ordered means that the producer promises to keep the order of its records.
	Ordered bool `json:"ordered,omitempty"`
	// Transaction is the number of the record's transaction among its client's, from 1 on; 0: none.
	Transaction int      `json:"transaction,omitempty"`
	Start       int64    `json:"start,omitempty"`
	Offset      int64    `json:"offset,omitempty"`
	Offsets     []int64  `json:"offsets,omitempty"`
	Values      []string `json:"values,omitempty"`
	Text        string   `json:"text,omitempty"`
}

// Setting has the parameters in the header of a history.
type Setting struct {
	Topics      []string `json:"topics"`
	Partitions  int      `json:"partitions"`
	Group       string   `json:"group"`
	RecordBytes int      `json:"record_bytes"`
	Runs        int      `json:"runs"` // processes that have recorded this history
	// Transactions means that some producers are transactional, and consumers read committed records.
	Transactions bool `json:"transactions,omitempty"`
}

// History is the record of a run.
type History struct {
	Header  verify.Header
	Setting Setting
	Entries []Entry
}

// Write keeps the history in a file.
func (h *History) Write(path string) error {
	setting, err := json.Marshal(h.Setting)
	if err != nil {
		return err
	}
	h.Header.Setting = setting
	return verify.WriteHistory(path, h.Header, h.Entries)
}

// ReadHistory reads what Write wrote.
func ReadHistory(r io.Reader) (*History, error) {
	header, entries, err := verify.ReadHistory[Entry](r, "kafka")
	if err != nil {
		return nil, err
	}
	h := &History{Header: header, Entries: entries}
	if err := json.Unmarshal(header.Setting, &h.Setting); err != nil {
		return nil, fmt.Errorf("read a history: its setting: %w", err)
	}
	for i := range entries {
		e := &entries[i]
		if len(e.Offsets) != len(e.Values) {
			return nil, fmt.Errorf("read a history: entry %d has %d offsets and %d values", i, len(e.Offsets), len(e.Values))
		}
		if e.Partition == "" && e.Kind != kindTrouble {
			return nil, fmt.Errorf("read a history: entry %d, a %s, names no partition", i, e.Kind)
		}
	}
	return h, nil
}

// recorder collects entries from many goroutines.
type recorder struct {
	clock *verify.Clock
	mu    struct {
		sync.Mutex
		entries []*Entry
		next    map[string]int // of each client
	}
}

// add enters an entry and gives it its number. The caller may complete it with finish.
func (r *recorder) add(e *Entry) *Entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.At == 0 {
		e.At = r.clock.Now()
	}
	e.N = r.mu.next[e.Client]
	r.mu.next[e.Client]++
	r.mu.entries = append(r.mu.entries, e)
	return e
}

// finish completes an entry that was added before its outcome was known.
func (r *recorder) finish(complete func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	complete()
}

// taken returns copies of all entries.
func (r *recorder) taken() []Entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	entries := make([]Entry, len(r.mu.entries))
	for i, e := range r.mu.entries {
		entries[i] = *e
	}
	return entries
}

// String names an entry in a report: who, when, where, what.
func (e *Entry) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s, %s: %s", e.Client, verify.Span(e.At, e.Return), e.Kind)
	if e.Kind != kindSend && e.Kind != kindCommit && e.Return == 0 {
		text.Reset()
		fmt.Fprintf(&text, "%s, %s: %s", e.Client, verify.Seconds(e.At), e.Kind)
	}
	switch e.Kind {
	case kindSend:
		fmt.Fprintf(&text, " %q to %s -> %s", e.Value, e.Partition, e.Outcome)
		if e.Outcome == outcomeOK {
			fmt.Fprintf(&text, " at offset %d", e.Offset)
		}
		if e.Transaction > 0 {
			fmt.Fprintf(&text, ", in transaction %d", e.Transaction)
		}
	case kindPoll, kindReadback:
		fmt.Fprintf(&text, " of %s, %d records", e.Partition, len(e.Offsets))
		if n := len(e.Offsets); n > 0 {
			fmt.Fprintf(&text, " from offset %d to %d", e.Offsets[0], e.Offsets[n-1])
		}
	case kindCommit:
		fmt.Fprintf(&text, " %d of %s for %s -> %s", e.Offset, e.Partition, e.Group, e.Outcome)
	default:
		fmt.Fprintf(&text, " %d of %s", e.Offset, e.Partition)
	}
	if e.Text != "" {
		text.WriteString(" (" + e.Text + ")")
	}
	return text.String()
}
