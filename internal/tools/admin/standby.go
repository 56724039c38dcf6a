package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/standby/plan"
	standby "understudy/internal/streaming/standby/source"
)

// OrderTimeout is longer than a broker works on one order. A client that sends more than plan.ShowStatus needs it as its
// kgo.RequestTimeoutOverhead.
const OrderTimeout = 30 * time.Second

// ErrNoStandbys is the answer of Apache's brokers to an order, and of our earlier versions.
var ErrNoStandbys = standby.ErrForeign

// Order sends an order of "understudy standby" to the controller's broker. The answer is never nil. If no broker has
// answered, it is Waiting, and the order may have taken effect.
func Order(ctx context.Context, client *Client, order *plan.Order) (*plan.Answer, error) {
	state, err := ReadTopicMetadata(ctx, client)
	switch {
	case err != nil:
		return unanswered(err)
	case !state.Runs(state.Controller):
		return &plan.Answer{Waiting: "the cluster has no controller"}, nil
	}
	return OrderAt(ctx, client, state.Controller, order)
}

// OrderAt is Order for any broker.
func OrderAt(ctx context.Context, client *Client, broker int32, order *plan.Order) (*plan.Answer, error) {
	answer, err := standby.Order(ctx, func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		return client.Requests.Broker(int(broker)).Request(ctx, request)
	}, order)
	if answer != nil {
		return answer, err
	}
	if err != nil && !errors.Is(err, ErrNoStandbys) && isApaches(ctx, client, broker) { // before Kafka 2.8, kgo refuses to ask
		err = ErrNoStandbys
	}
	return unanswered(fmt.Errorf("broker %d: %w", broker, err))
}

// Role returns plan.Active unless a broker tells another one.
func Role(ctx context.Context, client *Client) plan.Role {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	answer, _ := askAny(ctx, func(ctx context.Context) (*plan.Answer, error) {
		return standby.Order(ctx, client.Requests.Request, &plan.Order{Action: plan.ShowRole})
	})
	if answer == nil {
		return plan.Active
	}
	return answer.State.Role
}

// CheckActive returns an error that names the role of a standby or a fenced cluster.
func CheckActive(ctx context.Context, client *Client) error {
	if role := Role(ctx, client); role != plan.Active {
		return fmt.Errorf(`this cluster has the role %q, so it takes no writes, and serves no groups or transactions; see "understudy standby status"`, role)
	}
	return nil
}

// readStandby leaves Standby nil unless the controller's broker tells of a role other than active.
func (s *ClusterState) readStandby(ctx context.Context, client *Client) {
	if !s.Runs(s.Controller) || s.Unanswered[s.Controller] != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*BrokerTimeout) // it waits for other brokers
	defer cancel()
	answer, _ := OrderAt(ctx, client, s.Controller, &plan.Order{Action: plan.ShowStatus}) // a refusal has no role
	if role := answer.State.Role; role != "" && role != plan.Active {
		s.Standby = answer
	}
}

func isApaches(ctx context.Context, client *Client, broker int32) bool {
	programs := (&ClusterState{Brokers: []int32{broker}}).ReadPrograms(ctx, client)
	return len(programs.Apache)+len(programs.Others) > 0
}

func unanswered(err error) (*plan.Answer, error) {
	if IsAny(err, ErrNoStandbys, kerr.ClusterAuthorizationFailed, context.Canceled) || RefusesLogin(err) {
		return &plan.Answer{}, err
	}
	return &plan.Answer{Waiting: err.Error()}, nil
}
