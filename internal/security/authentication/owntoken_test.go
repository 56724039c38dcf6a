package authentication

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/oauth2"
)

// TestOwnToken: a broker renews its token before it expires, and uses it until then if that fails.
func TestOwnToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests, down := 0, false
		own := &ownToken{failed: func(error) {}, fetch: func() (*oauth2.Token, error) {
			requests++
			if down {
				return nil, errors.New("down")
			}
			return &oauth2.Token{AccessToken: strconv.Itoa(requests), Expiry: time.Now().Add(time.Hour)}, nil
		}}
		login := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			token, err := own.Token()
			if (err == nil) != (want != "") || err == nil && token.AccessToken != want {
				t.Errorf("%+v, %v; want %q", token, err, want)
			}
			synctest.Wait()
		}
		login(0, "1")
		login(40*time.Minute, "1")
		login(9*time.Minute, "1") // begins to renew it
		login(0, "2")
		down = true
		login(50*time.Minute, "2")
		login(5*time.Minute, "2")
		login(10*time.Minute, "")
		down = false
		login(0, strconv.Itoa(requests+1))
	})
}
