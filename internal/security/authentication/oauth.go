package authentication

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"understudy/internal/security/keystore"
)

// OAuth configures the mechanism OAUTHBEARER. Clients bring a token that an authorisation server has
// signed (KIP-768).
type OAuth struct {
	// KeysURL has the authorisation server's public keys: http, https or file
	// (sasl.oauthbearer.jwks.endpoint.url). They are read again after Refresh, and when a token names
	// an unknown key.
	KeysURL string
	Refresh time.Duration

	Issuer    string        // sasl.oauthbearer.expected.issuer; "" accepts all
	Audiences []string      // sasl.oauthbearer.expected.audience: a token must have one of them
	Skew      time.Duration // sasl.oauthbearer.clock.skew.seconds
	UserClaim string        // sasl.oauthbearer.sub.claim.name

	// These are for this broker's own tokens, with which it logs in to other brokers.
	TokenURL               string // sasl.oauthbearer.token.endpoint.url: http, https, or a file with the token
	ClientID, ClientSecret string
	Scope                  string

	// Keys are for the connections to the authorization server. Without any, the system's authorities
	// are trusted.
	Keys keystore.Files

	Unsigned *Unsigned // if it is set, nothing else is
}

// signatures are the accepted algorithms: those with a public key.
var signatures = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// tokens checks the tokens of clients, and fetches this broker's own.
type tokens struct {
	config OAuth
	keys   *publicKeys
	own    oauth2.TokenSource
}

// requestBound limits a request to the authorisation server.
const requestBound = 10 * time.Second

func newTokens(config OAuth, logger *slog.Logger) (*tokens, error) {
	if config.Unsigned != nil {
		return &tokens{config: config, own: config.Unsigned}, nil
	}
	trust, err := config.Keys.Read()
	if err != nil {
		return nil, err
	}
	if config.Issuer == "" || len(config.Audiences) == 0 {
		logger.Warn("tokens for other services may be accepted; set sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience",
			"issuer", config.Issuer, "audience", config.Audiences)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = &tls.Config{RootCAs: trust.Trusted, Certificates: trust.Certificates}
	client := &http.Client{Transport: explaining{transport, trust}, Timeout: requestBound, CheckRedirect: checkRedirect}
	return &tokens{
		config: config,
		keys: &publicKeys{address: config.KeysURL, refresh: config.Refresh, client: client, failed: func(err error) {
			logger.Warn("cannot read the public keys of the authorization server; tokens with known keys stay valid", "error", err)
		}},
		own: &ownToken{
			fetch: func() (*oauth2.Token, error) { return fetchToken(&config, client) },
			failed: func(err error) {
				logger.Warn("cannot renew the token for logins to other brokers; the old one is valid until it expires", "error", withoutAnswer(err))
			},
		},
	}, nil
}

// claims returns the content of a token after a check of its signature.
func (t *tokens) claims(raw string) (claims jwt.Claims, others map[string]any, err error) {
	token, err := jwt.ParseSigned(raw, signatures)
	if err != nil {
		return claims, nil, errors.New("it is no signed token (JWT)")
	}
	verify := func(keys []jose.JSONWebKey) error {
		err := errors.New("no key is known")
		for _, key := range keys {
			if err = token.Claims(key.Key, &claims, &others); err == nil {
				return nil
			}
		}
		return err
	}
	id := token.Headers[0].KeyID
	keys := t.keys.find(id)
	err = verify(keys)
	if len(keys) == 0 || err != nil && id == "" {
		if keys, err = t.keys.findNew(id); err == nil {
			err = verify(keys)
		}
	}
	return claims, others, err
}

// check returns the user whom a token names, and when the client needs a new one. Kafka's rules are in
// ValidatorAccessTokenValidator.
func (t *tokens) check(raw string) (user string, expires time.Time, err error) {
	if t.config.Unsigned != nil {
		return t.config.Unsigned.check(raw)
	}
	claims, others, err := t.claims(raw)
	if err != nil {
		return "", expires, err
	}
	now := time.Now()
	switch {
	case claims.Expiry == nil || claims.IssuedAt == nil || claims.IssuedAt.Time().Unix() <= 0:
		return "", expires, errors.New("the token does not say when it was issued, or when it expires")
	case t.config.Issuer != "" && claims.Issuer != t.config.Issuer:
		return "", expires, fmt.Errorf("the token is from %q; sasl.oauthbearer.expected.issuer is %q", claims.Issuer, t.config.Issuer)
	case claims.NotBefore != nil && claims.NotBefore.Time().After(now.Add(t.config.Skew)):
		return "", expires, fmt.Errorf("the token is not valid before %v", claims.NotBefore.Time())
	}
	if expires = claims.Expiry.Time(); !expires.After(now) {
		expires = expires.Add(t.config.Skew)
	}
	if !expires.After(now) {
		return "", expires, fmt.Errorf("the token expired at %v", claims.Expiry.Time())
	}
	accepted := func(audience string) bool { return slices.Contains(t.config.Audiences, audience) }
	if len(claims.Audience)+len(t.config.Audiences) > 0 && !slices.ContainsFunc(claims.Audience, accepted) {
		return "", expires, fmt.Errorf("the token is for %q; sasl.oauthbearer.expected.audience is %q", claims.Audience, t.config.Audiences)
	}
	user, _ = others[t.config.UserClaim].(string)
	if user = strings.TrimSpace(user); user == "" {
		return "", expires, fmt.Errorf("the token has no text in the claim %s", t.config.UserClaim)
	}
	return user, expires, nil
}

// bearerForm is a client's first message (RFC 7628): a user to act as, the token, and extensions.
var bearerForm = regexp.MustCompile(`^n,(?:a=([^,\x01]*))?,\x01(?:[A-Za-z]+=[^\x01]*\x01)*?auth=(?i:bearer) +([-\w.]+)\x01(?:[A-Za-z]+=[^\x01]*\x01)*\x01$`)

// begin starts a conversation. After a refused token, the client first gets a message that says so,
// and sends one byte. Only the response to that is an error.
func (t *tokens) begin(c *Conversation) {
	refused := false
	c.step = func(message []byte) ([]byte, string, error) {
		form := bearerForm.FindSubmatch(message)
		if refused || form == nil {
			return nil, "", errToken
		}
		user, expires, err := t.check(string(form[2]))
		if actAs := string(form[1]); err == nil && actAs != "" && actAs != user {
			err = fmt.Errorf("the token is for the user %s, and the client wants to act as %s", user, actAs)
		}
		if err != nil {
			refused = true
			c.Refusal = err
			return []byte(errToken.Error()), "", nil //nolint:nilerr // the next message gets the error
		}
		c.expires = expires
		return []byte{}, user, nil
	}
}

// errToken refuses a client, in the words of Kafka.
var errToken = errors.New(`{"status":"invalid_token"}`)

// withoutAnswer returns an error that does not quote the answer of the authorization server.
func withoutAnswer(err error) error {
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return fmt.Errorf("the status is %s, and the error %q", refused.Response.Status, refused.ErrorCode)
	}
	return err
}

// message returns what this broker sends to log in to another one.
func (t *tokens) message() ([]byte, error) {
	token, err := t.own.Token()
	if err != nil {
		return nil, fmt.Errorf("get a token from %s: %w", t.config.TokenURL, withoutAnswer(err))
	}
	return []byte("n,,\x01auth=Bearer " + token.AccessToken + "\x01\x01"), nil
}

// explaining says why the certificate of an authorization server is refused.
type explaining struct {
	*http.Transport
	trust *keystore.Store
}

func (e explaining) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := e.Transport.RoundTrip(request)
	return response, e.trust.Explain(err)
}
