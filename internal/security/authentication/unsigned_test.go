package authentication

import (
	"encoding/base64"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/security/authentication/testtokens"
)

func TestUnsignedTokens(t *testing.T) {
	checker := newTestTokens(t, OAuth{Unsigned: &Unsigned{Options: map[string]string{
		"unsecuredValidatorRequiredScope": "a", "unsecuredLoginStringClaim_sub": "admin", "unsecuredLoginListClaim_scope": "|a|b",
	}}})
	for claims, want := range map[string]string{
		`{"sub":"alice","scope":" a ","exp":9.9E9,"iat":1.5}`: "alice",
		`{"sub":"alice","scope":[{},"a"],"exp":9.9E30}`:       "alice",
		`{"sub":"alice","scope":"a","exp":9.9E9,"nbf":9E9}`:   "alice",
		`{"sub":"alice","scope":"a"}`:                         "",
		`{"sub":"alice","scope":"a","exp":1.5}`:               "",
		`{"sub":"alice","scope":"a","exp":"9900000000"}`:      "",
		`{"sub":"alice","scope":"a","exp":9.9E9,"iat":9E9}`:   "",
		`{"sub":"alice","scope":"a","exp":9.9E9,"iat":"1"}`:   "",
		`{"sub":"alice","scope":"a b","exp":9.9E9}`:           "",
		`{"sub":"alice","scope":["b"],"exp":9.9E9}`:           "",
		`{"sub":1,"scope":"a","exp":9.9E9}`:                   "",
		`[]`:                                                  "",
	} {
		user, _, err := checker.check("eyJhbGciOiJub25lIn0." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".")
		if user != want || (err == nil) != (want != "") {
			t.Errorf("%s: %q, %v", claims, user, err)
		}
	}
	own, err := checker.own.Token()
	must.NoError(t, err)
	if user, _, err := checker.check(own.AccessToken); user != "admin" {
		t.Errorf("the broker's own: %q, %v", user, err)
	}
	if _, _, err := checker.check(own.AccessToken + "AAAA"); err == nil {
		t.Error("it accepts a signature")
	}
	if _, _, err := newTestTokens(t, OAuth{KeysURL: testtokens.NewIssuer(t).URL + "/keys"}).check(own.AccessToken); err == nil {
		t.Error("a listener with public keys accepts it")
	}
}
