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
	evidence := map[Symptom]string{
		LateAnswers: "its answers are late", LateProbes: "its large answers are late, or do not arrive", SlowDisk: "its disk is slow",
	}[s.Symptom]
	text := fmt.Sprintf("Broker %d has been sick since %s UTC: brokers %s find that %s, unlike with other brokers.",
		s.Broker, s.Since.UTC().Format(time.DateTime), ids(s.Witnesses), evidence)
	if s.Until.IsZero() {
		return text
	}
	return text + fmt.Sprintf(" That has ended, and it returns at %s UTC.", s.Until.UTC().Format(time.DateTime))
}

// Remedy says what to do.
func (s *SickBroker) Remedy() string {
	where := map[Symptom]string{
		LateAnswers: "Check its machine for lost packets, and for a lack of processor time or memory.",
		LateProbes:  "Check the speed and the MTU of its network link.",
		SlowDisk:    "Check its disks.",
	}[s.Symptom]
	return where + " It hands over its leaders, and returns by itself some time after the repair."
}

// Sickness has the sick brokers, ordered by id. It is never changed.
type Sickness []SickBroker

// Of returns the entry of a broker's registration, nil if that one is well.
func (s Sickness) Of(epoch cluster.BrokerEpoch) *SickBroker {
	if at := slices.IndexFunc(s, func(b SickBroker) bool { return b.Epoch == epoch }); at >= 0 {
		return &s[at]
	}
	return nil
}
