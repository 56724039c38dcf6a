package authentication

import (
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/xdg-go/scram"
)

// DelegationToken is a token with which a client logs in as its owner, by SCRAM (KIP-48).
type DelegationToken struct {
	Owner   string
	Expires time.Time
	Keys    SCRAMKeys
}

// hasTokenExtension reports whether the first message of SCRAM names a token instead of a user.
func hasTokenExtension(first []byte) bool {
	return slices.Contains(strings.Split(string(first), ","), "tokenauth=true")
}

// tokenIterations is the least number that clients accept. The password is too long to guess.
const tokenIterations = 4096

// TokenKeys returns a token's credentials. Its password is the HMAC, and the salt has to be
// different for each token.
func TokenKeys(mechanism string, hmac []byte, salt string) (SCRAMKeys, error) {
	client := newSCRAMClient(mechanism, "", base64.StdEncoding.EncodeToString(hmac))
	return client.GetStoredCredentials(scram.KeyFactors{Salt: salt, Iters: tokenIterations}), nil
}
