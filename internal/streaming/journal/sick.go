package journal

import (
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// Symptom is what makes a broker seem sick to a witness.
type Symptom string

// The symptoms.
const (
	LateAnswers Symptom = "late-answers" // to pings: its machine loses packets, or lacks processor time
	LateProbes  Symptom = "late-probes"  // only large answers are late: its link is narrow, or drops large packets
	SlowDisk    Symptom = "slow-disk"
)

// Evidence describes a symptom of a broker.
func (s Symptom) Evidence() string {
	switch s {
	case LateAnswers:
		return "its answers are late"
	case LateProbes:
		return "its large answers are late, or do not arrive"
	case SlowDisk:
		return "its disk is slow"
	}
	return fmt.Sprintf("it has the symptom %q", string(s)) // from a later version
}

// SickBroker is a responsive broker that is much slower than its peers. It leads only where no other replica can, and
// joins only the ISRs that need it.
type SickBroker struct {
	Broker    cluster.BrokerID    `json:"broker"`
	Epoch     cluster.BrokerEpoch `json:"broker_epoch"`
	Since     time.Time           `json:"since"`
	Witnesses []cluster.BrokerID  `json:"witnesses"`
	Symptom   Symptom             `json:"symptom"`
	// Until is when it returns, unless it relapses. It is zero while the symptom lasts.
	Until time.Time `json:"until,omitzero"`
}

func (s *SickBroker) String() string {
	text := fmt.Sprintf("Broker %d has been sick since %s UTC: brokers %s find that %s, unlike with other brokers.",
		s.Broker, s.Since.UTC().Format(time.DateTime), and(s.Witnesses), s.Symptom.Evidence())
	if s.Until.IsZero() {
		return text
	}
	return text + fmt.Sprintf(" That has ended, and it returns at %s UTC.", s.Until.UTC().Format(time.DateTime))
}

// Remedy says what to do.
func (s *SickBroker) Remedy() string {
	where := "Check its machine for lost packets, a narrow link, and a lack of processor time or memory."
	switch s.Symptom {
	case LateProbes:
		where = "Check its network link for lost packets, its speed and its MTU."
	case SlowDisk:
		where = "Check its disks."
	}
	return where + " It hands over its leaders. After the repair it returns by itself, later with each relapse."
}

// Sickness has the sick brokers, ordered by id. It is never changed.
type Sickness []SickBroker

// Has reports whether a broker is sick.
func (s Sickness) Has(id cluster.BrokerID) bool {
	return slices.ContainsFunc(s, func(b SickBroker) bool { return b.Broker == id })
}

// Of returns the entry of a broker's registration, nil if that one is well.
func (s Sickness) Of(epoch cluster.BrokerEpoch) *SickBroker {
	if at := slices.IndexFunc(s, func(b SickBroker) bool { return b.Epoch == epoch }); at >= 0 {
		return &s[at]
	}
	return nil
}
