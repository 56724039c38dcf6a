package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
)

// grantSessions answers requests of version 1, and notes their keys. A login holds for 100 s.
func grantSessions(conn net.Conn, keys *[]kmsg.Key) {
	var size uint32
	for binary.Read(conn, binary.BigEndian, &size) == nil {
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		key := kmsg.Key(binary.BigEndian.Uint16(frame))
		*keys = append(*keys, key)
		response := key.Response()
		response.SetVersion(1)
		if login, ok := response.(*kmsg.SASLAuthenticateResponse); ok {
			login.SessionLifetimeMillis = 100_000
		}
		body := response.AppendTo(frame[4:8]) // after the correlation id
		_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
	}
}

func TestLoginIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		var arrived []kmsg.Key
		go grantSessions(far, &arrived)
		client := NewClient(near, ClientOptions{})
		defer client.Close()
		var refusal error
		must.NoError(t, client.LogIn(t.Context(), func(ctx context.Context) error {
			time.Sleep(time.Second)
			_, err := client.Do(ctx, &kmsg.SASLAuthenticateRequest{Version: 1})
			return errors.Join(err, refusal)
		}))
		sendAfter := func(pause time.Duration, keys ...kmsg.Key) {
			time.Sleep(pause)
			results := make(chan error, len(keys))
			for _, key := range keys {
				request := key.Request()
				request.SetVersion(1)
				client.Start(request, func(_ kmsg.Response, err error) { results <- err })
			}
			for _, key := range keys {
				if err := <-results; !errors.Is(err, refusal) {
					t.Errorf("%s: %v, want %v", key.Name(), err, refusal)
				}
			}
		}
		sendAfter(80*time.Second, kmsg.Fetch)
		sendAfter(10*time.Second, kmsg.ApiVersions, kmsg.Metadata, kmsg.Fetch)
		sendAfter(80*time.Second, kmsg.Fetch)
		refusal = errors.New("the password has changed")
		sendAfter(time.Hour, kmsg.Metadata, kmsg.Fetch)

		const login = kmsg.SASLAuthenticate
		want := []kmsg.Key{login, kmsg.Fetch, kmsg.ApiVersions, login, kmsg.Metadata, kmsg.Fetch, kmsg.Fetch, login}
		if !slices.Equal(arrived, want) {
			t.Errorf("the broker got %v, want %v", arrived, want)
		}
	})
}
