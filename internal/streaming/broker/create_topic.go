package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// CreateTopic lets the controller create a topic. A topic of coordinators is created as by a client's first use, in
// the shape that the broker's keys give it.
func (b *Broker) CreateTopic(ctx context.Context, topic kmsg.CreateTopicsRequestTopic) error {
	if !cluster.RulesOf(topic.Topic).Coordinated() {
		request := kmsg.NewPtrCreateTopicsRequest()
		request.Version, request.Topics = 5, []kmsg.CreateTopicsRequestTopic{topic}
		return b.askController(ctx, request)
	}
	request := kmsg.NewPtrFindCoordinatorRequest()
	request.Version, request.CoordinatorKey = 2, "understudy"
	if topic.Topic == cluster.TransactionsTopic {
		request.CoordinatorType = 1
	}
	if err := b.askController(ctx, request); err != nil {
		return fmt.Errorf("its replication factor may exceed the number of running brokers: %w", err)
	}
	return nil
}

// AwaitTopic waits until this broker knows a leader of each partition of a topic.
func (b *Broker) AwaitTopic(ctx context.Context, name string) error {
	_, err := b.metadata.WaitFor(ctx, func(image *metadata.Image) bool { return image.AllLed(name) })
	return err
}

// withMessage returns the error of a code, with the controller's own words if it has sent any.
func withMessage(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	var known *kerr.Error
	if message == nil || !errors.As(err, &known) || errors.Is(err, kerr.NotController) {
		return err
	}
	return fmt.Errorf("%s: %s", known.Message, *message)
}
