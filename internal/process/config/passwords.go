package config

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des" //nolint:gosec // kafka-configs may be asked for it
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // Kafka may have used it
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Passwords in /config/brokers/ID are encrypted as by Kafka's EncryptingPasswordEncoder, so that either program reads
// those of the other. The text is a list of NAME:VALUE with all parameters.

const (
	secretKey     = "password.encoder.secret"
	iterationsMax = 1 << 20
	keyBitsMax    = 256
	gcmCipher     = "AES/GCM/NoPadding"
)

var keyFactories = map[string]func() hash.Hash{
	"PBKDF2WithHmacSHA1": sha1.New, "PBKDF2WithHmacSHA256": sha256.New, "PBKDF2WithHmacSHA512": sha512.New,
}

var passwordCiphers = map[string]func(key []byte) (cipher.Block, error){
	"AES/CBC/PKCS5Padding": aes.NewCipher, gcmCipher: aes.NewCipher,
	"DES/CBC/PKCS5Padding": des.NewCipher, "DESede/CBC/PKCS5Padding": des.NewTripleDESCipher,
}

// encoding says how a password is encrypted, in Java's names.
type encoding struct {
	keyFactory, cipher  string
	keyBits, iterations int
}

var usualEncoding = encoding{keyFactory: "PBKDF2WithHmacSHA512", cipher: "AES/CBC/PKCS5Padding", keyBits: 128, iterations: 4096}

func (s *settings) encrypt(name, password string) string {
	secret := s.str(secretKey)
	if secret == "" {
		s.problems.add(name, "[hidden]", "cannot be stored without a secret",
			"set password.encoder.secret in server.properties, or keep the password of the present file")
		return ""
	}
	stored, err := usualEncoding.encrypt(password, secret)
	if err != nil {
		s.problems.add(name, "[hidden]", "cannot be encrypted: "+err.Error(), "")
	}
	return stored
}

func (e encoding) encrypt(password, secret string) (string, error) {
	salt := randomBytes(256)
	block, err := e.key(secret, salt)
	if err != nil {
		return "", err
	}
	var vector, data []byte
	tag := ""
	if e.cipher == gcmCipher {
		gcm, _ := cipher.NewGCM(block) // it fails only for other ciphers than AES
		vector = randomBytes(gcm.NonceSize())
		data = gcm.Seal(nil, vector, []byte(password), nil)
		tag = fmt.Sprintf(",authenticationTagLength:%d", 8*gcm.Overhead())
	} else {
		vector = randomBytes(block.BlockSize())
		padding := len(vector) - len(password)%len(vector)
		data = append([]byte(password), bytes.Repeat([]byte{byte(padding)}, padding)...)
		cipher.NewCBCEncrypter(block, vector).CryptBlocks(data, data)
	}
	text := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("keyFactoryAlgorithm:%s,cipherAlgorithm:%s,keyLength:%d,iterations:%d,"+
		"salt:%s,initializationVector:%s,encryptedPassword:%s,passwordLength:%d%s",
		e.keyFactory, e.cipher, e.keyBits, e.iterations, text(salt), text(vector), text(data), javaLength(password), tag), nil
}

func randomBytes(count int) []byte {
	random := make([]byte, count)
	_, _ = rand.Read(random) // never fails
	return random
}

func (s *settings) decrypt(name, stored string) string {
	password, err := decryptPassword(stored, s.str(secretKey))
	if old := s.str("password.encoder.old.secret"); err != nil && old != "" {
		password, err = decryptPassword(stored, old)
	}
	if err != nil {
		s.problems.add(name, "[hidden]", "cannot be decrypted: "+err.Error(), "check password.encoder.secret, or set the password again")
	}
	return password
}

func decryptPassword(stored, secret string) (string, error) {
	fields := map[string]string{}
	for _, item := range list(stored) {
		name, value, _ := strings.Cut(item, ":")
		fields[name] = value
	}
	number := func(name string) int {
		value, _ := strconv.Atoi(fields[name]) // 0 is refused below
		return value
	}
	binary := func(name string) []byte {
		value, _ := base64.StdEncoding.DecodeString(fields[name]) // a part decrypts to nothing valid
		return value
	}
	e := encoding{fields["keyFactoryAlgorithm"], fields["cipherAlgorithm"], number("keyLength"), number("iterations")}
	block, err := e.key(secret, binary("salt"))
	if err != nil {
		return "", err
	}
	open := openCBC
	if e.cipher == gcmCipher {
		open = openGCM
	}
	password, ok := open(block, binary("initializationVector"), binary("encryptedPassword"))
	if !ok || !utf8.Valid(password) || javaLength(string(password)) != number("passwordLength") {
		return "", errors.New("the secret is another one")
	}
	return string(password), nil
}

func openCBC(block cipher.Block, vector, data []byte) (password []byte, ok bool) {
	wholeBlocks := len(vector) == block.BlockSize() && len(data) > 0 && len(data)%block.BlockSize() == 0
	if !wholeBlocks {
		return nil, false
	}
	cipher.NewCBCDecrypter(block, vector).CryptBlocks(data, data)
	padding := int(data[len(data)-1])
	password, padded := bytes.CutSuffix(data, bytes.Repeat([]byte{byte(padding)}, padding))
	return password, padded && padding > 0
}

func openGCM(block cipher.Block, vector, data []byte) (password []byte, ok bool) {
	gcm, err := cipher.NewGCMWithNonceSize(block, len(vector))
	if err != nil {
		return nil, false
	}
	password, err = gcm.Open(nil, vector, data, nil)
	return password, err == nil
}

// key derives the key from a secret. Its errors quote nothing of the encoding, which may be a password in plain text.
func (e encoding) key(secret string, salt []byte) (cipher.Block, error) {
	digest, newCipher := keyFactories[e.keyFactory], passwordCiphers[e.cipher]
	switch {
	case digest == nil || newCipher == nil:
		return nil, errors.New("the encryption is not PBKDF2 with " + alternatives(slices.Sorted(maps.Keys(passwordCiphers))))
	case e.iterations < 1 || e.iterations > iterationsMax:
		return nil, fmt.Errorf("the number of iterations is not from 1 to %d", iterationsMax)
	case e.keyBits < 8 || e.keyBits > keyBitsMax:
		return nil, errKeyLength
	}
	key, err := pbkdf2.Key(digest, secret, salt, e.iterations, e.keyBits/8)
	if err != nil {
		return nil, err
	}
	block, err := newCipher(key)
	if err != nil {
		return nil, errKeyLength
	}
	return block, nil
}

var errKeyLength = errors.New("the length of the key does not fit the cipher: AES takes 128, 192 or 256 bits, DESede 192, and DES 64")

func javaLength(text string) int { return len(utf16.Encode([]rune(text))) }
