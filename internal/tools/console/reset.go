package console

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

// resetPlan is a reset of a group's offsets in one topic. The form leads to a page with the plan, which commits
// exactly the offsets that it has shown.
type resetPlan struct {
	Group, Topic    string
	TopicID         string
	Rows            []resetRow
	Skipped, Reread int64 // records, in all partitions
	Members         int
}

type resetRow struct {
	Partition       int32
	First, End      int64
	Old, New        int64 // Old is -1 if the group has committed nothing
	Skipped, Reread int64
}

// Encoded returns PARTITION:OLD:NEW for each row, which decodeReset reads.
func (p *resetPlan) Encoded() string {
	texts := make([]string, len(p.Rows))
	for i, row := range p.Rows {
		texts[i] = fmt.Sprintf("%d:%d:%d", row.Partition, row.Old, row.New)
	}
	return strings.Join(texts, ",")
}

func decodeReset(text string) ([]resetRow, error) {
	var rows []resetRow
	for one := range strings.SplitSeq(text, ",") {
		var row resetRow
		if _, err := fmt.Sscanf(one, "%d:%d:%d", &row.Partition, &row.Old, &row.New); err != nil || row.New < 0 {
			return nil, badRequest("The form is not complete.")
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func showReset(ctx context.Context, r *request) (*page, error) {
	client, err := r.viewer.client(ctx)
	if err != nil {
		return nil, err
	}
	plan, err := r.planReset(ctx, client, r.URL.Query())
	if err != nil {
		return nil, err
	}
	return &page{Title: "Reset the offsets of " + plan.Group, Section: "groups", Body: plan}, nil
}

// resetPosition reads the fields "to" and "at". It refuses a value that the chosen place would ignore.
func resetPosition(form url.Values) (admin.Position, error) {
	to, at := admin.Position{Name: form.Get("to")}, strings.TrimSpace(form.Get("at"))
	switch to.Name {
	case "earliest", "latest":
		if at != "" {
			return to, badRequest("%q would be ignored. Choose a time, an offset or a distance as the place, or leave the field empty.", at)
		}
		return to, nil
	case "time":
		when, err := parseTime(at)
		to.Number = max(0, when.UnixMilli()) // Kafka gives negative times another meaning
		return to, err
	case "offset":
		var err error
		to.Number, err = parseOffset(at)
		return to, err
	case "shift":
		var ok bool
		if to.Number, ok = parseCount(at); !ok || max(to.Number, -to.Number) > math.MaxInt64/2 {
			return to, badRequest("%q is no distance: write -100 to go back by 100 records.", at)
		}
		return to, nil
	}
	return to, badRequest("Choose where to reset the offsets to.")
}

// chosenPartitions reads a list such as "0, 3-5". An empty one means all partitions.
func chosenPartitions(topic *admin.Topic, text string) ([]cluster.TopicPartition, error) {
	var wanted journal.Spans
	for part := range strings.SplitSeq(text, ",") {
		var span journal.Spans
		part = strings.TrimSpace(part)
		if span.UnmarshalText([]byte(part)) != nil || part == "" && strings.TrimSpace(text) != "" {
			return nil, badRequest("%q is no list of partitions: write 0, 3-5.", text)
		}
		if len(span) > 0 && int(span[0].Last) >= len(topic.Partitions) {
			return nil, badRequest("Topic %s has no partition %d.", topic.Name, span[0].Last)
		}
		wanted = append(wanted, span...)
	}
	var chosen []cluster.TopicPartition
	for _, p := range topic.Partitions {
		if wanted == nil || wanted.Contains(p.Partition) {
			chosen = append(chosen, cluster.TopicPartition{Topic: topic.Name, Partition: p.Partition})
		}
	}
	return chosen, nil
}

func (r *request) planReset(ctx context.Context, client *admin.Client, form url.Values) (*resetPlan, error) {
	plan := &resetPlan{Group: form.Get("id"), Topic: strings.TrimSpace(form.Get("topic"))}
	to, err := resetPosition(form)
	if err != nil {
		return nil, err
	}
	if plan.Topic == "" {
		return nil, badRequest("Name the topic.")
	}
	state, err := r.viewer.topics(ctx, plan.Topic)
	if err != nil {
		return nil, err
	}
	topic := state.Topic(plan.Topic)
	if topic == nil {
		return nil, badRequest("There is no topic %s, or you may not see it.", plan.Topic)
	}
	partitions, err := chosenPartitions(topic, form.Get("partitions"))
	if err != nil {
		return nil, err
	}
	group, committed, err := readGroupOffsets(ctx, client, plan.Group)
	if err != nil {
		return nil, err
	}
	plan.Members, plan.TopicID = len(group.Members), topic.ID
	offsets, err := admin.NewOffsets(ctx, client, plan.Group, partitions, to)
	if err != nil {
		return nil, err
	}
	ranges := admin.ReadRanges(ctx, client, *topic)
	for _, p := range slices.SortedFunc(maps.Keys(offsets), cluster.TopicPartition.Compare) {
		row := resetRow{
			Partition: p.Partition, First: ranges.First.Of(p.Topic, p.Partition), End: ranges.End.Of(p.Topic, p.Partition),
			Old: committed(p), New: offsets[p],
		}
		if row.First < 0 || row.End < 0 {
			return nil, &pageError{http.StatusServiceUnavailable, fmt.Sprintf("The leader of %v does not answer.", p)}
		}
		from := min(max(row.Old, row.First), row.End) // a group without an offset has read nothing
		row.Skipped, row.Reread = max(0, row.New-from), max(0, from-row.New)
		plan.Rows, plan.Skipped, plan.Reread = append(plan.Rows, row), plan.Skipped+row.Skipped, plan.Reread+row.Reread
	}
	return plan, nil
}

// readGroupOffsets returns a group, and a function that returns its offset in a partition, or -1.
func readGroupOffsets(ctx context.Context, client *admin.Client, name string) (*admin.Group, func(cluster.TopicPartition) int64, error) {
	group, err := admin.FindGroup(ctx, client, name)
	if err != nil {
		return nil, nil, err
	}
	if name == "" && group.State == "Dead" { // old clients can have a group without a name
		return nil, nil, badRequest("Name the group.")
	}
	committed, err := admin.CommittedOffsets(ctx, client, name)
	return group, func(p cluster.TopicPartition) int64 {
		if committed[p] == nil {
			return -1
		}
		return *committed[p]
	}, err
}

// resetOffsets commits a plan. Programs can send the fields of the form instead, and do without the preview.
func resetOffsets(ctx context.Context, r *request, client *admin.Client) (string, error) {
	plan := &resetPlan{Group: r.PostFormValue("id"), Topic: r.PostFormValue("topic")}
	var err error
	if r.PostForm.Has("plan") {
		plan.Rows, err = decodeReset(r.PostFormValue("plan"))
	} else {
		plan, err = r.planReset(ctx, client, r.PostForm)
	}
	if err != nil {
		return "", err
	}
	if err := r.checkTopicID(ctx, plan.Topic); err != nil {
		return "", err
	}
	group, committed, err := readGroupOffsets(ctx, client, plan.Group)
	if err != nil {
		return "", err
	}
	if len(group.Members) > 0 {
		return "", &pageError{http.StatusConflict, "The group has members. Stop them first: they would go on from where they are."}
	}
	offsets := map[cluster.TopicPartition]int64{}
	for _, row := range plan.Rows {
		p := cluster.TopicPartition{Topic: plan.Topic, Partition: row.Partition}
		if committed(p) != row.Old {
			return "", &pageError{http.StatusConflict, fmt.Sprintf("The group's offset in %v has changed since the preview. Look at it again.", p)}
		}
		offsets[p] = row.New
	}
	return "/group?done=reset&id=" + url.QueryEscape(plan.Group), admin.CommitOffsets(ctx, client, plan.Group, offsets)
}
