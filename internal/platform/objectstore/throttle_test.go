package objectstore

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"understudy/internal/checks/must"
)

// limitedStore refuses some requests, and keeps the last body.
type limitedStore struct {
	refusals int
	body     []byte
}

func (s *limitedStore) RoundTrip(request *http.Request) (response *http.Response, err error) {
	s.body, err = io.ReadAll(request.Body)
	response = &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}
	if s.refusals > 0 {
		s.refusals--
		response.StatusCode = []int{http.StatusServiceUnavailable, http.StatusTooManyRequests}[s.refusals%2]
	}
	return response, err
}

func TestPatientCallsOutlastALimitButNoOutage(t *testing.T) {
	for _, test := range []struct {
		patient, succeeds bool
		refusals          int
	}{{false, false, 7}, {true, true, 7}, {true, false, 1000}} {
		synctest.Test(t, func(t *testing.T) {
			server, ctx := &limitedStore{refusals: test.refusals}, t.Context()
			store, err := newS3(S3Config{Bucket: "tier", Region: "us-east-1", Endpoint: "http://127.0.0.1", Keys: Keys{ID: "a", Secret: "b"}}, server)
			must.NoError(t, err)
			if test.patient {
				ctx = Patient(ctx)
			}
			if err := store.Put(ctx, "key", 4, strings.NewReader("body")); (err == nil) != test.succeeds || string(server.body) != "body" {
				t.Errorf("%+v: %v, and the last body is %q", test, err, server.body)
			}
		})
	}
}

type brokenRefusal struct{}

func (brokenRefusal) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: io.NopCloser(iotest.ErrReader(io.ErrClosedPipe))}, nil
}

func TestARefusalThatBreaksOffIsAnErrorOfTheConnection(t *testing.T) {
	request, err := http.NewRequestWithContext(Patient(t.Context()), http.MethodGet, "/", nil)
	must.NoError(t, err)
	response, err := (&throttle{next: brokenRefusal{}}).RoundTrip(request)
	if err == nil {
		response.Body.Close()
	}
	if !errors.Is(err, io.ErrClosedPipe) {
		t.Error(err)
	}
}
