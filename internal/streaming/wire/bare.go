package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Some clients send the tokens of their login bare: with only a length in front. They do so after version 0 of
// SaslHandshake, and for Kerberos also without any handshake (SaslServerAuthenticator of Kafka 3.9). Handlers get each
// token as a request of SaslAuthenticate.

// gssapiTag begins the first token of Kerberos (RFC 2743, section 3.1), and no API key.
const gssapiTag = 0x60

// ExpectBareTokens makes the next frames of the connection tokens, until the handler calls Authenticated.
func (r *Request) ExpectBareTokens() { r.conn.bare = true }

// decodeBare fills in a request if its frame is a bare token, and reports whether it is.
func (c *conn) decodeBare(request *Request, frame []byte) bool {
	if !c.loggedIn() && c.state == nil && len(frame) > 0 && frame[0] == gssapiTag {
		c.bare = c.server.apis[kmsg.SASLAuthenticate.Int16()] != nil
	}
	if c.bare {
		request.Bare, request.Key, request.Body = true, kmsg.SASLAuthenticate.Int16(), &kmsg.SASLAuthenticateRequest{SASLAuthBytes: frame}
	}
	return c.bare
}

// replyBare sends the token of a response, also an empty one. A nil token, as at the end of Kerberos, is not sent.
// There is no room for an error, so that closes the connection.
func (r *Request) replyBare(response *kmsg.SASLAuthenticateResponse) {
	switch token := response.SASLAuthBytes; {
	case response.ErrorCode != 0:
		r.CloseConnection()
	case token == nil:
		r.finish(answer{})
	default:
		buffer := getBuffer()
		*buffer = append(binary.BigEndian.AppendUint32((*buffer)[:0], uint32(len(token))), token...)
		r.finish(answer{encoded: buffer})
	}
}
