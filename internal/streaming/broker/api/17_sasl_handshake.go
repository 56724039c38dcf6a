package api

import (
	"cmp"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/security/authentication"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// SaslHandshake (key 17), versions 0 and 1, and SaslAuthenticate (key 36), versions 0 to 2. On a
// SASL listener, a client first chooses a mechanism with SaslHandshake. Then it sends its tokens
// with SaslAuthenticate, or after version 0 without a request around them (wire/bare.go). A client
// that has already authenticated, or need not, gets ILLEGAL_SASL_STATE.

// saslHandlers authenticate clients. authenticator is nil if no listener uses SASL.
type saslHandlers struct {
	*node
	authenticator *authentication.Authenticator
}

func (h *saslHandlers) handshakeAPI() api {
	return api{key: 17, max: 1, handle: h.handleHandshake, open: true}
}

func (h *saslHandlers) authenticateAPI() api {
	return api{key: 36, max: 2, waits: true, handle: h.handleAuthenticate, open: true}
}

// login is the state of a connection on a SASL listener.
type login struct {
	conversation *authentication.Conversation // nil: none is in progress
	mechanism    string                       // of the latest conversation
	began        time.Time
}

// isLoggingIn reports whether a client has chosen a mechanism, and is not authenticated.
func isLoggingIn(request *wire.Request) bool {
	return request.Principal == (access.Principal{}) && *request.State() != nil
}

// loginInterval is how long a client has to wait before it can authenticate again.
const loginInterval = time.Second

// mayRepeat reports whether a client may authenticate again: before its session ends, in the same way
// (KIP-368).
func mayRepeat(request *wire.Request, mechanism string) bool {
	if request.SessionEnd.IsZero() {
		return false
	}
	last := (*request.State()).(*login)
	return last.mechanism == mechanism && time.Since(last.began) >= loginInterval
}

func (h *saslHandlers) handleHandshake(request *wire.Request) {
	response := respond[*kmsg.SASLHandshakeResponse](request)
	mechanism := request.Body.(*kmsg.SASLHandshakeRequest).Mechanism
	if request.Principal != (access.Principal{}) && !mayRepeat(request, mechanism) {
		response.ErrorCode = kerr.IllegalSaslState.Code
		request.Reply(response)
		return
	}
	if isLoggingIn(request) {
		request.CloseConnection()
		return
	}
	response.SupportedMechanisms = h.authenticator.Enabled(request.Listener)
	if err := h.begin(request, mechanism); err != nil {
		response.ErrorCode = kerr.UnsupportedSaslMechanism.Code
	} else if request.Version == 0 {
		request.ExpectBareTokens()
	}
	request.Reply(response)
}

func (h *saslHandlers) begin(request *wire.Request, mechanism string) error {
	conversation, err := h.authenticator.Begin(request.Listener, mechanism)
	if err != nil {
		request.Warn("a client asks for a mechanism that its listener does not offer", "client", request.Address, "listener", request.Listener,
			"mechanism", fmt.Sprintf("%.20s", mechanism))
		return err
	}
	*request.State() = &login{conversation, mechanism, time.Now()}
	return nil
}

func (h *saslHandlers) handleAuthenticate(request *wire.Request) {
	if request.Bare && *request.State() == nil && h.begin(request, authentication.GSSAPI) != nil { // there was no handshake
		request.CloseConnection()
		return
	}
	response := respond[*kmsg.SASLAuthenticateResponse](request)
	response.SASLAuthBytes = []byte{}
	var state *login // nil if the client need not authenticate
	if request.Principal == (access.Principal{}) || !request.SessionEnd.IsZero() {
		state, _ = (*request.State()).(*login)
	}
	if state == nil || state.conversation == nil {
		if request.Principal == (access.Principal{}) {
			request.CloseConnection()
			return
		}
		response.ErrorCode = kerr.IllegalSaslState.Code
		response.ErrorMessage = kmsg.StringPtr("SaslAuthenticate request received after successful authentication")
		request.Reply(response)
		return
	}
	// This may wait briefly for the user's keys. Only this connection waits.
	reply, principal, err := state.step(request.Body.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)
	before, none := request.Principal, access.Principal{}
	if changed := principal != none && before != none && principal != before; err == nil && changed {
		//nolint:staticcheck // Kafka's words
		err = fmt.Errorf("Cannot change principals during re-authentication from %s.%s: %s.%s", before.Type, before.Name, principal.Type, principal.Name)
	}
	if err != nil {
		h.refuseLogin(request, response, err)
		return
	}
	response.SASLAuthBytes = reply
	if principal != (access.Principal{}) {
		now := time.Now()
		end := state.conversation.SessionEnd(now)
		if !end.IsZero() {
			response.SessionLifetimeMillis = max(end.Sub(now).Milliseconds(), 0)
		}
		request.Authenticated(principal, end, state.conversation.ByToken)
		state.conversation = nil
	}
	request.Reply(response)
}

// step continues the conversation. The libraries for it panic at some malformed messages, such as a
// proof of SCRAM that is too long. That is a failed login like others.
func (l *login) step(message []byte) (reply []byte, principal access.Principal, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			l.conversation.Refusal = fmt.Errorf("malformed message: %v", cause)
			reply, principal, err = nil, access.Principal{}, authentication.ErrAuthentication
		}
	}()
	return l.conversation.Step(message)
}

// refuseLogin delays the response, so that an attacker cannot try passwords quickly. After that, the
// client can only close the connection.
func (h *saslHandlers) refuseLogin(request *wire.Request, response *kmsg.SASLAuthenticateResponse, err error) {
	state := (*request.State()).(*login)
	request.Warn("a client could not authenticate", "client", request.Address, "listener", request.Listener, "mechanism", state.mechanism,
		"reason", cmp.Or(state.conversation.Refusal, err))
	state.conversation = nil
	request.Authenticated(access.Principal{}, time.Time{}, false)
	failure := refusal.New(kerr.SaslAuthenticationFailed, "%s", err)
	response.ErrorCode, response.ErrorMessage = refusal.Code(failure), refusal.Message(failure)
	time.AfterFunc(h.config.FailedAuthenticationDelay, func() { request.Reply(response) })
}
