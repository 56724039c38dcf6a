package objectstore

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
)

// silentFor answers each request after a time.
type silentFor time.Duration

func (d silentFor) RoundTrip(request *http.Request) (*http.Response, error) {
	time.Sleep(time.Duration(d))
	return &http.Response{Body: http.NoBody}, request.Context().Err()
}

func TestOnlyTheCompletionOfAnUploadMayTakeMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for method, completes := range map[string]bool{http.MethodPost: true, http.MethodPut: false} {
			response, err := watchdog{silentFor(5 * time.Minute), defaultPatience}.RoundTrip(httptest.NewRequest(method, "/a?uploadId=7", nil))
			if err == nil {
				must.NoError(t, response.Body.Close())
			}
			if (err == nil) != completes {
				t.Errorf("%s: %v", method, err)
			}
		}
	})
}
