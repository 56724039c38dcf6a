package objectstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"
)

// watchdog cancels a request when no byte has moved for a while. A limit for the whole request
// would be too short for a slow link, or too long for a dead one.
type watchdog struct {
	next     http.RoundTripper
	patience time.Duration
}

func (w watchdog) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Method == http.MethodPost && request.URL.Query().Has("uploadId") {
		w.patience *= completionFactor
	}
	ctx, cancel := context.WithCancelCause(request.Context())
	timer := time.AfterFunc(w.patience, func() { cancel(fmt.Errorf("no progress for %v", w.patience)) })
	stop := func() {
		timer.Stop()
		cancel(nil)
	}
	watched := func(r io.Reader) io.Reader {
		return readerFunc(func(p []byte) (int, error) {
			timer.Reset(w.patience)
			return r.Read(p)
		})
	}
	request = request.WithContext(ctx)
	if sent := request.Body; sent != nil && sent != http.NoBody {
		var caller loan // after a failure, net/http can still read the body that the next attempt rewinds
		defer caller.end()
		request.Body = httpBody{caller.reader(watched(sent)), sent.Close}
	}
	response, err := w.next.RoundTrip(request)
	if err != nil {
		defer stop()
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	received := response.Body
	response.Body = httpBody{watched(received), func() error {
		defer stop()
		return received.Close()
	}}
	return response, nil
}

type httpBody struct {
	io.Reader
	close func() error
}

func (b httpBody) Close() error { return b.close() }
