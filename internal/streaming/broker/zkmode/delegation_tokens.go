package zkmode

import (
	"context"
	"crypto/hmac"
	"crypto/sha512"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/security/authentication"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/registry"
)

// Tokens stores delegation tokens, and knows those with which clients log in.
type Tokens struct {
	*Broker
	credentials[tokenGrant]
	// keys has the credentials of the tokens in use: a tokenKeys by id and mechanism. They never
	// change, and take milliseconds to compute.
	keys sync.Map
}

type tokenKeys = func() (authentication.SCRAMKeys, error)

// tokenGrant is what a login needs of a token.
type tokenGrant struct {
	owner    string
	expiryMs int64
}

// NewTokens returns Tokens that are not loaded yet.
func NewTokens(b *Broker) *Tokens {
	return &Tokens{Broker: b, credentials: credentials[tokenGrant]{
		broker: b, inUse: b.Config.DelegationTokens.SecretKey != "",
		readOne: func(ctx context.Context, id string) (tokenGrant, error) {
			token, err := b.Registry.Token(ctx, id)
			return tokenGrant{token.Owner.Name, token.ExpiryMs}, unlessMissing(err)
		},
		readAll: func(ctx context.Context) (map[string]tokenGrant, error) {
			tokens, err := b.Registry.Tokens(ctx)
			all := make(map[string]tokenGrant, len(tokens))
			for i := range tokens {
				all[tokens[i].ID] = tokenGrant{tokens[i].Owner.Name, tokens[i].ExpiryMs}
			}
			return all, err
		},
	}}
}

// Login returns the token with which a client logs in. Expired ones are returned, too: the client's
// session then ends immediately.
func (t *Tokens) Login(id, mechanism string) (authentication.DelegationToken, error) {
	if !t.inUse {
		return authentication.DelegationToken{}, authentication.ErrAuthentication
	}
	token := t.forLogin(id)
	if token == (tokenGrant{}) {
		return authentication.DelegationToken{}, authentication.ErrAuthentication
	}
	compute, _ := t.keys.LoadOrStore([2]string{id, mechanism}, sync.OnceValues(func() (authentication.SCRAMKeys, error) {
		return authentication.TokenKeys(mechanism, t.Password(id), id)
	}))
	keys, err := compute.(tokenKeys)()
	return authentication.DelegationToken{Owner: token.owner, Expires: time.UnixMilli(token.expiryMs), Keys: keys}, err
}

// tokenPoll is how soon a new controller looks for expired tokens. Kafka's does so when it is elected.
const tokenPoll = time.Second

// Expire deletes expired tokens while this broker is the controller, until ctx ends.
func (t *Tokens) Expire(ctx context.Context, isController func() bool, clock *Clock) {
	interval := t.Config.DelegationTokens.CheckInterval
	var cleared, checked time.Time
	for background.Sleep(ctx, t.Runner, min(interval, tokenPoll)) {
		now := t.Runner.Now()
		if now.Sub(cleared) >= interval {
			cleared = now
			t.keys.Clear() // forgets those of deleted tokens
		}
		switch earliest := clock.Earliest(now); {
		case !isController() || earliest.IsZero():
			checked = time.Time{}
		case now.Sub(checked) >= interval:
			checked = now
			t.deleteExpired(ctx, earliest)
		}
	}
}

func (t *Tokens) deleteExpired(ctx context.Context, now time.Time) {
	tokens, err := t.Registry.Tokens(ctx)
	for i := range tokens {
		if tokens[i].ExpiryMs < now.UnixMilli() {
			err = errors.Join(err, t.Registry.ChangeToken(ctx, registry.OpDelete, &tokens[i]))
		}
	}
	if err == nil {
		err = t.Registry.DeleteTokenChanges(ctx)
	}
	if err != nil && ctx.Err() == nil {
		t.Logger.Warn("cannot delete expired delegation tokens; trying again later", "error", err)
	}
}

// Password returns the password of a token, in binary form.
func (t *Tokens) Password(id string) []byte {
	mac := hmac.New(sha512.New, []byte(t.Config.DelegationTokens.SecretKey))
	mac.Write([]byte(id))
	return mac.Sum(nil)
}

// Find returns the token with a password.
func (t *Tokens) Find(ctx context.Context, password []byte) (access.Token, error) {
	ids, err := t.Registry.TokenIDs(ctx)
	if err != nil {
		return access.Token{}, err
	}
	at := slices.IndexFunc(ids, func(id string) bool { return hmac.Equal(t.Password(id), password) })
	if at < 0 {
		return access.Token{}, kerr.DelegationTokenNotFound
	}
	token, err := t.Registry.Token(ctx, ids[at])
	return token, orNotFound(err)
}

// orNotFound converts the error of a token that has been deleted in the meantime.
func orNotFound(err error) error {
	if errors.Is(err, registry.ErrNoNode) {
		return kerr.DelegationTokenNotFound
	}
	return err
}

// All returns all tokens.
func (t *Tokens) All(ctx context.Context) ([]access.Token, error) { return t.Registry.Tokens(ctx) }

// Create stores a new token.
func (t *Tokens) Create(ctx context.Context, token *access.Token) error {
	return t.Registry.ChangeToken(ctx, registry.OpCreate, token)
}

// Update stores a token that has changed.
func (t *Tokens) Update(ctx context.Context, token *access.Token) error {
	return orNotFound(t.Registry.ChangeToken(ctx, registry.OpSet, token))
}

// Delete deletes a token.
func (t *Tokens) Delete(ctx context.Context, token *access.Token) error {
	return t.Registry.ChangeToken(ctx, registry.OpDelete, token)
}
