package objectstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	throttleFirst, throttleLast = 100 * time.Millisecond, 5 * time.Second
	// throttleMax ends the repetitions of a request before its signature expires, after 15 minutes.
	throttleMax = 10 * time.Minute
	// outageAfter is how long a store may refuse all requests, and still count as one that limits their rate.
	outageAfter = 30 * time.Second
)

type patientKey struct{}

// Patient returns a context whose calls wait and continue while a store limits their rate. It is for walks through many
// objects, which would otherwise begin again at each refusal.
func Patient(ctx context.Context) context.Context { return context.WithValue(ctx, patientKey{}, true) }

// throttle repeats single requests of Patient calls, so that a listing keeps its pages.
type throttle struct {
	next   http.RoundTripper
	served atomic.Pointer[time.Time] // when the store last did not refuse a request
}

func (t *throttle) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx, began := request.Context(), time.Now()
	if ctx.Value(patientKey{}) == nil {
		return t.next.RoundTrip(request)
	}
	again, err := repeatable(request)
	if err != nil {
		return nil, err
	}
	for pause := throttleFirst; ; pause = min(2*pause, throttleLast) {
		response, err := t.next.RoundTrip(again())
		if err != nil {
			return nil, err
		}
		if response.StatusCode != http.StatusServiceUnavailable && response.StatusCode != http.StatusTooManyRequests {
			t.served.Store(new(time.Now()))
			return response, nil
		}
		waited, unserved := time.Since(began), time.Since(*cmp.Or(t.served.Load(), &began))
		if min(waited, unserved) > outageAfter || waited > throttleMax {
			return response, nil
		}
		_, err = io.Copy(io.Discard, io.LimitReader(response.Body, 4<<10)) // so that the connection serves the next request
		if err := errors.Join(err, response.Body.Close()); err != nil {
			return nil, fmt.Errorf("read the store's answer %s: %w", response.Status, err)
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// repeatable consumes a request's body, which is at most one part of an object.
func repeatable(request *http.Request) (again func() *http.Request, _ error) {
	if request.Body == nil || request.Body == http.NoBody {
		return func() *http.Request { return request }, nil
	}
	defer request.Body.Close()
	body, err := io.ReadAll(request.Body)
	return func() *http.Request {
		next := *request
		next.Body = io.NopCloser(bytes.NewReader(body))
		return &next
	}, err
}
