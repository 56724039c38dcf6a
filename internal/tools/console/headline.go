package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

// headline says what matters most about the cluster, and what to do.
type headline struct {
	Class   string // good, warning or bad
	Text    string
	Records string // what is known about lost records, in addition to Text
	// Finding has the remedy. Its Problem is empty if that is Text.
	doctor.Finding
	Others doctor.Findings
}

// Lines returns the text with a line for each sentence.
func (h *headline) Lines() string { return strings.ReplaceAll(h.Text, ". ", ".\n") }

// headline returns nil if the state of the cluster is not known.
func (s *snapshot) headline() *headline {
	if s.errs[clusterPart] != nil {
		return nil
	}
	past, doubt := s.history, "the journal of the coordinators cannot be read" // the members say why
	if s.errs[historyPart] == nil {
		doubt = past.doubt
	}
	// The notes are about the members that doctor was given.
	more := slices.DeleteFunc(doctor.CheckEnsemble(s.members), func(f doctor.Finding) bool { return f.Severity == doctor.Note })
	if past != nil {
		more = slices.Concat(more, doctor.CheckUnresponsive(past.unresponsive), doctor.CheckSick(past.sick),
			doctor.CheckConnections(past.unreachable, past.unresponsive, past.sick), past.brokenLinks, doctor.CheckServiceAddresses(past.displaced))
	}
	lossy := past.events(s.sees(), topMax, func(e *event) bool { return e.Rule.Lossy() && time.Since(e.At) < journal.Recent })
	for _, e := range lossy {
		more = append(more, doctor.CheckElection(s.cluster.ClusterState, e.At, e.Change))
	}
	return s.cluster.headline(more, doubt)
}

// headline takes the findings that are not from the brokers, and the journal's doubt that its elections have kept
// all records.
func (c *clusterView) headline(more doctor.Findings, doubt string) *headline {
	// The text about a sick broker changes, and the brokers' version can be older than the ensemble's.
	toldSick := slices.ContainsFunc(more, func(f doctor.Finding) bool { return f.Kind == doctor.Sick })
	told := func(f doctor.Finding) bool {
		return f.Kind == doctor.BrokerDown || f.Kind == doctor.Sick && toldSick || slices.Contains(more, f)
	}
	findings := slices.Concat(more, slices.DeleteFunc(slices.Clone(c.findings), told)).Sorted()
	h := &headline{Class: "good", Text: c.summary(), Others: findings}
	promote := func(class string, at int) {
		h.Class, h.Finding, h.Others = class, findings[at], slices.Delete(slices.Clone(findings), at, at+1)
	}
	// Other warnings are about what may happen. They follow the headline, and do not mark every page.
	urgent := slices.IndexFunc(findings, func(f doctor.Finding) bool {
		return f.Severity == doctor.Critical ||
			f.Severity == doctor.Warning && (f.Kind == doctor.RecordsLost || f.Kind == doctor.ReadersHindered || f.Kind == doctor.Closed ||
				f.Kind == doctor.Sick || slices.Contains(more, f))
	})
	if urgent < 0 && c.trouble != (trouble{}) && len(findings) > 0 && findings[0].Severity == doctor.Warning {
		urgent = 0
	}
	critical := urgent >= 0 && findings[urgent].Severity == doctor.Critical
	closed := slices.IndexFunc(findings, func(f doctor.Finding) bool { return f.Kind == doctor.Closed })
	switch down := c.down(); {
	case len(c.Brokers) == 0 && c.partitions == 0: // an ensemble without Kafka
		h.Others = more
	case len(c.Brokers) == 0:
		*h = headline{Class: "bad", Text: "No broker runs, so clients can neither write nor read.", Others: more}
		h.Remedy = "Start " + admin.BrokerList(down) + ". The records are on their disks."
	case len(down) > 0:
		h.Text, h.Records = c.outage(down, findings.ShowLoss(), doubt)
		if critical {
			promote("bad", urgent)
			break
		}
		if h.Class, h.Remedy = "warning", doctor.DownRemedy; len(down) > 1 {
			h.Remedy = "For each of them: " + h.Remedy
		}
	case urgent >= 0:
		if promote("warning", urgent); critical {
			h.Class = "bad"
		}
		h.Text, h.Problem = h.Problem, ""
	case closed >= 0:
		promote("good", closed)
	case c.health == nil && !c.partial:
		h.Records = "The brokers have not been examined yet: their addresses, disks and lost records, and what this user may not see."
	}
	return h
}

// summary counts the partitions that are not well.
func (c *clusterView) summary() string {
	switch all := count(c.partitions); {
	case c.partitions == 0 && !c.Sight.Whole():
		return "There are no topics that this user may see."
	case c.partitions == 0:
		return "There are no topics yet."
	case !c.Sight.Whole() && c.trouble == trouble{}:
		return fmt.Sprintf("The %s partitions that this user may see have a leader, and their replicas are in sync.", all)
	case !c.Sight.Whole() && c.trouble.Leaderless == 0:
		return fmt.Sprintf("The %s partitions that this user may see have a leader. %s.", all, underReplicated(c.trouble.Behind))
	case c.trouble.Leaderless > 0:
		return fmt.Sprintf("%s of %s partitions have no leader.", count(c.trouble.Leaderless), all)
	case c.trouble.Behind > 0:
		return fmt.Sprintf("All %s partitions have a leader. %s.", all, underReplicated(c.trouble.Behind))
	default:
		return fmt.Sprintf("All %s partitions have a leader, and all replicas are in sync.", all)
	}
}

// outage says since when brokers are down, and what that means for the records.
func (c *clusterView) outage(down []int32, lost bool, doubt string) (text, records string) {
	is := " is down"
	if len(down) > 1 {
		is = " are down"
	}
	text = capital(admin.BrokerList(down)) + is
	times := make([]time.Time, len(down))
	for i, id := range down {
		times[i] = c.downSince[id]
	}
	if !slices.ContainsFunc(times, time.Time.IsZero) {
		text += " since " + clock(slices.MaxFunc(times, time.Time.Compare))
	}
	text += ". "
	switch {
	case c.trouble.Leaderless > 0:
		doubt = "only the brokers that had the partitions without a leader know that"
	case c.unclean: // the journal may not have the latest election yet
		doubt = "unclean.leader.election.enable is true"
	case doubt != "":
	case c.health == nil:
		doubt = "the brokers have not been examined"
	case slices.ContainsFunc(c.findings, func(f doctor.Finding) bool { return f.Kind == doctor.Incomplete }):
		doubt = "the checks are incomplete"
	}
	switch {
	case lost:
		text += "Acknowledged records may be lost; "
	case doubt != "":
		records = "Whether acknowledged records are lost is not known: " + doubt + "."
	default:
		text += "Nothing written with acks=all is lost; "
		records = "With acks=1, the last records of a leader that went down may be lost."
	}
	if c.trouble.Leaderless > 0 {
		return text + partitionsHave(c.trouble.Leaderless) + " no leader.", records
	}
	return text + underReplicated(c.trouble.Behind) + ".", records
}

func underReplicated(number int) string {
	if number == 1 {
		return "1 partition is under-replicated"
	}
	return count(number) + " partitions are under-replicated"
}

func partitionsHave(number int) string {
	if number == 1 {
		return "1 partition has"
	}
	return count(number) + " partitions have"
}
