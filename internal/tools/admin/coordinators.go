package admin

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// For the requests in this file, kgo asks one broker for the coordinators, and gives up if that one fails. Its list can have a
// broker that is dead, or that was replaced and closes the connection. The next call asks the next broker.

func askNextBroker[T any](ask func() (T, error)) (value T, err error) {
	for range 3 {
		if value, err = ask(); !turnedAway(err) {
			break
		}
	}
	return value, err
}

func turnedAway(err error) bool {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		return slices.ContainsFunc(shards.Errs, func(shard kadm.ShardError) bool { return turnedAway(shard.Err) })
	}
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && !failed.Timeout()
}

// DescribeGroups replaces kadm's function.
func (c *Client) DescribeGroups(ctx context.Context, groups ...string) (kadm.DescribedGroups, error) {
	return askNextBroker(func() (kadm.DescribedGroups, error) { return c.Client.DescribeGroups(ctx, groups...) })
}

// DescribeTransactions replaces kadm's function.
func (c *Client) DescribeTransactions(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error) {
	return askNextBroker(func() (kadm.DescribedTransactions, error) { return c.Client.DescribeTransactions(ctx, ids...) })
}

// FetchOffsets replaces kadm's function.
func (c *Client) FetchOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	return askNextBroker(func() (kadm.OffsetResponses, error) { return c.Client.FetchOffsets(ctx, group) })
}

// FetchManyOffsets replaces kadm's function.
func (c *Client) FetchManyOffsets(ctx context.Context, groups ...string) kadm.FetchOffsetsResponses {
	fetched, _ := askNextBroker(func() (kadm.FetchOffsetsResponses, error) { // each response has its error
		all := c.Client.FetchManyOffsets(ctx, groups...)
		for _, one := range all {
			if turnedAway(one.Err) {
				return all, one.Err
			}
		}
		return all, nil
	})
	return fetched
}

// DeleteGroups replaces kadm's function. A deletion cannot be repeated, so a question finds the coordinators first.
func (c *Client) DeleteGroups(ctx context.Context, groups ...string) (kadm.DeleteGroupResponses, error) {
	if len(groups) > 0 {
		_, _ = c.DescribeGroups(ctx, groups...) // the deletion has the same error, if it matters
	}
	return c.Client.DeleteGroups(ctx, groups...)
}
