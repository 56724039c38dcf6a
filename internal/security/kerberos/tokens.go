package kerberos

import (
	"bytes"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// The first message of each side begins with the number of the mechanism and the kind of the message
// (RFC 4121, 4.1).
const (
	mechanism = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"
	request   = mechanism + "\x01\x00"
	reply     = mechanism + "\x02\x00"
)

func frame(kind string, message []byte) []byte {
	return asn1tools.AddASNAppTag(append([]byte(kind), message...), 0)
}

func unframe(kind string, token []byte) ([]byte, error) {
	var framed asn1.RawValue
	_, err := asn1.Unmarshal(token, &framed)
	message, found := bytes.CutPrefix(framed.Bytes, []byte(kind))
	if err != nil || !found {
		return nil, errors.New("the other side does not send a token of Kerberos")
	}
	return message, nil
}

// noLayer is the last message of each side (RFC 4752, 3): the later traffic is not protected.
var noLayer = []byte{1, 0, 0, 0}

// side is what differs between the messages of the client and of the server.
type side struct {
	flags byte
	usage uint32
}

var (
	client = side{0, keyusage.GSSAPI_INITIATOR_SEAL}
	server = side{1, keyusage.GSSAPI_ACCEPTOR_SEAL}
)

// wrap adds a checksum to a message from this side (RFC 4121, 4.2.4).
func (from side) wrap(message []byte, key types.EncryptionKey, sequence int64) ([]byte, error) {
	kind, err := crypto.GetEtype(key.KeyType)
	if err != nil {
		return nil, err
	}
	if key.KeyType < etypeID.AES128_CTS_HMAC_SHA1_96 || key.KeyType > etypeID.AES256_CTS_HMAC_SHA384_192 {
		return nil, fmt.Errorf("the key of the session has the outdated type %d; allow AES in krb5.conf, and for the account of the service", key.KeyType)
	}
	token := gssapi.WrapToken{Flags: from.flags, EC: uint16(kind.GetHMACBitLength() / 8), SndSeqNum: uint64(sequence), Payload: message}
	if err := token.SetCheckSum(key, from.usage); err != nil {
		return nil, err
	}
	return token.Marshal()
}

// unwrap returns a message from this side if its checksum is right.
func (from side) unwrap(data []byte, key types.EncryptionKey) ([]byte, error) {
	if header := gssapi.HdrLen; len(data) > header { // what follows it may have been rotated
		count := int(binary.BigEndian.Uint16(data[6:])) % (len(data) - header)
		data = slices.Concat(data[:header], data[header+count:], data[header:header+count])
	}
	var token gssapi.WrapToken
	if err := token.Unmarshal(data, from == server); err != nil {
		return nil, err
	}
	if right, _ := token.Verify(key, from.usage); !right { // the error has the right checksum
		return nil, errors.New("a message has a wrong checksum")
	}
	if len(token.Payload) < len(noLayer) || token.Payload[0]&noLayer[0] == 0 {
		return nil, errors.New("the other side wants to protect the later traffic by Kerberos, which is not supported: use TLS")
	}
	return token.Payload, nil
}
