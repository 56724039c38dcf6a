package zkmode

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/security/authentication"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/registry"
)

// Tokens knows the delegation tokens with which clients log in.
type Tokens struct {
	*Broker
	credentials[tokenGrant]
	Changes *registry.Changes // the caller runs it
	ids     sync.Map          // by the SHA-256 of the password, so that the time of a search tells nothing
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
	t := &Tokens{Broker: b, credentials: credentials[tokenGrant]{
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
	t.stored, t.Changes = t.index, b.Registry.TokenChanges(t.Load, t.LoadAll)
	return t
}

func (t *Tokens) index(id string, exists bool) {
	if key := sha256.Sum256(t.Password(id)); exists {
		t.ids.Store(key, id)
	} else {
		t.ids.Delete(key)
	}
}

// Find returns the id of the token with a password, or DELEGATION_TOKEN_NOT_FOUND. The call follows a sync.
func (t *Tokens) Find(ctx context.Context, password []byte) (string, error) {
	if err := t.Changes.CatchUp(ctx); err != nil {
		return "", err
	}
	if id, found := t.ids.Load(sha256.Sum256(password)); found {
		return id.(string), nil
	}
	return "", kerr.DelegationTokenNotFound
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
func (t *Tokens) Expire(ctx context.Context, isController func() bool, fenced func() *registry.Registry, clock *Clock) {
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
			t.deleteExpired(ctx, fenced(), earliest)
		}
	}
}

func (t *Tokens) deleteExpired(ctx context.Context, fenced *registry.Registry, now time.Time) {
	valid := func(token *access.Token) (bool, error) { return token.ExpiryMs >= now.UnixMilli(), nil }
	tokens, err := fenced.Tokens(ctx)
	for i := range tokens {
		if keep, _ := valid(&tokens[i]); keep {
			continue
		}
		if failure := fenced.AlterToken(ctx, tokens[i].ID, valid); !errors.Is(failure, kerr.DelegationTokenNotFound) { // it may have been renewed
			err = errors.Join(err, failure)
		}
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
