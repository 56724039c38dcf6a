package authentication

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"
)

// EncodeKeys returns keys as a user's configuration has them in Kafka.
func EncodeKeys(keys SCRAMKeys) string {
	text := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("salt=%s,stored_key=%s,server_key=%s,iterations=%d", text([]byte(keys.Salt)), text(keys.StoredKey), text(keys.ServerKey), keys.Iters)
}

// ScramIterations is the least number of iterations that Kafka accepts, and its default.
const ScramIterations = 4096

// NewKeys derives the keys of a password for ScramSHA256 or ScramSHA512, with a new salt.
func NewKeys(mechanism, password string, iterations int) SCRAMKeys {
	hash := scram.SHA512
	if mechanism == ScramSHA256 {
		hash = scram.SHA256
	}
	client, _ := hash.NewClientUnprepped("", password, "") // never fails; Kafka does not normalize passwords either
	return client.GetStoredCredentials(scram.KeyFactors{Salt: rand.Text(), Iters: iterations})
}

// DecodeKeys is the reverse of EncodeKeys.
func DecodeKeys(value string) (keys SCRAMKeys, err error) {
	fields := map[string]string{}
	for _, field := range strings.Split(value, ",") {
		name, text, _ := strings.Cut(field, "=")
		fields[strings.TrimSpace(name)] = text
	}
	bytes := func(name string) []byte {
		data, failure := base64.StdEncoding.DecodeString(fields[name])
		if failure != nil || len(data) == 0 {
			err = fmt.Errorf("the field %s is missing or malformed", name)
		}
		return data
	}
	keys.KeyFactors = scram.KeyFactors{Salt: string(bytes("salt"))}
	keys.StoredKey, keys.ServerKey = bytes("stored_key"), bytes("server_key")
	if keys.Iters, _ = strconv.Atoi(fields["iterations"]); keys.Iters <= 0 {
		err = fmt.Errorf("the field iterations is missing or malformed")
	}
	return keys, err
}
