package authentication

import (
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
