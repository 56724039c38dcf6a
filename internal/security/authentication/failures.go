package authentication

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode"
)

// failures logs why this broker cannot log in to others: each reason once in an interval, because
// brokers try again all the time.
type failures struct {
	logger *slog.Logger
	mu     sync.Mutex
	last   map[string]failure // by host
}

type failure struct {
	reason string
	logged time.Time
}

const failureInterval = time.Minute

func (f *failures) report(ctx context.Context, host string, err error) {
	if err == nil || ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return
	}
	reason := strings.Join(strings.FieldsFunc(err.Error(), unicode.IsDigit), "") // times and ports differ at each attempt
	f.mu.Lock()
	defer f.mu.Unlock()
	if last := f.last[host]; last.reason == reason && time.Since(last.logged) < failureInterval {
		return
	}
	f.last[host] = failure{reason, time.Now()}
	f.logger.Warn("this broker cannot log in to another one", "host", host, "error", err)
}
