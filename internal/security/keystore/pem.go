package keystore

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"understudy/internal/security/keystore/pkcs12"
)

// pemForm is a block of a PEM text. In a properties file, all of it can be in one line (KIP-651).
var pemForm = regexp.MustCompile(`-----BEGIN ([A-Z0-9 ]+)-----\s*((?:[\w-]+:[^\r\n]*\s+)*)([A-Za-z0-9+/=\s]*)-----END ([A-Z0-9 ]+)-----`)

// pemComment begins a block that is commented out, such as an authority that is no longer trusted.
var pemComment = regexp.MustCompile(`(?m)^[ \t]*#[# \t]*-----BEGIN [A-Z0-9 ]+-----\r?$`)

var pemBegin = []byte("-----BEGIN ")

func isPEM(data []byte) bool { return bytes.Contains(data, pemBegin) }

// pemBlocks returns all blocks of a text. A damaged one is an error.
func pemBlocks(data []byte) ([]*pem.Block, error) {
	data = pemComment.ReplaceAll(data, nil)
	var blocks []*pem.Block
	for _, form := range pemForm.FindAllSubmatch(data, -1) {
		block := &pem.Block{Type: string(form[1]), Headers: map[string]string{}}
		for line := range strings.Lines(string(form[2])) {
			name, value, _ := strings.Cut(line, ":")
			block.Headers[strings.TrimSpace(name)] = strings.TrimSpace(value)
		}
		var err error
		block.Bytes, err = base64.StdEncoding.DecodeString(strings.Join(strings.Fields(string(form[3])), ""))
		if err != nil || !bytes.Equal(form[1], form[4]) {
			return nil, fmt.Errorf("the part %s is damaged", form[1])
		}
		blocks = append(blocks, block)
	}
	if begun := bytes.Count(data, pemBegin); begun != len(blocks) {
		return nil, fmt.Errorf("%d of its %d parts are damaged: the lines BEGIN and END do not match", begun-len(blocks), begun)
	}
	return blocks, nil
}

func readPEM(data []byte, password, keyPassword string) (*entries, error) {
	blocks, err := pemBlocks(data)
	if err != nil {
		return nil, err
	}
	if keyPassword != "" {
		password = keyPassword
	}
	found := &entries{}
	for _, block := range blocks {
		switch {
		case strings.HasSuffix(block.Type, "CERTIFICATE"): // also X509 CERTIFICATE and TRUSTED CERTIFICATE
			var der asn1.RawValue // openssl can add its own data after the certificate
			if _, err := asn1.Unmarshal(block.Bytes, &der); err != nil {
				return nil, err
			}
			found.addCertificate(der.FullBytes, true)
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			key, err := parseKey(block, password)
			found.addKey(key, err)
		}
	}
	return found, nil
}

// parseKey parses a private key in one of the forms that openssl writes.
func parseKey(block *pem.Block, password string) (key any, err error) {
	der := block.Bytes
	switch {
	case block.Type == "ENCRYPTED PRIVATE KEY":
		der, err = pkcs12.DecryptKey(der, password)
	case x509.IsEncryptedPEMBlock(block): //nolint:staticcheck // openssl 1 writes such files
		der, err = x509.DecryptPEMBlock(block, []byte(password)) //nolint:staticcheck // the same
		if errors.Is(err, x509.IncorrectPasswordError) {
			err = pkcs12.ErrPassword
		}
	}
	if err != nil {
		return nil, err
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	return x509.ParsePKCS8PrivateKey(der)
}
