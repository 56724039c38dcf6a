package authentication

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/oauth2"

	"understudy/internal/checks/must"
)

// otherBroker answers a login with its own answer, or is lost.
type otherBroker struct {
	answer *kmsg.SASLAuthenticateResponse
}

func (b otherBroker) Do(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	if _, first := request.(*kmsg.SASLHandshakeRequest); first {
		return kmsg.NewPtrSASLHandshakeResponse(), nil
	}
	if b.answer == nil {
		return nil, errors.New("the connection is lost")
	}
	return b.answer, nil
}

// TestRefusedLogin: the log of the broker that cannot log in has the reason, but not at each attempt.
func TestRefusedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		a, err := New(nil, map[string]SASL{"SASL": {Mechanism: Plain, User: "broker", Password: "SECRET"}}, slog.New(slog.NewTextHandler(&log, nil)))
		must.NoError(t, err)
		login := func(host string, answer *kmsg.SASLAuthenticateResponse) {
			if err := a.Login(t.Context(), "SASL", host, otherBroker{answer}); err == nil {
				t.Error("the login succeeds")
			}
		}
		refused := kmsg.NewPtrSASLAuthenticateResponse()
		refused.ErrorCode = kerr.SaslAuthenticationFailed.Code
		for attempt := range 100 {
			refused.ErrorMessage = new(fmt.Sprint("Authentication failed: Invalid username or password at 10:00:", attempt))
			login("b2", refused)
			login("b3", nil)
		}
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "host=b2") || !strings.Contains(got, "Invalid username or password") || strings.Contains(got, "SECRET") {
			t.Errorf("the log is\n%s", got)
		}
		time.Sleep(failureInterval)
		login("b2", refused)
		if strings.Count(log.String(), "\n") != 2 {
			t.Errorf("after a minute, the log is\n%s", &log)
		}
	})
}

// TestRefusedToken: with OAUTHBEARER, the first answer to a wrong token is no error yet.
func TestRefusedToken(t *testing.T) {
	a := &Authenticator{sasl: map[string]SASL{"SASL": {Mechanism: OAuthBearer}}}
	a.failures = failures{logger: slog.New(slog.DiscardHandler), last: map[string]failure{}}
	a.tokens = map[string]*tokens{"SASL": {own: validToken{}}}
	refused := &kmsg.SASLAuthenticateResponse{SASLAuthBytes: []byte(`{"status":"invalid_token"}`)}
	if err := a.Login(t.Context(), "SASL", "b2", otherBroker{refused}); err == nil || !strings.Contains(err.Error(), "invalid_token") {
		t.Error(err)
	}
	if err := a.Login(t.Context(), "SASL", "b2", otherBroker{kmsg.NewPtrSASLAuthenticateResponse()}); err != nil {
		t.Error(err)
	}
}

type validToken struct{}

func (validToken) Token() (*oauth2.Token, error) { return &oauth2.Token{AccessToken: "x"}, nil }
