package objectstore

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	keysFileLifetime = 10 * time.Second
	refreshPause     = 30 * time.Second // after a failed refresh of keys that are still valid
)

func (c S3Config) credentials() *credentials.Credentials {
	switch {
	case c.Keys != Keys{}:
		return credentials.New(&credentials.Static{Value: c.Keys.value()})
	case c.KeysFile != "":
		return credentials.New(&keysFile{path: c.KeysFile})
	case c.Provider == Anonymous:
		return credentials.NewStaticV4("", "", "")
	}
	providers := []namedProvider{
		{"variables", &credentials.EnvAWS{}}, {"profile", &credentials.FileAWSCredentials{}}, {"role", &credentials.IAM{Region: c.Region}},
	}
	if c.Provider != AnyProvider {
		providers = providers[c.Provider-Environment:][:1]
	}
	return credentials.New(&keysChain{providers: providers, now: time.Now})
}

func (k Keys) value() credentials.Value {
	return credentials.Value{AccessKeyID: string(k.ID), SecretAccessKey: string(k.Secret), SessionToken: string(k.Token), SignerType: credentials.SignatureV4}
}

type namedProvider struct {
	name string
	credentials.Provider
}

// keysChain takes the keys of the first provider that has some. The client's own chain drops all errors, continues without
// keys, and gives up valid ones if their early refresh fails. credentials.Credentials makes one call at a time.
type keysChain struct {
	providers []namedProvider
	now       func() time.Time

	current credentials.Provider // of keys
	keys    credentials.Value
	retryAt time.Time
}

func (c *keysChain) IsExpired() bool {
	return c.current == nil || c.current.IsExpired() && !(c.now().Before(c.retryAt) && c.now().Before(c.keys.Expiration))
}

func (c *keysChain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

func (c *keysChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	var causes []string
	for _, p := range c.providers {
		keys, err := p.RetrieveWithCredContext(cc)
		if err == nil && keys.AccessKeyID != "" && keys.SecretAccessKey != "" {
			c.current, c.keys = p.Provider, keys
			return keys, nil
		}
		if p.Provider == c.current && c.now().Before(c.keys.Expiration) {
			c.retryAt = c.now().Add(refreshPause)
			return c.keys, nil
		}
		causes = append(causes, p.name+": "+causeOf(err))
	}
	return credentials.Value{}, fmt.Errorf("no keys are configured, and none were found (%s)", strings.Join(causes, "; "))
}

// causeOf leaves out what looks like a secret: the error for a malformed profile quotes its line.
func causeOf(err error) string {
	if err == nil {
		return "none"
	}
	if _, ofFile := errors.AsType[*os.PathError](err); ofFile {
		return err.Error()
	}
	return regexp.MustCompile(`[A-Za-z0-9/+]{40,}`).ReplaceAllString(strings.TrimSpace(err.Error()), hidden)
}

// keysFile provides the keys of S3Config.KeysFile.
type keysFile struct {
	credentials.Expiry
	path string
	last Keys // they serve while the file is being replaced
}

func (f *keysFile) Retrieve() (credentials.Value, error) {
	keys, err := readKeys(f.path)
	if err == nil {
		f.last = keys
		f.SetExpiration(time.Now().Add(keysFileLifetime), 0)
	} else if f.last != (Keys{}) {
		return f.last.value(), nil
	}
	return keys.value(), err
}

func (f *keysFile) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return f.Retrieve()
}
