package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// ErrNoTierTasks is the answer of Apache's brokers, and of earlier versions.
var ErrNoTierTasks = errors.New("it does not know this command; it needs this version of understudy")

// PerformTierTask has a broker carry out a task, and waits for its end. progress gets the number of segments examined.
func PerformTierTask(ctx context.Context, client *Client, broker int32, task cluster.TierTask, progress func(int64)) (cluster.TierResult, error) {
	task.Ticket = rand.Text()
	for {
		result, err := askTier(ctx, client, broker, &task)
		if err != nil {
			return result, fmt.Errorf("broker %d: %w", broker, err)
		}
		if result.Done {
			return result, nil
		}
		progress(result.Segments)
	}
}

func askTier(ctx context.Context, client *Client, broker int32, task *cluster.TierTask) (result cluster.TierResult, _ error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	request := kmsg.NewPtrDescribeClusterRequest()
	text, _ := json.Marshal(task) // it has only numbers and strings
	request.UnknownTags.Set(cluster.TierTaskTag, text)
	response, err := request.RequestWith(ctx, client.Requests.Broker(int(broker)))
	if err != nil {
		return result, err
	}
	text, answered := cluster.Tagged(&response.UnknownTags, cluster.TierTaskTag)
	if !answered {
		return result, cmp.Or(RefusedCode(response.ErrorCode, response.ErrorMessage), ErrNoTierTasks)
	}
	if err = json.Unmarshal(text, &result); result.Error != "" {
		err = errors.New(result.Error)
	}
	return result, err
}
