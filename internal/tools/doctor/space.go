package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

const secondsPerDay = 24 * 3600

const (
	remedyForFillingDisk = "Shorten the retention of large topics, move partitions to other brokers, or enlarge the disk."
	remedyForFewInodes   = "Delete topics or the files of other programs, lower retention.ms, or raise segment.bytes and segment.ms. " +
		"If new replicas are offline, restart the broker afterwards."
)

// checkSpace finds disks that are full, or will be within a week. CheckUnresponsive has those that the verdict names.
func checkSpace(spaces []admin.DirSpace, verdict journal.Verdict) Findings {
	var found Findings
	for _, s := range spaces {
		disk := fmt.Sprintf("The disk of broker %d with %s", s.Broker, s.Dir)
		named := func(u journal.UnresponsiveBroker) bool { // its path can be relative
			return u.Full && int32(u.Broker) == s.Broker && strings.HasSuffix(s.Dir, u.Directory)
		}
		if s.FewInodes {
			found.add(Warning, disk+" has few free inodes. Without them it is full, whatever bytes are free.",
				remedyForFewInodes)
		}
		switch {
		case slices.ContainsFunc(verdict, named):
		case s.Full:
			found.add(Critical, disk+" is full: it refuses producers.", journal.RemedyForFullDisk)
		default:
			found.forecast(disk, s.SecondsLeft, journal.RemedyForFullDisk)
		}
	}
	return found
}

// checkClocks finds brokers that hold retention back, and a coordinator whose clock they overrule.
func checkClocks(spaces []admin.DirSpace) (found Findings) {
	named, ensembleAhead := map[int32]bool{}, int64(0)
	for _, s := range spaces {
		if s.EnsembleAheadSeconds != 0 {
			ensembleAhead = s.EnsembleAheadSeconds
		}
		if (s.ClockAheadSeconds == 0 && !s.ClockUnconfirmed) || named[s.Broker] {
			continue
		}
		named[s.Broker] = true
		if s.ClockUnconfirmed {
			found.add(Warning, fmt.Sprintf("Broker %d holds retention by age back for up to an hour: no other broker has confirmed its clock "+
				"since it started, or since the clock jumped.", s.Broker), "Check its clock, and start the other brokers. retention.bytes works meanwhile.")
			continue
		}
		found.add(Warning, fmt.Sprintf("The clock of broker %d is %s the cluster's. It deletes only records that are old by both clocks.",
			s.Broker, aheadText(s.ClockAheadSeconds)), "Correct its clock or, if that is right, the leading coordinator's.")
	}
	if ensembleAhead != 0 {
		found.add(Warning, fmt.Sprintf("The clock of the leading coordinator is %s the brokers'. Retention follows theirs.", aheadText(ensembleAhead)),
			"Correct the clock that is wrong.")
	}
	return found
}

func aheadText(seconds int64) string {
	amount := roughly((time.Duration(seconds) * time.Second).Abs().Round(time.Minute))
	if seconds < 0 {
		return amount + " behind"
	}
	return amount + " ahead of"
}

// checkRepairs finds replicas whose missing or damaged segments wait for room.
func checkRepairs(s *admin.ClusterState) (found Findings) {
	for _, f := range s.Folders {
		if f.RepairRoom > 0 && s.Topic(f.Topic) != nil {
			found.add(Warning, fmt.Sprintf("Broker %d lacks records of %s-%d that another replica has. Its disk cannot spare about %d MB to copy them.",
				f.Broker, f.Topic, f.Partition, (f.RepairRoom+999_999)/1_000_000),
				"Make room on that disk, or move the replica; the broker then continues by itself. Until then these records have fewer copies, "+
					"and consumers stop at them if this broker leads. To give them up on all replicas, use kafka-delete-records.")
		}
	}
	return found.limited()
}

// forecast adds a finding if a disk will be full within a week.
func (f *Findings) forecast(disk string, secondsLeft *int64, remedy string) {
	if secondsLeft == nil || *secondsLeft >= 7*secondsPerDay {
		return
	}
	severity := Note
	if *secondsLeft < secondsPerDay {
		severity = Warning
	}
	f.add(severity, fmt.Sprintf("%s will be full in %s, at its recent rate.", disk, roughly(time.Duration(*secondsLeft)*time.Second)), remedy)
}

// checkEnsembleSpace finds coordinators whose disks are full, or will be within a week.
func checkEnsembleSpace(members []admin.MemberState) Findings {
	const remedy = "Remove other files from the disk, or enlarge it. Deleting znodes frees no space. The coordinator needs no restart."
	var found Findings
	var full []string
	voters, withRoom := 0, 0
	for _, member := range members {
		if member.Full {
			full = append(full, member.Address)
		} else {
			found.forecast("The disk of the coordinator "+member.Address, member.SecondsLeft, remedy)
		}
		if member.Mode != "observer" {
			voters++
			if member.Reached && !member.Full {
				withRoom++
			}
		}
	}
	switch {
	case len(full) == 0:
	case 2*withRoom <= voters:
		found.add(Critical, "These coordinators have full disks, and the ensemble needs them: "+admin.Some(full)+
			". They refuse most writes when half of their reserve is used, and all when it is gone.", remedy)
	default:
		found.add(Warning, "These coordinators have full disks, and stop serving when their reserve is used: "+admin.Some(full)+".", remedy)
	}
	return found
}

func roughly(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	}
	return "less than 2 minutes"
}
