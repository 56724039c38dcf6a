package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/schemas/catalog"
)

// A broker that does not answer in time may be frozen, so the next attempt looks for another leader. It may also be
// slow, so that attempt waits twice as long.
const (
	answerWait   = 2 * time.Second
	doublingsMax = 3
)

// anyBroker lets the client choose.
const anyBroker = -1

// link sends single requests. kgo's producer and consumer hide the sequence numbers, which the store needs.
type link struct {
	client    *kgo.Client
	doublings int
}

// ask sends a request once. kgo does not interrupt a connection that waits for its first answer, so a request may
// outlast the call, until the client's own timeout or its end.
func ask[Response kmsg.Response](ctx context.Context, l *link, broker int32, request kmsg.Request) (response Response, err error) {
	limited, cancel := context.WithTimeout(ctx, answerWait<<l.doublings)
	defer cancel()
	var to kmsg.Requestor = l.client
	if broker != anyBroker {
		to = l.client.Broker(int(broker))
	}
	type result struct {
		response kmsg.Response
		err      error
	}
	done := make(chan result, 1)
	go func() {
		response, err := to.Request(limited, request)
		done <- result{response, err}
	}()
	var r result
	select {
	case r = <-done:
	case <-limited.Done():
		r.err = limited.Err()
	}
	if r.err == nil {
		return r.response.(Response), nil
	}
	if limited.Err() != nil && ctx.Err() == nil {
		l.doublings = min(l.doublings+1, doublingsMax)
	}
	return response, fmt.Errorf("%s: %w", kmsg.NameForKey(request.Key()), r.err)
}

var errMalformed = errors.New("the broker's response lacks what was asked for")

// only returns the one element that a response must have.
func only[T any](elements []T) (element T, err error) {
	if len(elements) != 1 {
		return element, errMalformed
	}
	return elements[0], nil
}

// refusal returns the error for a code, with the broker's message. It is nil for 0.
func refusal(code int16, message *string) error {
	if err := kerr.ErrorForCode(code); err == nil || message == nil {
		return err
	}
	return fmt.Errorf("%w (%s)", kerr.ErrorForCode(code), *message)
}

// isFinal reports whether another attempt is useless. Failures of the network never are.
func isFinal(err error) bool {
	if code := new(kerr.Error); errors.As(err, &code) {
		return !code.Retriable
	}
	answer := new(catalog.Error)
	return errors.As(err, &finalError{}) || errors.As(err, &answer)
}

// location says where the topic's partition is. The zero value means that there is no topic.
type location struct {
	exists      bool
	topicID     [16]byte
	leader      int32
	leaderEpoch int32
}

// metadata never creates a topic: the broker would give it the wrong settings.
func (l *link) metadata(ctx context.Context, broker int32, topic string) (*kmsg.MetadataResponse, kmsg.MetadataResponseTopic, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation, request.Topics = false, []kmsg.MetadataRequestTopic{{Topic: &topic}}
	response, err := ask[*kmsg.MetadataResponse](ctx, l, broker, request)
	if err != nil {
		return nil, kmsg.MetadataResponseTopic{}, err
	}
	described, err := only(response.Topics)
	return response, described, err
}

// describe returns nil for a topic that does not exist. It believes that only of the controller, because a broker that has
// just started knows no topic.
func (l *link) describe(ctx context.Context, broker int32, topic string) (*kmsg.MetadataResponseTopic, error) {
	response, described, err := l.metadata(ctx, broker, topic)
	if err == nil && described.ErrorCode == kerr.UnknownTopicOrPartition.Code && response.ControllerID != broker {
		if !slices.ContainsFunc(response.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == response.ControllerID }) {
			return nil, errNoController
		}
		_, described, err = l.metadata(ctx, response.ControllerID, topic)
	}
	if err == nil && described.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return nil, nil
	}
	return &described, cmp.Or(err, refusal(described.ErrorCode, nil))
}

var errNoController = errors.New("the cluster has no controller")

func (l *link) locate(ctx context.Context, broker int32, topic string) (location, error) {
	described, err := l.describe(ctx, broker, topic)
	switch {
	case err != nil || described == nil:
		return location{}, err
	case len(described.Partitions) > 1:
		return location{}, finalf("it has %d partitions, and must have one", len(described.Partitions))
	case len(described.Partitions) == 0 || described.Partitions[0].Leader < 0:
		return location{}, kerr.LeaderNotAvailable
	}
	return location{true, described.TopicID, described.Partitions[0].Leader, described.Partitions[0].LeaderEpoch}, nil
}
