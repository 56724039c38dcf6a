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

// check applies the rules of Kafka's OAuthBearerUnsecuredValidatorCallbackHandler, so that a test which passes here passes there.
func (u *Unsigned) check(raw string) (user string, expires time.Time, err error) {
	var claims map[string]any
	token, err := jwt.ParseSigned(raw, []jose.SignatureAlgorithm{"none"})
	if err != nil || !strings.HasSuffix(raw, ".") || token.UnsafeClaimsWithoutVerification(&claims) != nil {
		return "", expires, errors.New("it is no unsigned token (JWT)")
	}
	if expires, err = u.checkTimes(claims, time.Now()); err != nil {
		return "", expires, err
	}
	if err := u.checkScope(claims[u.option("ScopeClaimName", "scope")]); err != nil {
		return "", expires, err
	}
	user, _ = claims[u.option("PrincipalClaimName", "sub")].(string)
	if strings.TrimSpace(user) == "" {
		return "", expires, errors.New("the token names no user")
	}
	return user, expires, nil
}

func (u *Unsigned) option(name, fallback string) string {
	return cmp.Or(strings.TrimSpace(u.Options["unsecuredValidator"+name]), fallback)
}

func (u *Unsigned) checkTimes(claims map[string]any, now time.Time) (expires time.Time, err error) {
	const latestMs = 1 << 53 // later times would overflow
	timeOf := func(seconds float64) time.Time { return time.UnixMilli(int64(min(max(seconds*1000, 0), latestMs))) }
	skewMs, _ := strconv.ParseInt(u.option("AllowableClockSkewMs", ""), 10, 32) // or none
	skew := time.Duration(skewMs) * time.Millisecond
	expiry, limited := claims["exp"].(float64)
	if !limited {
		return expires, errors.New("the token has no number in the claim exp")
	}
	if expires = timeOf(expiry).Add(skew); !expires.After(now) {
		return expires, fmt.Errorf("the token expired at %v", expires)
	}
	claim, given := claims["iat"]
	switch issue, isNumber := claim.(float64); {
	case !given:
	case !isNumber:
		return expires, errors.New("the token has no number in the claim iat")
	case timeOf(issue).After(now.Add(skew)):
		return expires, fmt.Errorf("the token is issued in the future, at %v", timeOf(issue))
	case expiry <= issue:
		return expires, errors.New("the token expires before it is issued")
	}
	return expires, nil
}

// checkScope takes a list, or a text, which is one scope even if it has spaces.
func (u *Unsigned) checkScope(claim any) error {
	if _, isNumber := claim.(float64); isNumber {
		return errors.New("the token's scope is a number")
	}
	scopes, isList := claim.([]any)
	if !isList && claim != nil {
		scopes = []any{claim}
	}
	for required := range strings.FieldsSeq(u.option("RequiredScope", "")) {
		if !slices.ContainsFunc(scopes, func(scope any) bool { return strings.TrimSpace(fmt.Sprint(scope)) == required }) {
			return fmt.Errorf("the token lacks the scope %s", required)
		}
	}
	return nil
}
