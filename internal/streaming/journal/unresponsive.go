package journal

import (
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// Silence is a witness's report that a broker does not answer. A broker reports itself if one of its log
// directories does not answer, or is full.
type Silence struct {
	Witness     cluster.BrokerID    `json:"witness"`
	Broker      cluster.BrokerID    `json:"broker"`
	BrokerEpoch cluster.BrokerEpoch `json:"broker_epoch"`
	Since       time.Time           `json:"since"`
	Directory   string              `json:"directory,omitempty"`
	Full        cluster.Replicas    `json:"full,omitempty"` // those in full directories; "": the directory hangs
	// Follower is set if the report only shows a broken link, and does not count for the verdict: it is not from one of the
	// broker's witnesses, or from one that is cut off itself.
	Follower bool `json:"follower,omitempty"`
	// Also has the ids of more brokers beyond broken links, with commas. It means their registrations up to AsOf. See Pack.
	Also string              `json:"also,omitempty"`
	AsOf cluster.BrokerEpoch `json:"as_of_broker_epoch,omitempty"`
	// Symptom is set if the broker answers, but is much slower than others. The report is then neither a vote nor a link.
	// Until is when it ends, unless the symptom returns.
	Symptom Symptom   `json:"symptom,omitempty"`
	Until   time.Time `json:"until,omitzero"`
}

// Same reports whether two reports are the same znode.
func (s Silence) Same(other Silence) bool {
	sameEnds := s.Witness == other.Witness && s.BrokerEpoch == other.BrokerEpoch
	sameLinks := s.Follower == other.Follower && s.Also == other.Also && s.AsOf == other.AsOf
	sameSymptom := s.Symptom == other.Symptom && s.Until.UnixMilli() == other.Until.UnixMilli()
	return sameEnds && sameLinks && sameSymptom && s.Full == other.Full
}

// Confirmation is a broker's report that no ping has reached it since it was found silent. It has the form of a
// broken link from the broker to itself, which older versions ignore.
func Confirmation(id cluster.BrokerID, epoch cluster.BrokerEpoch) Silence {
	return Silence{Witness: id, Broker: id, BrokerEpoch: epoch, Follower: true}
}

// UnresponsiveBroker is a registered broker that must not lead, although its session lives. If its disk is full,
// it answers after all, and still leads where no other replica can.
type UnresponsiveBroker struct {
	Broker    cluster.BrokerID    `json:"broker"`
	Epoch     cluster.BrokerEpoch `json:"broker_epoch"`
	Since     time.Time           `json:"since"`
	Witnesses []cluster.BrokerID  `json:"witnesses,omitempty"` // that do not hear it; none: its disk hangs or is full
	Directory string              `json:"directory,omitempty"`
	Full      bool                `json:"full,omitempty"`
	Replicas  cluster.Replicas    `json:"-"` // those in full directories
	// KeepsLeaders is set for Apache's broker, which could not learn that it was replaced. It only leaves the ISRs that it
	// follows, and keeps its groups and other partitions.
	KeepsLeaders bool `json:"keeps_groups,omitempty"`
}

// Cause returns why the broker's leaderships end.
func (u *UnresponsiveBroker) Cause() Cause {
	if u.Full {
		return DiskFull
	}
	if len(u.Witnesses) == 0 {
		return DiskHung
	}
	return Silent
}

func (u *UnresponsiveBroker) String() string {
	since := u.Since.UTC().Format(time.DateTime)
	if u.Full {
		return fmt.Sprintf("The disk of broker %d (%s) has been full since %s UTC: it refuses producers.", u.Broker, u.Directory, since)
	}
	if u.Cause() == DiskHung {
		return fmt.Sprintf("The disk of broker %d (%s) has not answered since %s UTC.", u.Broker, u.Directory, since)
	}
	return fmt.Sprintf("Broker %d has not answered brokers %s since %s UTC, although its session lives.", u.Broker, ids(u.Witnesses), since)
}

// RemedyForFullDisk says how to make room.
const RemedyForFullDisk = "Lower retention.ms or retention.bytes of large topics, delete topics, move replicas, or enlarge the disk. " +
	RemedyForTieredDisk + " " +
	"retention.bytes frees only whole segments (segment.bytes), and nothing in compacted topics. " +
	"Commits of offsets continue only while the reserve lasts. " +
	"Delete only the files of other programs by hand. Only offline replicas need a restart."

// RemedyForTieredDisk belongs to each advice to lower a retention.
const RemedyForTieredDisk = "For tiered topics, make sure that the store works, and lower only local.retention.ms or " +
	"local.retention.bytes: their total retention gives up all remote records before it frees a byte."

// RemedyForCutOff follows the advice to start a broker. One that is cut off loses its registration, too.
const RemedyForCutOff = "A broker that still runs is frozen or cut off from the coordinators: check its machine and network."

// Remedy says what to do.
func (u *UnresponsiveBroker) Remedy() string {
	if u.Full {
		return RemedyForFullDisk
	}
	if u.Cause() == DiskHung {
		return "Check that disk. The broker returns by itself when the write ends, unless it was told to stop."
	}
	remedy := "Check its machine, and the network and firewalls between the brokers. It returns by itself when it answers."
	if u.KeepsLeaders {
		remedy += " As Apache's broker, it keeps the partitions that it leads until its session ends. If you stop it, a partition moves " +
			"only to an in-sync replica that has not restarted since the fault began. Its other partitions then have no leader, " +
			"or can lose records, so repair the broker first if you can."
	}
	return remedy
}

// TroubleTag is a tagged field of Metadata. In a request it has no value, and asks for Trouble. The response has that as
// JSON, if there is any. So tools know it without a connection to the ensemble. Only a user who may describe the cluster
// learns the directories.
const TroubleTag = 10010

// Trouble is what a broker knows of silent faults.
type Trouble struct {
	Unresponsive Verdict  `json:"unresponsive,omitempty"`
	Sick         Sickness `json:"sick,omitempty"`
	Isolated     bool     `json:"isolated,omitempty"` // the broker itself is, so its metadata are outdated
}

// Verdict has the unresponsive brokers, ordered by id. It is never changed.
type Verdict []UnresponsiveBroker

// Of returns the entry of a broker's registration, nil if that one responds.
func (v Verdict) Of(epoch cluster.BrokerEpoch) *UnresponsiveBroker {
	if at := slices.IndexFunc(v, func(u UnresponsiveBroker) bool { return u.Epoch == epoch && !u.Full }); at >= 0 {
		return &v[at]
	}
	return nil
}

// Describe returns a sentence for each broker that is silent, or whose disk hangs.
func (v Verdict) Describe() (sentences []string) {
	for i := range v {
		if !v[i].Full {
			sentences = append(sentences, v[i].String())
		}
	}
	return sentences
}

// Full returns the replicas that the broker with a registration has in full directories, if it responds.
func (v Verdict) Full(epoch cluster.BrokerEpoch) cluster.Replicas {
	if at := slices.IndexFunc(v, func(u UnresponsiveBroker) bool { return u.Epoch == epoch }); at >= 0 {
		return v[at].Replicas
	}
	return ""
}
