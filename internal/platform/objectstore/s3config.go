package objectstore

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"
)

// S3Config says where a bucket is, and how to log in.
type S3Config struct {
	Bucket, Region string
	Endpoint       string // a URL without a path; "": Amazon's
	PathStyle      *bool  // whether the bucket is in the path, or in the host's name; nil: as the endpoint suggests
	AnyCertificate bool   // the server's certificate is not checked

	// The first of these three that is set counts.
	Keys     Keys
	KeysFile string // properties with aws.access.key.id, aws.secret.access.key and aws.session.token; it may change
	Provider Provider

	StorageClass string        // "": the bucket's
	PartBytes    int64         // of an upload, which holds one part in memory; 0: 8 MiB
	Patience     time.Duration // with a request that makes no progress; 0: 15 s
}

// Keys are the credentials for S3. Only temporary ones have a token.
type Keys struct{ ID, Secret, Token Secret }

// Secret is text that neither fmt, slog nor JSON shows.
type Secret string

const hidden = "[hidden]"

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, hidden) }

// MarshalText implements encoding.TextMarshaler.
func (Secret) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// Provider is a place in which Amazon's clients look for keys.
type Provider int

const (
	AnyProvider Provider = iota // the next three, in this order
	Environment                 // AWS_ACCESS_KEY_ID and its relatives
	Profile                     // ~/.aws/credentials
	Role                        // of the web identity, the container or the machine
	Anonymous                   // requests are not signed
)

// ParseEndpoint checks S3Config.Endpoint. The error does not quote it, because it may have a password.
func ParseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/")+u.RawQuery != "" {
		return nil, errors.New("the endpoint of S3 is not http://HOST[:PORT] or https://HOST[:PORT]")
	}
	return u, nil
}

// readKeys reads S3Config.KeysFile.
func readKeys(path string) (Keys, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Keys{}, fmt.Errorf("cannot read the keys: %w", err)
	}
	values := map[string]Secret{}
	property := regexp.MustCompile(`(?m)^[ \t]*(?:[\w.]+\.)?aws\.([\w.]+)[ \t]*[=: ][ \t]*(\S*)`)
	for _, match := range property.FindAllStringSubmatch(string(text), -1) {
		values[match[1]] = Secret(strings.ReplaceAll(match[2], `\`, "")) // Java writes = as \=
	}
	keys := Keys{values["access.key.id"], values["secret.access.key"], values["session.token"]}
	if keys.ID == "" || keys.Secret == "" {
		return Keys{}, fmt.Errorf("%s lacks aws.access.key.id or aws.secret.access.key", path)
	}
	return keys, nil
}
