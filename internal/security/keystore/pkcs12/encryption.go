package pkcs12

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des" //nolint:gosec // old files are encrypted with it
	"crypto/hmac"
	"crypto/md5" //nolint:gosec // the same
	"crypto/pbkdf2"
	"crypto/sha1" //nolint:gosec // the same
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/binary"
	"fmt"
	"hash"
	"strings"
	"unicode/utf16"
)

// secretOf encodes a password as PKCS#12 demands: in UTF-16, with a zero at the end.
func secretOf(password string) []byte {
	var secret []byte
	for _, unit := range append(utf16.Encode([]rune(password)), 0) {
		secret = binary.BigEndian.AppendUint16(secret, unit)
	}
	return secret
}

// textOf returns the password of a secret in UTF-8, as PKCS#5 uses it.
func textOf(secret []byte) string {
	units := make([]uint16, len(secret)/2)
	for i := range units {
		units[i] = binary.BigEndian.Uint16(secret[2*i:])
	}
	return strings.TrimSuffix(string(utf16.Decode(units)), "\x00")
}

// hashes are the hash functions by their own names, and by those of their HMAC.
var hashes = map[string]func() hash.Hash{
	"1.3.14.3.2.26":          sha1.New,
	"2.16.840.1.101.3.4.2.1": sha256.New,
	"2.16.840.1.101.3.4.2.2": sha512.New384,
	"2.16.840.1.101.3.4.2.3": sha512.New,
	"2.16.840.1.101.3.4.2.4": sha256.New224,
	"":                       sha1.New, // the default of PBKDF2
	"1.2.840.113549.2.7":     sha1.New,
	"1.2.840.113549.2.8":     sha256.New224,
	"1.2.840.113549.2.9":     sha256.New,
	"1.2.840.113549.2.10":    sha512.New384,
	"1.2.840.113549.2.11":    sha512.New,
}

func hashOf(algorithm pkix.AlgorithmIdentifier) (func() hash.Hash, error) {
	if h := hashes[algorithm.Algorithm.String()]; h != nil {
		return h, nil
	}
	return nil, unsupported(algorithm)
}

func unsupported(algorithm pkix.AlgorithmIdentifier) error {
	return fmt.Errorf("the encryption %s is not supported; write the file again with AES-256 (openssl 3, or keytool of Java 17)", algorithm.Algorithm)
}

// iterationsMax is how often a password is hashed at most. Java has the same limit.
var iterationsMax = 5_000_000

func checkIterations(count int) error {
	if count < 1 || count > iterationsMax {
		return fmt.Errorf("the file is damaged: it hashes the password %d times", count)
	}
	return nil
}

// mac protects the integrity of a file.
type mac struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Value     []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

// matches reports whether the file was protected with this secret.
func (m *mac) matches(data, secret []byte) (bool, error) {
	var key []byte
	var h func() hash.Hash
	var err error
	if m.Digest.Algorithm.Algorithm.String() == "1.2.840.113549.1.5.14" { // PBMAC1 (RFC 9579)
		var parameters struct{ Derivation, MAC pkix.AlgorithmIdentifier }
		if err := unmarshal(m.Digest.Algorithm.Parameters.FullBytes, &parameters); err != nil {
			return false, err
		}
		if h, err = hashOf(parameters.MAC); err == nil {
			key, err = derive(parameters.Derivation, secret, h().Size())
		}
	} else if h, err = hashOf(m.Digest.Algorithm); err == nil {
		if err := checkIterations(m.Iterations); err != nil {
			return false, err
		}
		key = stretch(h, 3, secret, m.Salt, m.Iterations, h().Size())
	}
	if err != nil {
		return false, err
	}
	sum := hmac.New(h, key)
	sum.Write(data)
	return hmac.Equal(sum.Sum(nil), m.Digest.Value), nil
}

// oldCipher is a cipher whose key follows from the password in the way of PKCS#12.
type oldCipher struct {
	keyBytes int
	open     func(key []byte) (cipher.Block, error)
}

var oldCiphers = map[string]oldCipher{
	"1.2.840.113549.1.12.1.3": {24, des.NewTripleDESCipher},
	"1.2.840.113549.1.12.1.4": {16, func(key []byte) (cipher.Block, error) { return des.NewTripleDESCipher(append(key, key[:8]...)) }},
	"1.2.840.113549.1.12.1.5": {16, newRC2},
	"1.2.840.113549.1.12.1.6": {5, newRC2},
}

// aesKeyBytes are the lengths of the keys of AES-CBC.
var aesKeyBytes = map[string]int{"2.16.840.1.101.3.4.1.2": 16, "2.16.840.1.101.3.4.1.22": 24, "2.16.840.1.101.3.4.1.42": 32}

// decrypt decrypts data with a password.
func decrypt(algorithm pkix.AlgorithmIdentifier, data, secret []byte) ([]byte, error) {
	block, iv, err := cipherOf(algorithm, secret)
	if err != nil {
		return nil, err
	}
	size := block.BlockSize()
	if len(data) == 0 || len(data)%size != 0 || len(iv) != size {
		return nil, fmt.Errorf("the file is damaged: %d encrypted bytes", len(data))
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	padding := int(plain[len(plain)-1])
	if padding == 0 || padding > size || !bytes.HasSuffix(plain, bytes.Repeat([]byte{byte(padding)}, padding)) {
		return nil, ErrPassword
	}
	return plain[:len(plain)-padding], nil
}

func cipherOf(algorithm pkix.AlgorithmIdentifier, secret []byte) (block cipher.Block, iv []byte, err error) {
	name := algorithm.Algorithm.String()
	if name == "1.2.840.113549.1.5.13" { // PBES2
		return pbes2(algorithm, secret)
	}
	var parameters struct {
		Salt       []byte
		Iterations int
	}
	if err := unmarshal(algorithm.Parameters.FullBytes, &parameters); err != nil {
		return nil, nil, unsupported(algorithm)
	}
	if err := checkIterations(parameters.Iterations); err != nil {
		return nil, nil, err
	}
	if old, found := oldCiphers[name]; found {
		block, err = old.open(stretch(sha1.New, 1, secret, parameters.Salt, parameters.Iterations, old.keyBytes))
		return block, stretch(sha1.New, 2, secret, parameters.Salt, parameters.Iterations, 8), err
	}
	h := map[string]func() hash.Hash{"1.2.840.113549.1.5.3": md5.New, "1.2.840.113549.1.5.10": sha1.New}[name] // PBES1 with DES
	if h == nil {
		return nil, nil, unsupported(algorithm)
	}
	key := append([]byte(textOf(secret)), parameters.Salt...)
	for range parameters.Iterations {
		sum := h()
		sum.Write(key)
		key = sum.Sum(nil)
	}
	block, err = des.NewCipher(key[:8])
	return block, key[8:16], err
}

// pbes2 returns the cipher of the current standard (RFC 8018, 6.2).
func pbes2(algorithm pkix.AlgorithmIdentifier, secret []byte) (block cipher.Block, iv []byte, err error) {
	var parameters struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	if err := unmarshal(algorithm.Parameters.FullBytes, &parameters); err != nil {
		return nil, nil, err
	}
	open, keyBytes := aes.NewCipher, aesKeyBytes[parameters.Cipher.Algorithm.String()]
	if parameters.Cipher.Algorithm.String() == "1.2.840.113549.3.7" {
		open, keyBytes = des.NewTripleDESCipher, 24
	}
	if keyBytes == 0 {
		return nil, nil, unsupported(parameters.Cipher)
	}
	key, err := derive(parameters.Derivation, secret, keyBytes)
	if err != nil {
		return nil, nil, err
	}
	block, err = open(key)
	return block, parameters.Cipher.Parameters.Bytes, err
}

// derive returns a key that follows from the password by PBKDF2.
func derive(derivation pkix.AlgorithmIdentifier, secret []byte, keyBytes int) ([]byte, error) {
	var parameters struct {
		Salt       []byte
		Iterations int
		KeyBytes   int                      `asn1:"optional"`
		Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	if derivation.Algorithm.String() != "1.2.840.113549.1.5.12" || unmarshal(derivation.Parameters.FullBytes, &parameters) != nil {
		return nil, unsupported(derivation)
	}
	h, err := hashOf(parameters.Hash)
	if err != nil {
		return nil, err
	}
	if parameters.KeyBytes != 0 && parameters.KeyBytes != keyBytes {
		return nil, fmt.Errorf("the file is damaged: a key has %d bytes, not %d", parameters.KeyBytes, keyBytes)
	}
	if err := checkIterations(parameters.Iterations); err != nil {
		return nil, err
	}
	return pbkdf2.Key(h, textOf(secret), parameters.Salt, parameters.Iterations, keyBytes)
}

// stretch returns a key that follows from the password in the way of RFC 7292, B.2. The purpose is 1
// for a key, 2 for an initial vector, and 3 for a checksum.
func stretch(h func() hash.Hash, purpose byte, secret, salt []byte, iterations, size int) []byte {
	sum := h()
	width := sum.BlockSize()
	repeated := func(part []byte, length int) []byte {
		return bytes.Repeat(part, length/max(len(part), 1)+1)[:length]
	}
	filled := func(part []byte) []byte { return repeated(part, (len(part)+width-1)/width*width) }
	input := append(filled(salt), filled(secret)...)
	var key []byte
	for {
		block := append(bytes.Repeat([]byte{purpose}, width), input...)
		for range iterations {
			sum.Reset()
			sum.Write(block)
			block = sum.Sum(block[:0])
		}
		if key = append(key, block...); len(key) >= size {
			return key[:size]
		}
		addend := repeated(block, width)
		for end := len(input); end > 0; end -= width { // each part of the input + addend + 1
			carry := 1
			for i := 1; i <= width; i++ {
				carry += int(input[end-i]) + int(addend[width-i])
				input[end-i] = byte(carry)
				carry >>= 8
			}
		}
	}
}
