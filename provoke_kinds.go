package understudy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
)

// FaultKind is a kind of failure.
type FaultKind string

// The first kinds happen when Provoke is called. They are for Broker or, without it, for the leader
// of Topic and Partition, or for the coordinator of Group or TransactionalID.
const (
	Kill    FaultKind = "kill"    // the broker ends as with kill -9
	Pause   FaultKind = "pause"   // it stands still as after SIGSTOP, and its session expires
	Resume  FaultKind = "resume"  // it continues
	Restart FaultKind = "restart" // it starts; if it still runs, it first stops cleanly
	// MoveLeader makes Broker the leader of Topic and Partition, or any in-sync replica without Broker.
	MoveLeader FaultKind = "move-leader"
	// ExpireSession ends the ZooKeeper session of a broker or, with Session, of any client.
	ExpireSession FaultKind = "expire-session"
	// ExpireTransaction aborts the open transaction of TransactionalID, as its timeout does.
	ExpireTransaction FaultKind = "expire-transaction"
	// StopEnsemble stops the ZooKeeper server: the brokers and all other clients lose their connections to it.
	StopEnsemble  FaultKind = "stop-ensemble"
	StartEnsemble FaultKind = "start-ensemble" // it starts again, with the same address and data
)

// The other kinds happen to the next Count requests of clients that match Request, Client, Topic,
// Partition, Group, TransactionalID and Broker, as far as these are set.
const (
	Delay        FaultKind = "delay"         // the broker waits for Delay before it handles the request
	Refuse       FaultKind = "refuse"        // the broker answers with Error
	Drop         FaultKind = "drop"          // the connection closes, and the request has no effect
	DropResponse FaultKind = "drop-response" // the request has its effect, and the connection closes
	// FullDisk fails the next Count writes of records, of Topic and on Broker, if these are set. The
	// broker then gives up its log directory, and ends if it has no other. Restart starts it again.
	FullDisk FaultKind = "full-disk"
)

// Fault describes a failure for Provoke. Fields that its kind does not use must be empty.
type Fault struct {
	Kind      FaultKind `json:"fault"`
	Broker    int       `json:"broker,omitempty"`
	Topic     string    `json:"topic,omitempty"`
	Partition int       `json:"partition,omitempty"`
	// OnlyPartition makes a fault of requests or writes select Partition although it is 0. JSON needs no such field:
	// it can tell 0 from nothing.
	OnlyPartition bool `json:"-"`
	// OnlyBroker makes a fault select Broker although it is 0, in a cluster with such a broker.
	OnlyBroker bool   `json:"-"`
	Group      string `json:"group,omitempty"` // a consumer group
	// Session is the id of a ZooKeeper session, such as 0x100000000000001.
	Session         string `json:"session,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`
	Request         string `json:"request,omitempty"` // such as Produce or EndTxn
	Client          string `json:"client,omitempty"`  // a client id
	Error           string `json:"error,omitempty"`   // such as NOT_ENOUGH_REPLICAS
	// Delay is delayMs in JSON.
	Delay time.Duration `json:"-"`
	Count int           `json:"count,omitempty"` // 1 if zero
}

// kind says how a kind of fault works.
type kind struct {
	uses []string // the fields that it can have, by their JSON names
	// do makes it happen, and returns what has happened. It is nil for faults that wait.
	do func(c *Cluster, ctx context.Context, fault *Fault) (did string, err error)
}

var (
	ofBroker   = []string{"broker", "topic", "partition", "group", "transactionalId"}
	ofRequests = []string{"broker", "topic", "partition", "group", "transactionalId", "request", "client", "count"}
)

var kinds = map[FaultKind]kind{
	Kill:              {ofBroker, (*Cluster).provokeKill},
	Pause:             {ofBroker, (*Cluster).provokePause},
	Resume:            {[]string{"broker"}, (*Cluster).provokeResume},
	Restart:           {ofBroker, (*Cluster).provokeRestart},
	MoveLeader:        {ofBroker, (*Cluster).provokeMove},
	ExpireSession:     {append([]string{"session"}, ofBroker...), (*Cluster).provokeSessionEnd},
	ExpireTransaction: {[]string{"transactionalId"}, (*Cluster).provokeTransactionEnd},
	StopEnsemble:      {nil, (*Cluster).provokeOutage},
	StartEnsemble:     {nil, (*Cluster).provokeReturn},
	Delay:             {append([]string{"delayMs"}, ofRequests...), nil},
	Refuse:            {append([]string{"error"}, ofRequests...), nil},
	Drop:              {ofRequests, nil},
	DropResponse:      {ofRequests, nil},
	FullDisk:          {[]string{"broker", "topic", "partition", "count"}, nil},
}

// check returns how a fault works, or an error that says what is wrong with it.
func (f *Fault) check() (kind, error) {
	how, found := kinds[f.Kind]
	if !found {
		names := []string{}
		for name := range kinds {
			names = append(names, string(name))
		}
		slices.Sort(names)
		return kind{}, fmt.Errorf("there is no fault %q: give %s", f.Kind, strings.Join(names, ", "))
	}
	set := f.fields()
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if set[name] && !slices.Contains(how.uses, name) {
			return kind{}, fmt.Errorf("the fault %s has no %s; it can have %s", f.Kind, name, cmp.Or(strings.Join(how.uses, ", "), "no field"))
		}
	}
	switch {
	case f.Partition < 0 || f.Partition > math.MaxInt32 || f.selectsPartition() && f.Topic == "":
		return kind{}, fmt.Errorf("partition %d: give a topic, and the number of one of its partitions", f.Partition)
	case f.Count < 0 || f.Count > faultCountMax:
		return kind{}, fmt.Errorf("count %d: give 1 to %d", f.Count, faultCountMax)
	case f.Delay < 0 || f.Delay > faultDelayMax || f.Kind == Delay && f.Delay == 0:
		return kind{}, fmt.Errorf("delayMs %d: give 1 to %d", f.Delay.Milliseconds(), faultDelayMax.Milliseconds())
	case f.Kind == ExpireTransaction && f.TransactionalID == "":
		return kind{}, errors.New("the fault expire-transaction needs a transactionalId")
	}
	return how, nil
}

func (f *Fault) selectsBroker() bool { return f.Broker != 0 || f.OnlyBroker }

func (f *Fault) selectBroker(id int) {
	f.Broker = id
	f.OnlyBroker = id == 0
}

func (f *Fault) selectsPartition() bool { return f.Partition != 0 || f.OnlyPartition }

// fields returns which fields are set, by their JSON names.
func (f *Fault) fields() map[string]bool {
	set := map[string]bool{"delayMs": f.Delay != 0}
	value := reflect.ValueOf(*f)
	for i := range value.NumField() {
		if name, _, _ := strings.Cut(value.Type().Field(i).Tag.Get("json"), ","); name != "fault" && name != "-" {
			set[name] = !value.Field(i).IsZero()
		}
	}
	return set
}
