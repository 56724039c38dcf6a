// Package faults provokes failures in the brokers of this process, so that other programs can test
// how they take them. A List has the faults that wait for requests and for writes to a disk. It
// decides what happens to each, and counts. A Broker connects one broker with the list, and can
// pause the broker.
//
// Brokers without faults do not call this package.
package faults

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/wire"
)

// Action is what happens to a request or a write.
type Action string

const (
	Delay        Action = "delay"         // the broker waits before it handles the request
	Refuse       Action = "refuse"        // the broker responds with an error
	Drop         Action = "drop"          // the connection closes instead; the request has no effect
	DropResponse Action = "drop-response" // the connection closes when the request has had its effect
	FullDisk     Action = "full-disk"     // a write of records fails
)

// AnyRequest is Rule.Request for all types of requests.
const AnyRequest int16 = -1

// Rule says what happens to the next Count requests or writes that match.
type Rule struct {
	Action  Action
	Count   int
	Broker  *int   // nil: any
	Request int16  // its API key, or AnyRequest
	Client  string // its client id; "": any
	Topic   string // that the request names, or whose records are written; "": any
	// Partition selects one of Topic; nil: any.
	Partition *int32
	// Group and TransactionalID are those that the request names; "": any.
	Group, TransactionalID string
	Delay                  time.Duration
	Error                  int16 // the code that a refused request gets
}

// Fault is a Rule and the account of its effects.
type Fault struct {
	rule    Rule
	list    *List
	done    int
	did     []string      // the last ones
	ended   chan struct{} // closed by End
	brokers []int         // on which it has taken effect
	// A consumer fetches from several brokers. While the fault delays one of its fetches, the others wait, too.
	heldClient string
	heldUntil  time.Time
}

// accountMax bounds the effects of a fault that are listed.
const accountMax = 100

// Account returns how often the rule has taken effect, and a line for each of the last effects.
func (f *Fault) Account() (done int, did []string) {
	f.list.mu.Lock()
	defer f.list.mu.Unlock()
	return f.done, slices.Clone(f.did)
}

// List has the faults that wait. Any goroutine may call its methods.
type List struct {
	logger *slog.Logger
	// admitting is read-locked from the look at a Fetch until it waits or is answered, so that Add misses none.
	admitting sync.RWMutex

	mu      sync.Mutex      // comes after admitting
	all     []*Fault        // that have not ended
	active  []*Fault        // those of all that have not reached their count, in the order in which they were added
	fetches []*wire.Request // that wait for records, and some that no longer do
	served  []int16         // the API keys that clients may use
}

// NewList returns an empty list. It logs every effect of a fault.
func NewList(logger *slog.Logger) *List {
	return &List{logger: logger}
}

// Add adds a fault. If several match a request, the earliest takes effect, alone.
//
// Fetches that wait are answered first. Otherwise they would take the next records past the fault.
func (l *List) Add(rule Rule) *Fault {
	l.admitting.Lock()
	defer l.admitting.Unlock()
	fault := &Fault{rule: rule, list: l, ended: make(chan struct{})}
	l.mu.Lock()
	l.all, l.active = append(l.all, fault), append(l.active, fault)
	fetches := slices.Clone(l.fetches)
	l.mu.Unlock()
	for _, fetch := range fetches {
		if rule.concerns(fetchKey, fetch.ClientID) {
			fetch.Hurry()
		}
	}
	return fault
}

// End removes the fault. Requests that it delays continue immediately. It returns the brokers on which the
// fault has taken effect.
func (f *Fault) End() (brokers []int) {
	l := f.list
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.all, f); i >= 0 {
		l.all = slices.Delete(l.all, i, i+1)
		l.active = slices.DeleteFunc(l.active, func(other *Fault) bool { return other == f })
		close(f.ended)
	}
	return slices.Clone(f.brokers)
}

// End removes all faults. Delayed requests continue immediately.
func (l *List) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, fault := range l.all {
		close(fault.ended)
	}
	l.all, l.active = nil, nil
}

// request is what rules look at.
type request struct {
	key    int16 // AnyRequest for a write to the disk
	client string
	names  func() *names
}

// take returns the rule for a request or a write, and counts it. ended is closed when the fault has
// to end early.
func (l *List) take(broker int, of request) (rule Rule, ended <-chan struct{}, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, fault := range l.active {
		if !fault.rule.matches(broker, of) {
			continue
		}
		did := fault.rule.describe(broker, of)
		fault.done++
		if fault.rule.Action == Delay && of.key == fetchKey {
			fault.heldClient, fault.heldUntil = of.client, time.Now().Add(fault.rule.Delay)
		}
		if !slices.Contains(fault.brokers, broker) {
			fault.brokers = append(fault.brokers, broker)
		}
		fault.did = append(fault.did[max(0, len(fault.did)+1-accountMax):], did)
		if fault.done == fault.rule.Count {
			l.active = slices.Delete(l.active, i, i+1)
		}
		l.logger.Info("provoked a fault", "fault", fault.rule.Action, "effect", did)
		return fault.rule, fault.ended, true
	}
	for _, fault := range l.all {
		rule = fault.rule
		rule.Delay = time.Until(fault.heldUntil)
		if rule.Delay > 0 && of.key == fetchKey && of.client == fault.heldClient && rule.matches(broker, of) {
			return rule, fault.ended, true
		}
	}
	return Rule{}, nil, false
}

func (r *Rule) matches(broker int, of request) bool {
	return r.isFor(broker) && r.concerns(of.key, of.client) &&
		(r.Topic == "" || slices.Contains(of.names().topics, r.Topic)) &&
		(r.Partition == nil || of.names().partitions[partition{r.Topic, *r.Partition}]) &&
		(r.Group == "" || of.names().groups[r.Group]) &&
		(r.TransactionalID == "" || of.names().transactions[r.TransactionalID])
}

func (r *Rule) isFor(broker int) bool { return r.Broker == nil || *r.Broker == broker }

// registryClient is the client id of the schema registry. It retries, so it would use up a fault unseen.
const registryClient = "schema-registry"

// concerns reports whether the rule is for a type of requests of a client, whatever they name.
func (r *Rule) concerns(key int16, client string) bool {
	anyClient := r.Client == "" && (client != registryClient || r.Topic != "")
	return (r.Action == FullDisk) == (key == AnyRequest) && (r.Request == AnyRequest || r.Request == key) &&
		(anyClient || r.Client == client)
}

// selects reports whether a rule with a topic is for a partition.
func (r *Rule) selects(topic string, number int32) bool {
	return topic == r.Topic && (r.Partition == nil || *r.Partition == number)
}

// topicsShown bounds the topics in a line of the account.
const topicsShown = 3

func (r *Rule) describe(broker int, of request) string {
	topics := of.names().topics
	if r.Partition != nil {
		topics = []string{fmt.Sprintf("%s-%d", r.Topic, *r.Partition)}
	}
	if r.Action == FullDisk {
		return fmt.Sprintf("broker %d: the disk was full for records of %s", broker, topics[0])
	}
	subject := fmt.Sprintf("broker %d: %s of client %q", broker, kmsg.NameForKey(of.key), of.client)
	if len(topics) > 0 {
		subject += " for " + strings.Join(topics[:min(len(topics), topicsShown)], ", ")
	}
	switch r.Action {
	case Delay:
		return fmt.Sprintf("%s waited %v", subject, r.Delay)
	case Refuse:
		return fmt.Sprintf("%s got %s", subject, ErrorName(r.Error))
	case Drop:
		return subject + " was dropped"
	}
	return subject + " took effect, and the response was dropped"
}
