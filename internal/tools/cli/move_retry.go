package cli

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// restartPatience is how long a command that has begun its moves repeats a request without an answer.
const restartPatience = 5 * time.Minute

// astrayError says that a move has ended elsewhere than at its target.
type astrayError struct{ error }

// outlast repeats a step of a move while it fails as it would during the restart of a broker.
func (s *session) outlast(ctx context.Context, step func() error) error {
	for began, warned := time.Now(), false; ; warned = true {
		err := step()
		if shards := new(kadm.ShardErrors); errors.As(err, &shards) {
			err = shards.Errs[0].Err
		}
		if err == nil || ctx.Err() != nil || isFinal(err) || time.Since(began) > restartPatience {
			return err
		}
		if !warned {
			s.note("WARN: trying again for %s: %v", restartPatience, err)
		}
		if err := untilNextPoll(ctx); err != nil {
			return err
		}
	}
}

func isFinal(err error) bool {
	if refusal := new(kerr.Error); errors.As(err, &refusal) && (!refusal.Retriable || refusal.Code == kerr.KafkaStorageError.Code) {
		return true
	}
	return errors.As(err, new(outdatedError)) || errors.As(err, new(astrayError))
}
