package api

import (
	"crypto/rand"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/wire"
)

// CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken
// (keys 38 to 41; KIP-48). A client with a token is its owner, until the token expires. Version 3
// of the first and the last has a requester, who makes a token for another owner (KIP-373).
//
// Any broker serves them. The tokens are in ZooKeeper. Their passwords are not: they follow from
// the ids and delegation.token.secret.key, which all brokers have.

type tokenHandlers struct {
	*node
	tokens Tokens
}

func (h *tokenHandlers) createTokenAPI() api { return api{key: 38, max: 3, administer: h.handleCreate} }
func (h *tokenHandlers) renewTokenAPI() api  { return api{key: 39, max: 2, administer: h.handleRenew} }
func (h *tokenHandlers) expireTokenAPI() api { return api{key: 40, max: 2, administer: h.handleExpire} }
func (h *tokenHandlers) describeTokensAPI() api {
	return api{key: 41, max: 3, administer: h.handleDescribe}
}

// check returns why a client may not use these APIs, or nil. It must have proved who it is, and not
// by a token, which could otherwise replace itself forever.
func (h *tokenHandlers) check(request *wire.Request) error {
	switch {
	case request.ByToken || request.Principal == access.Anonymous:
		return kerr.DelegationTokenRequestNotAllowed
	case h.config.DelegationTokens.SecretKey == "":
		return kerr.DelegationTokenAuthDisabled
	}
	return nil
}

func (h *tokenHandlers) handleCreate(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.CreateDelegationTokenRequest)
	response := respond[*kmsg.CreateDelegationTokenResponse](request)
	token := access.Token{Owner: request.Principal, Requester: request.Principal, IssueMs: -1, ExpiryMs: -1, MaxMs: -1}
	if name := textOrEmpty(body.OwnerPrincipalName); name != "" {
		token.Owner = access.Principal{Type: textOrEmpty(body.OwnerPrincipalType), Name: name}
	}
	response.HMAC = []byte{}
	if created, err := h.create(store, request, token); err != nil {
		response.ErrorCode = h.code(err)
	} else {
		token, response.HMAC = created, h.tokens.Password(created.ID)
	}
	response.PrincipalType, response.PrincipalName = token.Owner.Type, token.Owner.Name
	response.TokenRequesterPrincipalType, response.TokenRequesterPrincipalName = token.Requester.Type, token.Requester.Name
	response.IssueTimestamp, response.ExpiryTimestamp, response.MaxTimestamp = token.IssueMs, token.ExpiryMs, token.MaxMs
	response.TokenID = token.ID
	request.Reply(response)
}

// create completes a token that has an owner and a requester, and stores it.
func (h *tokenHandlers) create(store Store, request *wire.Request, token access.Token) (access.Token, error) {
	if err := h.check(request); err != nil {
		return token, err
	}
	if token.Owner != token.Requester && h.may(request, access.CreateTokens, access.User(token.Owner)) != nil {
		return token, kerr.DelegationTokenAuthorizationFailed
	}
	body := request.Body.(*kmsg.CreateDelegationTokenRequest)
	for _, renewer := range body.Renewers {
		if renewer.PrincipalType != "User" {
			return token, kerr.InvalidPrincipalType
		}
		token.Renewers = append(token.Renewers, access.Principal{Type: renewer.PrincipalType, Name: renewer.PrincipalName})
	}
	lifetime := h.config.DelegationTokens.MaxLifetime.Milliseconds()
	if body.MaxLifetimeMillis > 0 {
		lifetime = min(lifetime, body.MaxLifetimeMillis)
	}
	token.ID, token.IssueMs = rand.Text(), time.Now().UnixMilli()
	token.MaxMs = token.IssueMs + lifetime
	token.ExpiryMs = token.IssueMs + min(lifetime, h.config.DelegationTokens.Expiry.Milliseconds())
	ctx, cancel := h.storeContext()
	defer cancel()
	err := store.CreateToken(ctx, &token)
	h.audit(request, err, "create token", "token", token.ID, "owner", token.Owner.String())
	return token, err
}

func (h *tokenHandlers) handleRenew(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.RenewDelegationTokenRequest)
	response := respond[*kmsg.RenewDelegationTokenResponse](request)
	period := body.RenewTimeMillis
	if period < 0 {
		period = h.config.DelegationTokens.Expiry.Milliseconds()
	}
	expiry, err := h.setExpiry(store, request, body.HMAC, period)
	response.ExpiryTimestamp, response.ErrorCode = expiry, h.code(err)
	request.Reply(response)
}

func (h *tokenHandlers) handleExpire(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.ExpireDelegationTokenRequest)
	response := respond[*kmsg.ExpireDelegationTokenResponse](request)
	expiry, err := h.setExpiry(store, request, body.HMAC, body.ExpiryPeriodMillis)
	response.ExpiryTimestamp, response.ErrorCode = expiry, h.code(err)
	request.Reply(response)
}

// setExpiry lets the token with a password expire after a period, or deletes it if the period is
// negative. It returns the time of expiry, or -1 with an error. All times are in milliseconds.
func (h *tokenHandlers) setExpiry(store Store, request *wire.Request, password []byte, period int64) (int64, error) {
	if err := h.check(request); err != nil {
		return -1, err
	}
	ctx, cancel := h.storeContext()
	defer cancel()
	if err := store.SyncOnce(ctx); err != nil {
		return -1, err
	}
	id, err := h.tokens.Find(ctx, password)
	if err != nil {
		return -1, err
	}
	var changed *access.Token // nil unless the client may change it
	err = store.AlterToken(ctx, id, func(token *access.Token) (keep bool, err error) {
		switch now := time.Now().UnixMilli(); {
		case token.Owner != request.Principal && !slices.Contains(token.Renewers, request.Principal):
			return false, kerr.DelegationTokenOwnerMismatch
		case period < 0:
			token.ExpiryMs = now
		case token.ExpiryMs < now:
			return false, kerr.DelegationTokenExpired
		default:
			token.ExpiryMs = now + min(period, token.MaxMs-now)
		}
		changed = token
		return period >= 0, nil
	})
	if changed != nil {
		h.audit(request, err, "set expiry of token", "token", changed.ID, "owner", changed.Owner.String(), "expiry", time.UnixMilli(changed.ExpiryMs))
	}
	if err != nil {
		return -1, err
	}
	return changed.ExpiryMs, nil
}

func (h *tokenHandlers) handleDescribe(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.DescribeDelegationTokenRequest)
	response := respond[*kmsg.DescribeDelegationTokenResponse](request)
	defer request.Reply(response)
	ctx, cancel := h.storeContext()
	defer cancel()
	err := h.check(request)
	var tokens []access.Token
	if err == nil && (body.Owners == nil || len(body.Owners) > 0) {
		tokens, err = store.Tokens(ctx)
	}
	response.ErrorCode = h.code(err)
	for i := range tokens {
		if h.shows(request, &tokens[i]) {
			response.TokenDetails = append(response.TokenDetails, h.describe(&tokens[i]))
		}
	}
}

// shows reports whether a client asks for a token, and may see it.
func (h *tokenHandlers) shows(request *wire.Request, token *access.Token) bool {
	concerned := append([]access.Principal{token.Owner, token.Requester}, token.Renewers...)
	owners := request.Body.(*kmsg.DescribeDelegationTokenRequest).Owners
	if owners != nil && !slices.ContainsFunc(owners, func(o kmsg.DescribeDelegationTokenRequestOwner) bool {
		return slices.Contains(concerned, access.Principal{Type: o.PrincipalType, Name: o.PrincipalName})
	}) {
		return false
	}
	return slices.Contains(concerned, request.Principal) ||
		h.may(request, access.Describe, access.Resource{Kind: access.DelegationTokenKind, Name: token.ID}) == nil ||
		h.may(request, access.DescribeTokens, access.User(token.Owner)) == nil
}

func (h *tokenHandlers) describe(token *access.Token) kmsg.DescribeDelegationTokenResponseTokenDetail {
	detail := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
	detail.PrincipalType, detail.PrincipalName = token.Owner.Type, token.Owner.Name
	detail.TokenRequesterPrincipalType, detail.TokenRequesterPrincipalName = token.Requester.Type, token.Requester.Name
	detail.IssueTimestamp, detail.ExpiryTimestamp, detail.MaxTimestamp = token.IssueMs, token.ExpiryMs, token.MaxMs
	detail.TokenID, detail.HMAC = token.ID, h.tokens.Password(token.ID)
	for _, renewer := range token.Renewers {
		detail.Renewers = append(detail.Renewers,
			kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: renewer.Type, PrincipalName: renewer.Name})
	}
	return detail
}
