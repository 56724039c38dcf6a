// Package trial runs a producer and a consumer against a cluster during faults. It measures how
// long each partition went without an acknowledgement, and checks whether acknowledged records were
// lost, duplicated or reordered. Its clients are franz-go, so that the result does not depend on
// our own client code. The demo, the benchmarks, the fault matrix and the interoperability tests
// share it.
//
// Package verify also checks clusters for lost records, for users who want to test theirs. It keeps
// a history of every request, because it has to check sessions, groups and reads as well, and
// because a history can be checked again later. A trial only needs a ledger of its records, and
// can run for hours.
package trial

import (
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
)

// Place is the position of a record.
type Place struct {
	Partition int32
	Offset    int64
}

func (p Place) String() string { return fmt.Sprintf("partition %d offset %d", p.Partition, p.Offset) }

// entry is the state of one record.
type entry struct {
	checksum uint32
	acked    bool
	ackedAt  Place
	read     bool
	readAt   Place
}

// Account summarizes a ledger. Lost, Doubled, Reordered and Corrupted must be zero.
type Account struct {
	Sent         int `json:"sent"`
	Acknowledged int `json:"acknowledged"`
	Read         int `json:"read"`
	Lost         int `json:"lost"`         // acknowledged and never read
	Doubled      int `json:"doubled"`      // extra offsets with a copy of a record
	Reordered    int `json:"out_of_order"` // read after a record of its partition that was sent later
	Corrupted    int `json:"corrupted"`    // read with other bytes than were sent, or at another place than acknowledged
	// Examples names the first few findings.
	Examples []string `json:"examples,omitempty"`
	// Places lists the first few places of the findings, to look them up in the logs.
	Places []Place `json:"-"`
}

// Clean reports whether no record was lost, duplicated, reordered or corrupted.
func (a Account) Clean() bool {
	return a.Lost == 0 && a.Doubled == 0 && a.Reordered == 0 && a.Corrupted == 0
}

// point adds the places of a finding.
func (a *Account) point(places ...Place) {
	const enough = 40
	for _, place := range places {
		if len(a.Places) < enough && !slices.Contains(a.Places, place) {
			a.Places = append(a.Places, place)
		}
	}
}

// Ledger tracks what happened to each record. Records are numbered in the order of sending. Its
// methods may be called concurrently.
type Ledger struct {
	mu         sync.Mutex
	records    []entry
	sightsOf   map[int32]map[int64]int // partition -> offset -> record number
	mismatches []string                // descriptions of reads that do not match what was sent
	corrupt    int
}

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	return &Ledger{sightsOf: map[int32]map[int64]int{}}
}

// Send adds a record that is about to be sent, and returns its number.
func (l *Ledger) Send(value []byte) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, entry{checksum: crc32.ChecksumIEEE(value)})
	return len(l.records) - 1
}

// UnknownOffset is for producers whose acknowledgements promise no place, such as those with acks=0.
const UnknownOffset = -2 // a broker's -1 is an answer, and is checked

// Acknowledge notes that a record was acknowledged.
func (l *Ledger) Acknowledge(number int, partition int32, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	record := &l.records[number]
	record.acked, record.ackedAt = true, Place{partition, offset}
}

// Read notes that a record was read. Reading the same offset again, for example after a rebalance,
// changes nothing.
func (l *Ledger) Read(number int, value []byte, partition int32, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if number < 0 || number >= len(l.records) {
		l.noteMismatch(fmt.Sprintf("partition %d offset %d holds record %d, which was never sent", partition, offset, number))
		return
	}
	record := &l.records[number]
	if crc32.ChecksumIEEE(value) != record.checksum {
		l.noteMismatch(fmt.Sprintf("record %d was read with other bytes than were sent, partition %d offset %d", number, partition, offset))
	}
	offsets := l.sightsOf[partition]
	if offsets == nil {
		offsets = map[int64]int{}
		l.sightsOf[partition] = offsets
	}
	if before, seen := offsets[offset]; seen && before != number {
		l.noteMismatch(fmt.Sprintf("partition %d offset %d was read as record %d and as record %d", partition, offset, before, number))
	}
	offsets[offset] = number
	if !record.read {
		record.read, record.readAt = true, Place{partition, offset}
	}
}

func (l *Ledger) noteMismatch(text string) {
	l.corrupt++
	if len(l.mismatches) < 5 {
		l.mismatches = append(l.mismatches, text)
	}
}

// Forget drops all reads, so that every acknowledged record must be read again. This finds records
// that were lost after they had been read. Call Account before, because its findings are dropped,
// too.
func (l *Ledger) Forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.records {
		l.records[i].read = false
	}
	l.sightsOf = map[int32]map[int64]int{}
	l.mismatches, l.corrupt = nil, 0
}

// Outstanding counts acknowledged records that were not read yet.
func (l *Ledger) Outstanding() int { return len(l.Unread()) }

// Unread returns the numbers of the acknowledged records that were not read yet.
func (l *Ledger) Unread() (numbers []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number := range l.records {
		if l.records[number].acked && !l.records[number].read {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// Account summarizes the ledger.
func (l *Ledger) Account() Account {
	l.mu.Lock()
	defer l.mu.Unlock()
	account := Account{Sent: len(l.records), Corrupted: l.corrupt, Examples: slices.Clone(l.mismatches)}
	example := func(format string, args ...any) {
		if len(account.Examples) < 10 {
			account.Examples = append(account.Examples, fmt.Sprintf(format, args...))
		}
	}
	for number := range l.records {
		record := &l.records[number]
		if record.acked {
			account.Acknowledged++
		}
		if record.read {
			account.Read++
		}
		switch {
		case record.acked && !record.read:
			account.Lost++
			example("record %d was acknowledged at %v and never read", number, record.ackedAt)
			account.point(record.ackedAt)
		case record.ackedAt.Offset == UnknownOffset:
		case record.acked && l.sightsOf[record.ackedAt.Partition][record.ackedAt.Offset] != number:
			account.Corrupted++
			example("record %d was acknowledged at %v and read at %v", number, record.ackedAt, record.readAt)
			account.point(record.ackedAt, record.readAt)
		}
	}
	l.accountOrder(&account, example)
	return account
}

// accountOrder checks each partition in offset order. The producer sends in order, so record
// numbers must grow, and each must occur once.
func (l *Ledger) accountOrder(account *Account, example func(string, ...any)) {
	seen := make(map[int]Place, len(l.records))
	for partition, offsets := range l.sightsOf {
		ordered := make([]int64, 0, len(offsets))
		for offset := range offsets {
			ordered = append(ordered, offset)
		}
		slices.Sort(ordered)
		highest := -1
		for _, offset := range ordered {
			number := offsets[offset]
			if first, again := seen[number]; again {
				account.Doubled++
				example("record %d is at %v and at %v", number, first, Place{partition, offset})
				account.point(first, Place{partition, offset})
				continue
			}
			seen[number] = Place{partition, offset}
			if number < highest {
				account.Reordered++
				example("record %d comes after record %d, %v", number, highest, Place{partition, offset})
				account.point(Place{partition, offset})
			}
			highest = max(highest, number)
		}
	}
}
