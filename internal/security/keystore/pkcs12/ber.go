package pkcs12

import (
	"bytes"
	"encoding/asn1"
	"errors"
)

// depthMax bounds how deeply values are nested. Usual files need about ten levels.
const depthMax = 64

var errEncoding = errors.New("its data are incomplete or malformed")

// toDER converts the first value in data from BER, which NSS and Bouncy Castle write, to what encoding/asn1 reads:
// each value has its length in front, and each string is in one piece.
func toDER(data []byte, depth int) (der, rest []byte, err error) {
	if len(data) < 2 || depth > depthMax {
		return nil, nil, errEncoding
	}
	value := asn1.RawValue{Class: int(data[0] >> 6), IsCompound: data[0]&0x20 != 0, Tag: int(data[0] & 0x1f)}
	open := value.IsCompound && data[1] == 0x80 // two zeros end the value
	inner := data[2:]
	if !open {
		if inner, rest, err = cutByLength(data[1:]); err != nil {
			return nil, nil, err
		}
	}
	if !value.IsCompound {
		value.Bytes, inner = inner, nil
	}
	for open && !bytes.HasPrefix(inner, []byte{0, 0}) || !open && len(inner) > 0 {
		if der, inner, err = toDER(inner, depth+1); err != nil {
			return nil, nil, err
		}
		value.Bytes = append(value.Bytes, der...)
	}
	if open {
		rest = inner[2:]
	}
	if data[0] == 0x20|asn1.TagOctetString {
		value.IsCompound = false
		if value.Bytes, err = joined(value.Bytes); err != nil {
			return nil, nil, err
		}
	}
	der, err = asn1.Marshal(value)
	return der, rest, err
}

// cutByLength reads the length with which data begins, and returns that many of the following bytes.
func cutByLength(data []byte) (inner, rest []byte, err error) {
	length, data := int64(data[0]), data[1:]
	if digits := int(length) - 0x80; digits >= 0 {
		if digits == 0 || digits > min(4, len(data)) {
			return nil, nil, errEncoding
		}
		length = 0
		for _, digit := range data[:digits] {
			length = length<<8 | int64(digit)
		}
		data = data[digits:]
	}
	if length > int64(len(data)) {
		return nil, nil, errEncoding
	}
	return data[:length], data[length:], nil
}

// joined returns the bytes of consecutive strings.
func joined(pieces []byte) (whole []byte, err error) {
	for len(pieces) > 0 && err == nil {
		var piece []byte
		pieces, err = asn1.Unmarshal(pieces, &piece)
		whole = append(whole, piece...)
	}
	return whole, err
}
