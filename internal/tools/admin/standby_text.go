package admin

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"understudy/internal/streaming/standby/plan"
)

// RoleText says what a cluster does.
func RoleText(state *plan.State) string {
	switch {
	case state.Role == plan.Fenced:
		return fmt.Sprintf("This cluster is fenced since %s: the cluster %s is taking over, or has taken over.", TimeText(time.UnixMilli(state.FencedMs)), state.FencedBy)
	case state.Role == plan.Active && state.Promotion == 0:
		return "This cluster is active, and no standby."
	case state.Role == plan.Active && state.Loss == nil:
		return fmt.Sprintf("This cluster is active. It has taken over from %s in a switch.", state.Source)
	case state.Role == plan.Active:
		return fmt.Sprintf("This cluster is active. It has taken over from %s in a failover.", state.Source)
	case state.Loss != nil:
		return fmt.Sprintf(`A failover from %s has begun. If no command runs, finish it with "understudy standby failover".`, state.Source)
	case state.Switching:
		return fmt.Sprintf(`A switch from %s has begun, so the source may be fenced. If no command runs, repeat it, or add --cancel.`, state.Source)
	}
	return fmt.Sprintf("This cluster follows %s (%s), %s.", state.Source, state.SourceID, RateText(state.Rate))
}

// LagText says how far a standby is.
func LagText(status *plan.Status) string {
	if status.CompleteMs > 0 {
		return fmt.Sprintf("It lags by %s.", SecondsText(status.AtMs-status.CompleteMs))
	}
	if len(status.Problems) > 0 {
		return "Its lag is not known: no copy has been proven complete."
	}
	var all plan.TopicStatus
	for _, t := range status.Topics {
		all.Offsets, all.Behind, all.Unmeasured = all.Offsets+t.Offsets, all.Behind+t.Behind, all.Unmeasured+t.Unmeasured
	}
	return fmt.Sprintf("Its first copy is in progress: %s.", ProgressText(&all))
}

// SecondsText writes a lag.
func SecondsText(ms int64) string { return fmt.Sprintf("%.1f s", float64(max(ms, 0))/1000) }

// ProgressText says how far a first copy is.
func ProgressText(t *plan.TopicStatus) string {
	var parts []string
	if t.Offsets > 0 {
		parts = append(parts, fmt.Sprintf("%d%% of %d offsets", int(100*float64(t.Offsets-t.Behind)/float64(t.Offsets)), t.Offsets))
	}
	if t.Unmeasured > 0 {
		parts = append(parts, fmt.Sprintf("%d partition%s not measured yet", t.Unmeasured, Plural(t.Unmeasured)))
	}
	if len(parts) == 0 {
		return "no records yet"
	}
	return strings.Join(parts, ", and ")
}

// RateText writes plan.State.Rate.
func RateText(rate int64) string {
	if rate == 0 {
		return "without a limit"
	}
	return "at up to " + humanize.Bytes(uint64(rate)) + "/s"
}

// LagRow returns a topic's name, partitions, missing offsets, lag and remarks.
func LagRow(status *plan.Status, t *plan.TopicStatus) []string {
	lag, behind := SecondsText(status.AtMs-t.CompleteMs), fmt.Sprint(t.Behind)
	if t.CompleteMs == 0 {
		lag = "-"
	}
	if t.Unmeasured > 0 && t.Behind == 0 {
		behind = "-"
	}
	return []string{t.Name, fmt.Sprint(t.Partitions), behind, lag, strings.Join(Remarks(t), "; ")}
}

// Remarks says what is unusual about a topic.
func Remarks(t *plan.TopicStatus) (remarks []string) {
	add := func(applies bool, format string, values ...any) {
		if applies {
			remarks = append(remarks, fmt.Sprintf(format, values...))
		}
	}
	add(t.Gone, "gone at the source")
	add(t.CompleteMs == 0 && !t.Gone && !t.LacksStart, "first copy: %s", ProgressText(t))
	add(t.Throttled, "slowed by the source's quota for the client %s", plan.ClientID)
	add(len(t.Stopped) > 0, "%d stopped", len(t.Stopped))
	if len(t.Failing) > 0 {
		add(true, "%d failing, such as %s", len(t.Failing), t.Failing[0])
	}
	add(t.Skipped > 0, "%d offsets were deleted at the source before they were copied", t.Skipped)
	add(t.Uncompared > 0, "%d continued with no batch left to compare", t.Uncompared)
	return remarks
}
