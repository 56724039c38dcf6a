package keystore

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"

	"understudy/internal/platform/javatext"
)

// rfc2253 has the attributes that RFC 2253 abbreviates.
var rfc2253 = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// attribute is one part of a distinguished name, as it is encoded in the certificate.
type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

type attributesSET []attribute // the suffix tells package asn1 that it is a set

// Subject returns the name of a certificate's owner as Java writes it, for example
// "CN=alice,OU=people,O=Example" (X500Principal.getName). Access control lists compare this text.
// The names that Go makes have another order.
func Subject(certificate *x509.Certificate) string {
	var rdns []attributesSET
	if _, err := asn1.Unmarshal(certificate.RawSubject, &rdns); err != nil {
		return certificate.Subject.String() // x509 has parsed it before
	}
	var name strings.Builder
	for i := len(rdns) - 1; i >= 0; i-- {
		for j := range rdns[i] {
			switch {
			case j > 0:
				name.WriteByte('+')
			case i < len(rdns)-1:
				name.WriteByte(',')
			}
			rdns[i][j].write(&name)
		}
	}
	return name.String()
}

// textTags are the types of values that Java writes as text. It takes the bytes of all of them for
// UTF-8, so that a BMPString has a zero before each letter.
var textTags = []int{
	asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString, tagUniversalString,
}

const tagUniversalString = 28

func (a *attribute) write(name *strings.Builder) {
	short, known := rfc2253[a.Type.String()]
	if !known || a.Value.Class != asn1.ClassUniversal || !slices.Contains(textTags, a.Value.Tag) {
		name.WriteString(a.Type.String() + "=#" + hex.EncodeToString(a.Value.FullBytes))
		return
	}
	name.WriteString(short + "=")
	text := javatext.Decode(a.Value.Bytes)
	const space = " \r"
	begin := len(text) - len(strings.TrimLeft(text, space))
	end := len(strings.TrimRight(text, space))
	for i, c := range text {
		switch {
		case c == 0:
			name.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, c), i < begin, i >= end:
			name.WriteByte('\\')
		}
		name.WriteRune(c)
	}
}
