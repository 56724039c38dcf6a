package authentication

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"
)

// Unsigned accepts and makes Kafka's tokens for development (KIP-255). They prove nothing.
type Unsigned struct {
	Options map[string]string // of the listener's JAAS text
}

// User returns the name with which this broker logs in to others.
func (u *Unsigned) User() string {
	return u.Options["unsecuredLoginStringClaim_"+cmp.Or(u.Options["unsecuredLoginPrincipalClaimName"], "sub")]
}

// Token implements oauth2.TokenSource.
func (u *Unsigned) Token() (*oauth2.Token, error) {
	claims := map[string]any{"exp": time.Now().Add(time.Hour).Unix()}
	for option, value := range u.Options {
		if name, is := strings.CutPrefix(option, "unsecuredLoginStringClaim_"); is {
			claims[name] = value
		} else if name, is := strings.CutPrefix(option, "unsecuredLoginListClaim_"); is && value != "" {
			claims[name] = strings.Split(value[1:], value[:1])
		}
	}
	text, err := json.Marshal(claims)
	encode := base64.RawURLEncoding.EncodeToString
	return &oauth2.Token{AccessToken: encode([]byte(`{"alg":"none"}`)) + "." + encode(text) + "."}, err
}

func (u *Unsigned) check(raw string) (user string, expires time.Time, err error) {
	option := func(name, fallback string) string { return cmp.Or(u.Options["unsecuredValidator"+name], fallback) }
	var claims map[string]any
	token, err := jwt.ParseSigned(raw, []jose.SignatureAlgorithm{"none"})
	if err != nil || token.UnsafeClaimsWithoutVerification(&claims) != nil {
		return "", expires, errors.New("it is no unsigned token (JWT)")
	}
	if seconds, limited := claims["exp"].(float64); limited {
		skew, _ := strconv.ParseInt(option("AllowableClockSkewMs", ""), 10, 32) // or none
		expires = time.UnixMilli(int64(seconds*1000) + skew)
		if !expires.After(time.Now()) {
			return "", expires, fmt.Errorf("the token expired at %v", expires)
		}
	}
	scope := claims[option("ScopeClaimName", "scope")]
	scopes, _ := scope.([]any)
	for required := range strings.FieldsSeq(option("RequiredScope", "")) {
		if scope != required && !slices.Contains(scopes, any(required)) {
			return "", expires, fmt.Errorf("the token lacks the scope %s", required)
		}
	}
	user, _ = claims[option("PrincipalClaimName", "sub")].(string)
	if strings.TrimSpace(user) == "" {
		return "", expires, errors.New("the token names no user")
	}
	return user, expires, nil
}
