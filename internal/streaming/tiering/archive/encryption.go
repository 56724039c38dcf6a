package archive

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha3"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

const (
	dataKeyBytes = 32
	sealBytes    = 12 + 16 // the nonce before the data, and the tag after it
)

// dataKey encrypts the chunks and indexes of one segment with AES-GCM. A nil key leaves them as they are.
type dataKey struct {
	gcm cipher.AEAD
	aad []byte
}

func makeDataKey(secret, aad []byte) (*dataKey, error) {
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	return &dataKey{gcm, aad}, err
}

func (k *dataKey) appendSealed(b, data []byte) []byte {
	if k == nil {
		return append(b, data...)
	}
	return k.gcm.Seal(b, nil, data, k.aad)
}

// open decrypts in place.
func (k *dataKey) open(sealed []byte) ([]byte, error) {
	if k == nil {
		return sealed, nil
	}
	return k.gcm.Open(sealed[:0], nil, sealed, k.aad)
}

// wrappedKey is a data key in a manifest.
type wrappedKey struct {
	DataKey string `json:"dataKey"` // the id of the key pair, a colon, and base64 of RSA-OAEP with SHA3-512
	AAD     []byte `json:"aad"`
}

// keyring has the key pairs by id.
type keyring map[string]*rsa.PrivateKey

func readKeyring(pairs map[string]KeyPair) (keyring, error) {
	ring := keyring{}
	for _, id := range slices.Sorted(maps.Keys(pairs)) {
		private, err := readKey[rsa.PrivateKey](pairs[id].PrivateFile, "PRIVATE KEY", x509.ParsePKCS8PrivateKey)
		if err != nil {
			return nil, err
		}
		public, err := readKey[rsa.PublicKey](pairs[id].PublicFile, "PUBLIC KEY", x509.ParsePKIXPublicKey)
		if err != nil {
			return nil, err
		}
		if !public.Equal(private.Public()) {
			return nil, fmt.Errorf("the keys in %s and %s are no pair", pairs[id].PublicFile, pairs[id].PrivateFile)
		}
		ring[id] = private
	}
	return ring, nil
}

func readKey[Key any](path, label string, parse func([]byte) (any, error)) (*Key, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read a key of tiered storage: %w", err)
	}
	if block, _ := pem.Decode(text); block != nil {
		parsed, err := parse(block.Bytes)
		if key, isRSA := parsed.(*Key); isRSA && err == nil {
			return key, nil
		}
	}
	return nil, fmt.Errorf("%s has no RSA key after a line with BEGIN %s; convert it with openssl pkey", path, label)
}

func (r keyring) pair(id string) (*rsa.PrivateKey, error) {
	if r[id] == nil {
		return nil, fmt.Errorf("the key pair %.100q is needed; set encryption.enabled, and add it to encryption.key.pairs", id)
	}
	return r[id], nil
}

func (r keyring) newDataKey(id string) (*dataKey, *wrappedKey, error) {
	pair, err := r.pair(id)
	if err != nil {
		return nil, nil, err
	}
	secret, aad := make([]byte, dataKeyBytes), make([]byte, dataKeyBytes)
	rand.Read(secret)
	rand.Read(aad)
	wrapped, err := rsa.EncryptOAEP(sha3.New512(), rand.Reader, &pair.PublicKey, secret, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("the key pair %q cannot encrypt; use 2048 bits or more: %w", id, err)
	}
	key, err := makeDataKey(secret, aad)
	return key, &wrappedKey{id + ":" + base64.StdEncoding.EncodeToString(wrapped), aad}, err
}

func (r keyring) dataKey(w wrappedKey) (*dataKey, error) {
	id, text, found := strings.Cut(w.DataKey, ":")
	wrapped, err := base64.StdEncoding.DecodeString(text)
	if !found || err != nil {
		return nil, fmt.Errorf("its data key is %w", ErrDamaged)
	}
	pair, err := r.pair(id)
	if err != nil {
		return nil, err
	}
	secret, err := rsa.DecryptOAEP(sha3.New512(), nil, pair, wrapped, nil)
	if err != nil {
		return nil, fmt.Errorf("its data key is %w, or the key pair %q has been replaced", ErrDamaged, id)
	}
	return makeDataKey(secret, w.AAD)
}
