package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestProfiles(t *testing.T) {
	const gzip = "\x1f\x8b"
	for path, want := range map[string]string{"goroutine?debug=2": "goroutine ", "heap": gzip, "cmdline": "Unknown profile"} {
		answer := httptest.NewRecorder()
		profiles().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/debug/pprof/"+path, nil))
		if !strings.HasPrefix(answer.Body.String(), want) {
			t.Errorf("%s: %d %.80q", path, answer.Code, answer.Body)
		}
	}
}
