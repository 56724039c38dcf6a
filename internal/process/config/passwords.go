package config

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // Kafka may have used it
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Passwords in /config/brokers/ID are encrypted as by Kafka's EncryptingPasswordEncoder, so that either program reads
// those of the other. The text is a list of NAME:VALUE with all parameters.

const (
	passwordCipher     = "AES/CBC/PKCS5Padding"
	passwordIterations = 4096
	passwordKeyBits    = 128
	iterationsMax      = 1 << 20 // of a stored password
)

var keyFactories = map[string]func() hash.Hash{
	"PBKDF2WithHmacSHA1": sha1.New, "PBKDF2WithHmacSHA256": sha256.New, "PBKDF2WithHmacSHA512": sha512.New,
}

func (s *settings) encrypt(name, password string) string {
	secret := s.str("password.encoder.secret")
	if secret == "" {
		s.problems.add(name, "[hidden]", "cannot be stored without a secret",
			"set password.encoder.secret in server.properties, or keep the password of the present file")
		return ""
	}
	salt, vector := make([]byte, 256), make([]byte, aes.BlockSize)
	_, _ = rand.Read(salt) // never fails
	_, _ = rand.Read(vector)
	block, err := passwordKey(sha512.New, secret, salt, passwordIterations, passwordKeyBits)
	if err != nil {
		s.problems.add(name, "[hidden]", "cannot be encrypted: "+err.Error(), "")
		return ""
	}
	padding := aes.BlockSize - len(password)%aes.BlockSize
	data := append([]byte(password), bytes.Repeat([]byte{byte(padding)}, padding)...)
	cipher.NewCBCEncrypter(block, vector).CryptBlocks(data, data)
	text := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("keyFactoryAlgorithm:PBKDF2WithHmacSHA512,cipherAlgorithm:%s,keyLength:%d,iterations:%d,"+
		"salt:%s,initializationVector:%s,encryptedPassword:%s,passwordLength:%d",
		passwordCipher, passwordKeyBits, passwordIterations, text(salt), text(vector), text(data), javaLength(password))
}

func (s *settings) decrypt(name, stored string) string {
	password, err := decryptPassword(stored, s.str("password.encoder.secret"))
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
	digest, vector, data := keyFactories[fields["keyFactoryAlgorithm"]], binary("initializationVector"), binary("encryptedPassword")
	supported := digest != nil && fields["cipherAlgorithm"] == passwordCipher && number("iterations") <= iterationsMax && number("keyLength") <= 256
	wholeBlocks := len(vector) == aes.BlockSize && len(data) > 0 && len(data)%aes.BlockSize == 0
	if !supported || !wholeBlocks {
		return "", errors.New("it is not encrypted with PBKDF2 and " + passwordCipher)
	}
	block, err := passwordKey(digest, secret, binary("salt"), number("iterations"), number("keyLength"))
	if err != nil {
		return "", err
	}
	cipher.NewCBCDecrypter(block, vector).CryptBlocks(data, data)
	padding := int(data[len(data)-1])
	password, padded := bytes.CutSuffix(data, bytes.Repeat([]byte{byte(padding)}, padding))
	if !padded || padding == 0 || !utf8.Valid(password) || javaLength(string(password)) != number("passwordLength") {
		return "", errors.New("the secret is another one")
	}
	return string(password), nil
}

func passwordKey(digest func() hash.Hash, secret string, salt []byte, iterations, bits int) (cipher.Block, error) {
	key, err := pbkdf2.Key(digest, secret, salt, iterations, bits/8)
	if err != nil {
		return nil, err
	}
	return aes.NewCipher(key)
}

func javaLength(text string) int { return len(utf16.Encode([]rune(text))) }
