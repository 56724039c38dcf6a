package console

import (
	"context"
	"errors"
	"time"

	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
)

type standbyPage struct {
	pager
	Summary  string
	Problems []string
	Rows     [][]string // see admin.LagRow
}

func showStandby(ctx context.Context, r *request) (*page, error) {
	client, err := r.viewer.client(ctx)
	if err != nil {
		return nil, err
	}
	answer, err := admin.Order(ctx, client, &plan.Order{Action: plan.ShowStatus})
	var body standbyPage
	switch {
	case errors.Is(err, admin.ErrNoStandbys):
		body.Summary = admin.RoleText(&plan.State{Role: plan.Active})
	case err != nil:
		return nil, err
	case answer.Waiting != "":
		body.Summary = "The lag is not known: " + answer.Waiting + "."
	default:
		body.Summary = admin.RoleText(&answer.State)
	}
	if status := answer.Status; status != nil && answer.State.Loss == nil {
		body.Summary, body.Problems = body.Summary+" "+admin.LagText(status), status.Obstacles()
		const slackMs = 5000 // rows with an ordinary lag keep their order
		largestFirst(status.Topics, func(t plan.TopicStatus) int64 { return (status.AtMs - t.CompleteMs) / slackMs })
		var shown []plan.TopicStatus
		shown, body.pager = paged(r, status.Topics, len(status.Topics))
		for i := range shown {
			body.Rows = append(body.Rows, admin.LagRow(status, &shown[i]))
		}
	}
	return &page{Title: "Standby", Section: "standby", Live: true, Body: body}, nil
}

// closedRole returns page.Closed. It asks only if there is a sign of such a role, because the last examination can be old.
func closedRole(ctx context.Context, s *snapshot, v *viewer, section string) plan.Role {
	wasClosed, noGroups := s.health != nil && s.health.Standby != nil, section == "groups" && len(s.groups.groups) == 0
	if !wasClosed && !noGroups {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if client, err := v.client(ctx); err == nil {
		if role := admin.Role(ctx, client); role != plan.Active {
			return role
		}
	}
	return ""
}
