package authentication

import (
	"sync"
	"time"

	"golang.org/x/oauth2"
)

// ownToken is the token with which this broker logs in to others. It is renewed when a fifth of its
// life is left, so that logins work during a short outage of the authorization server.
type ownToken struct {
	fetch  func() (*oauth2.Token, error)
	failed func(error)

	mu       sync.Mutex
	token    *oauth2.Token // nil before the first login
	renewAt  time.Time
	renewing bool
}

// Token implements oauth2.TokenSource. It waits for the server only if there is no valid token.
func (o *ownToken) Token() (*oauth2.Token, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.token.Valid() {
		token, err := o.fetch()
		if err != nil {
			return nil, err
		}
		o.keep(token)
	}
	if !o.token.Expiry.IsZero() && !o.renewing && time.Now().After(o.renewAt) {
		o.renewing = true
		go o.renew()
	}
	return o.token, nil
}

func (o *ownToken) keep(token *oauth2.Token) {
	o.token, o.renewAt = token, time.Now().Add(time.Until(token.Expiry)*4/5)
}

func (o *ownToken) renew() {
	token, err := o.fetch()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.renewing = false
	if err == nil {
		o.keep(token)
		return
	}
	o.renewAt = time.Now().Add(rereadInterval)
	o.failed(err)
}
