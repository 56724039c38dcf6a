package tools

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestProducerEndsWithoutAnswers(t *testing.T) {
	for name, test := range map[string]struct {
		waiting int64
		every   time.Duration // a record ends
		warns   bool
		ends    bool
	}{
		"nothing is typed":   {0, time.Hour, false, false},
		"answers come":       {5, time.Second, false, false},
		"answers are rare":   {5, time.Minute, true, false},
		"there is no answer": {5, time.Hour, true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			began, warned := time.Now(), false
			ended := func() int64 { return int64(time.Since(began) / test.every) }
			err := watchAnswers(ctx, func() int64 { return test.waiting }, ended, func(int64) { warned = true })
			if warned != test.warns || (err != nil) != test.ends || test.ends && time.Since(began) != answerBound {
				t.Errorf("%s: warned: %v; %v after %v", name, warned, err, time.Since(began))
			}
		})
	}
}
