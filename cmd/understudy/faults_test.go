package main

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"

	"understudy"
)

// Faults over HTTP: what programs send, and what they get.
func TestFaultsHandler(t *testing.T) {
	cluster := startServers(t, understudy.Config{Faults: true})
	handler := faultsHandler(cluster)
	for _, test := range []struct {
		name, method, body, origin string
		status                     int
		want                       string
	}{
		{"nothing yet", "GET", "", "", 200, "[]"},
		{"a fault", "POST", `{"fault": "delay", "request": "Produce", "delayMs": 5}`, "", 200, `"delayMs": 5`},
		{"the list", "GET", "", "", 200, `"request": "Produce"`},
		{"a mistyped field", "POST", `{"fault": "kill", "brokr": 1}`, "", 400, `brokr`},
		{"a wrong value", "POST", `{"fault": "kill", "broker": 7}`, "", 400, `1 to 1`},
		{"too long a delay", "POST", `{"fault": "delay", "delayMs": 9223372036854775807}`, "", 400, `3600000`},
		{"no JSON", "POST", `kill`, "", 400, `{\"fault\": \"kill\", \"broker\": 1}`},
		{"a large body", "POST", `{"fault": "` + strings.Repeat("x", faultBytesMax) + `"}`, "", 400, `too large`},
		{"another method", "PUT", `{}`, "", 405, `GET, POST, DELETE`},
		{"a web page", "POST", `{"fault": "kill", "broker": 1}`, "http://example.com", 403, `web pages`},
		{"a page of another server here", "DELETE", "", "http://127.0.0.1:1", 403, `web pages`},
		{"the end", "DELETE", "", "", 200, "[]"},
		{"nothing again", "GET", "", "", 200, "[]"},
	} {
		request := httptest.NewRequest(test.method, "http://127.0.0.1:9091/faults", strings.NewReader(test.body))
		if test.origin != "" {
			request.Header.Set("Origin", test.origin)
		}
		recorder := httptest.NewRecorder()
		handler.ServeHTTP(recorder, request)
		response := recorder.Result()
		body, _ := io.ReadAll(response.Body)
		if response.StatusCode != test.status || !strings.Contains(string(body), test.want) || response.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s: %s %s", test.name, response.Status, body)
		}
	}
}

func TestOneFault(t *testing.T) {
	cluster := startServers(t, understudy.Config{Faults: true})
	for _, test := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"POST", "/faults", `{"fault": "drop", "topic": "a", "partition": 0}`, 200, `"partition": 0`},
		{"POST", "/faults", `{"fault": "drop", "group": "g"}`, 200, `"id": 2`},
		{"DELETE", "/faults/", "", 404, `no fault \"\"`},
		{"DELETE", "/faults?id=1", "", 400, `no parameters`},
		{"DELETE", "/faults/1", "", 200, `"id": 1`},
		{"GET", "/faults/1", "", 404, "no fault"},
		{"GET", "/faults/2", "", 200, `"group": "g"`},
		{"POST", "/faults/2", "", 405, "GET, DELETE"},
		{"POST", "/faults", `{"fault": "drop"}`, 200, `"id": 3`},
	} {
		recorder := httptest.NewRecorder()
		faultsHandler(cluster).ServeHTTP(recorder, httptest.NewRequest(test.method, "http://127.0.0.1"+test.path, strings.NewReader(test.body)))
		if recorder.Code != test.status || !strings.Contains(recorder.Body.String(), test.want) {
			t.Errorf("%s %s: %d %s", test.method, test.path, recorder.Code, recorder.Body)
		}
	}
}
