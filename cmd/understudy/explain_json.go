package main

import (
	"net/netip"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/doctor"
)

// shownElection is an election in JSON: one decision for one or more partitions.
type shownElection struct {
	At         time.Time        `json:"at"`
	Controller cluster.BrokerID `json:"controller"`
	journal.Change
}

// shownState is how a partition is now.
type shownState struct {
	Topic     string             `json:"topic"`
	Partition int32              `json:"partition"`
	Leader    cluster.BrokerID   `json:"leader"` // -1: none
	InSync    []cluster.BrokerID `json:"inSync"`
	Replicas  []cluster.BrokerID `json:"replicas"`
}

// shownHolding is a service address that is not with its owner.
type shownHolding struct {
	Address netip.Addr       `json:"address"`
	Owner   cluster.BrokerID `json:"owner"`
	Holder  cluster.BrokerID `json:"holder"` // -1: none
}

func displaced(overview *journal.Overview) (shown []shownHolding) {
	for _, h := range overview.Displaced {
		shown = append(shown, shownHolding{h.Address.Addr(), h.Owner, h.Holder})
	}
	return shown
}

// shownSick is a broker that is sick now.
type shownSick struct {
	Broker    cluster.BrokerID   `json:"broker"`
	Since     time.Time          `json:"since"`
	Symptom   journal.Symptom    `json:"symptom"`
	Witnesses []cluster.BrokerID `json:"witnesses"`
	Returns   time.Time          `json:"returns,omitzero"` // absent while the symptom lasts
}

func sickBrokers(overview *journal.Overview) (shown []shownSick) {
	for _, b := range overview.Sick {
		shown = append(shown, shownSick{b.Broker, b.Since, b.Symptom, b.Witnesses, b.Until})
	}
	return shown
}

type shownHistory struct {
	Partitions []shownState    `json:"partitions"`
	Elections  []shownElection `json:"elections"` // oldest first
	Displaced  []shownHolding  `json:"displacedAddresses,omitempty"`
	Sick       []shownSick     `json:"sickBrokers,omitempty"`
}

func elections(overview *journal.Overview, states []journal.State, since time.Time) shownHistory {
	shown := shownHistory{[]shownState{}, []shownElection{}, displaced(overview), sickBrokers(overview)}
	for i := range states {
		s := &states[i]
		shown.Partitions = append(shown.Partitions, shownState{s.Partition.Topic, s.Partition.Partition, s.Leader, s.ISR, s.Replicas})
	}
	for _, event := range overview.Events(states) {
		if !event.Wave.At.Before(since) {
			shown.Elections = append(shown.Elections, shownElection{event.Wave.At, event.Wave.Controller, event.Change})
		}
	}
	return shown
}

type shownFailover struct {
	At      time.Time          `json:"at"`
	Brokers []cluster.BrokerID `json:"brokers"` // that stopped leading
	Changes []journal.Change   `json:"changes"`
	InSync  bool               `json:"inSync"` // all replicas of the cluster, now
	// Findings are those of doctor that matter after a failover.
	Findings  doctor.Findings `json:"findings,omitempty"`
	Displaced []shownHolding  `json:"displacedAddresses,omitempty"`
	Sick      []shownSick     `json:"sickBrokers,omitempty"`
}

// lastFailover returns nil if the journal has none.
func lastFailover(overview *journal.Overview, found doctor.Findings) *shownFailover {
	last := overview.LastFailover()
	if last == nil {
		return nil
	}
	return &shownFailover{last.Wave.At, last.Victims, last.Changes, overview.InSync(), found, displaced(overview), sickBrokers(overview)}
}
