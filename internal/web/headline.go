package web

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/internal/admin"
)

// headline says what matters most about the cluster, and what to do.
type headline struct {
	Class   string // good, warning or bad
	Text    string
	Detail  string
	Remedy  string
	Command string // that does it
	Others  admin.Findings
}

// Lines returns the text with a line for each sentence.
func (h *headline) Lines() string { return strings.ReplaceAll(h.Text, ". ", ".\n") }

// lossShown is how long the headline tells of an election that may have lost records.
const lossShown = 24 * time.Hour

// headline returns nil if the state of the cluster is not known.
func (v *viewer) headline(ctx context.Context) *headline {
	s, err := v.current(ctx)
	if err != nil {
		return nil
	}
	v.ensemble.members.begin(ctx)
	past, _ := v.ensemble.history.get(ctx)    // the members say why there is none
	members, _ := v.ensemble.members.get(ctx) // a cluster may have none
	// The notes are about the members that doctor was given.
	more := slices.DeleteFunc(admin.CheckEnsemble(members), func(f admin.Finding) bool { return f.Severity == admin.Note })
	if past != nil {
		more = append(more, admin.CheckConnections(past.unreachable)...)
	}
	lossy := past.events(v.sees(ctx, s), 1, func(e *event) bool { return e.Rule.Lossy() && time.Since(e.At) < lossShown })
	return s.headline(more, lossy)
}

// headline takes the findings that are not from the brokers, and the elections that may have lost records.
func (s *clusterSnapshot) headline(more admin.Findings, lossy []event) *headline {
	var losses admin.Findings
	for _, e := range lossy {
		losses = append(losses, admin.Finding{
			Severity: admin.Warning, Problem: fmt.Sprintf("The election at %s may have lost acknowledged records of %s.", clock(e.At), e.Names()),
			Remedy: "Let the producers send again what they wrote before that time. This tells what happened:", Command: "understudy explain TOPIC",
		})
	}
	findings := slices.Concat(losses, more, s.findings).Sorted()
	findings = slices.DeleteFunc(findings, func(f admin.Finding) bool { return f.Remedy == admin.DownRemedy })
	h := &headline{Class: "good", Text: s.summary(), Others: findings}
	worst := admin.Finding{Severity: admin.Note}
	if len(findings) > 0 {
		worst = findings[0]
	}
	switch down := s.down(); {
	case len(s.Brokers) == 0 && s.partitions == 0: // an ensemble without Kafka
		h.Others = more
	case len(s.Brokers) == 0:
		*h = headline{Class: "bad", Text: "No broker runs, so clients can neither write nor read.", Others: slices.Concat(losses, more),
			Remedy: "Start " + admin.BrokerList(down) + ". The records are on disk."}
	case len(down) > 0 && worst.Severity == admin.Critical:
		*h = headline{"bad", s.outage(down, len(lossy) > 0), worst.Problem, worst.Remedy, worst.Command, findings[1:]}
	case len(down) > 0:
		h.Class, h.Text, h.Remedy = "warning", s.outage(down, len(lossy) > 0), admin.DownRemedy
		if len(down) > 1 {
			h.Remedy = "For each of them: " + h.Remedy
		}
	case worst.Severity == admin.Critical:
		*h = headline{"bad", worst.Problem, "", worst.Remedy, worst.Command, findings[1:]}
	case worst.Severity == admin.Warning && (len(losses)+len(more) > 0 || s.trouble != trouble{}):
		// Other warnings are about what may happen. They follow the headline, and do not mark every page.
		*h = headline{"warning", worst.Problem, "", worst.Remedy, worst.Command, findings[1:]}
	}
	return h
}

// summary counts the partitions that are not well.
func (s *clusterSnapshot) summary() string {
	switch all := count(s.partitions); {
	case s.partitions == 0:
		return "There are no topics yet."
	case s.trouble.Leaderless > 0:
		return fmt.Sprintf("%s of %s partitions have no leader.", count(s.trouble.Leaderless), all)
	case s.trouble.Behind > 0:
		return fmt.Sprintf("All %s partitions have a leader. In %s of them, a replica is behind.", all, count(s.trouble.Behind))
	default:
		return fmt.Sprintf("All %s partitions have a leader, and all replicas are in sync.", all)
	}
}

// outage says since when brokers are down, and what that means for the records.
func (s *clusterSnapshot) outage(down []int32, lossy bool) string {
	is, less := " is down", " a copy less."
	if len(down) > 1 {
		is, less = " are down", " fewer copies."
	}
	text := capital(admin.BrokerList(down)) + is
	times := make([]time.Time, len(down))
	for i, id := range down {
		times[i] = s.downSince[id]
	}
	if !slices.ContainsFunc(times, time.Time.IsZero) {
		text += " since " + clock(slices.MaxFunc(times, time.Time.Compare))
	}
	text += ". "
	damaged := s.Ends != nil && len(s.Ends.Damaged) > 0
	switch {
	case lossy:
		text += "Acknowledged records may be lost; "
	case s.trouble.Leaderless == 0 && !s.unclean && !damaged: // not every controller records its unclean elections
		text += "Nothing is lost; "
	}
	if s.trouble.Leaderless > 0 {
		return text + partitionsHave(s.trouble.Leaderless) + " no leader."
	}
	return text + partitionsHave(s.trouble.Behind) + less
}

func partitionsHave(number int) string {
	if number == 1 {
		return "1 partition has"
	}
	return count(number) + " partitions have"
}
