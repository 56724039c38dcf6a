package authentication

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Doer sends a request on a connection.
type Doer interface {
	Do(ctx context.Context, request kmsg.Request) (kmsg.Response, error)
}

// answered is a connection that remembers whether it was lost.
type answered struct {
	Doer
	lost bool
}

func (c *answered) Do(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	response, err := c.Doer.Do(ctx, request)
	c.lost = c.lost || err != nil
	return response, err
}

// Login authenticates this broker on a new connection to another broker's listener on a host. It logs
// why the other broker refuses that.
func (a *Authenticator) Login(ctx context.Context, listener, host string, connection Doer) error {
	c := &answered{Doer: connection}
	err := a.login(ctx, listener, host, c)
	if !c.lost {
		a.failures.report(ctx, host, err)
	}
	return err
}

func (a *Authenticator) login(ctx context.Context, listener, host string, connection Doer) error {
	config, needed := a.sasl[listener]
	if !needed {
		return nil
	}
	handshake := &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: config.Mechanism}
	answer, err := connection.Do(ctx, handshake)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(answer.(*kmsg.SASLHandshakeResponse).ErrorCode); err != nil {
		return fmt.Errorf("log in with %s: %w", config.Mechanism, err)
	}
	step, err := a.client(listener, host)
	if err != nil {
		return err
	}
	token, err := step(nil)
	for err == nil && token != nil {
		request := &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: token}
		var response kmsg.Response
		if response, err = connection.Do(ctx, request); err != nil {
			return err
		}
		reply := response.(*kmsg.SASLAuthenticateResponse)
		if refused := kerr.ErrorForCode(reply.ErrorCode); refused != nil {
			if reply.ErrorMessage != nil {
				refused = fmt.Errorf("%w (%s)", refused, *reply.ErrorMessage)
			}
			return fmt.Errorf("log in as %s: %w", config.User, refused)
		}
		token, err = step(reply.SASLAuthBytes)
	}
	return err
}
