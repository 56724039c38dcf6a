package wire

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAnIsolatedBrokerStillAnswersAnUnrepeatableRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, listener := pipeServer(t, ServerOptions{}, func(s *Server) {
			s.Handle(3, 0, 12, func(r *Request) {
				r.Unrepeatable()
				time.AfterFunc(time.Second, func() { r.Reply(echoTopic(r)) })
			})
		})
		client := listener.dial()
		defer client.Close()
		_, _ = client.Write(encodedRequest(metadataRequest("x")))
		synctest.Wait()
		server.DisconnectOrderly(nil)
		readAnswer(t, client)
	})
}

func TestUnrepeatableRequestsAreReadOnlyAsFarAsAnswersArePrompt(t *testing.T) {
	for name, test := range map[string]struct {
		repeatable      bool
		sendEvery       time.Duration
		before, finally time.Duration // how long an answer takes
		least, most     int64         // in flight at the end
	}{
		"prompt answers":            {before: time.Millisecond, finally: time.Millisecond, least: 32, most: 1 << 10},
		"a backlog of late answers": {before: time.Millisecond, finally: 50 * time.Millisecond, least: 1, most: 1},
		"answers stop":              {sendEvery: 15 * time.Millisecond, before: time.Millisecond, finally: time.Hour, least: 2, most: 2},
		"an idempotent producer":    {repeatable: true, before: time.Hour, finally: time.Hour, least: 32, most: 1 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var inFlight atomic.Int64
				change := time.Now().Add(100 * time.Millisecond)
				_, listener := pipeServer(t, ServerOptions{}, func(s *Server) {
					s.Handle(3, 0, 12, func(r *Request) {
						if inFlight.Add(1); !test.repeatable {
							r.Unrepeatable()
						}
						takes := test.before
						if time.Now().After(change) {
							takes = test.finally
						}
						time.AfterFunc(takes, func() { inFlight.Add(-1); r.Reply(echoTopic(r)) })
					})
				})
				client := listener.dial()
				go func() { _, _ = io.Copy(io.Discard, client) }()
				go func() {
					for err := error(nil); err == nil; time.Sleep(test.sendEvery) {
						_, err = client.Write(encodedRequest(metadataRequest("x")))
					}
				}()
				time.Sleep(300 * time.Millisecond)
				synctest.Wait()
				if got := inFlight.Load(); got < test.least || got > test.most {
					t.Errorf("%d requests are in flight, want %d to %d", got, test.least, test.most)
				}
				_ = client.Close()
				time.Sleep(2 * time.Hour)
			})
		})
	}
}
