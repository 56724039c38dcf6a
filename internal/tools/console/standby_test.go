package console

import (
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/admin"
)

func TestOverviewShowsAStandbysLag(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	source, standby := newStage(t, 1, nil), newStage(t, 1, nil)
	source.topic("orders", []int32{1})
	client := &admin.Client{Client: standby.admin, Requests: standby.client}
	for role := plan.Active; role != plan.Following; { // a new controller makes it wait
		answer, err := admin.OrderAt(t.Context(), client, 1, &plan.Order{Action: plan.Follow, Source: source.Kafka()[0]})
		if must(t, err); answer.Review != nil && len(answer.Review.Refusals) > 0 {
			t.Fatal(answer.Review.Refusals)
		}
		role = answer.State.Role
	}
	reader := standby.reader(Config{})
	reader.Sees("/", "This cluster follows", "It lags by")
	reader.Sees("/standby", "It lags by", "orders")
	reader.Sees("/groups", "This cluster is a standby", "appear when this cluster is active")
}
