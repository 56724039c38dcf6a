package authentication

import (
	"errors"

	"understudy/internal/security/kerberos"
)

// errKerberos refuses a client, in the words of Kafka.
var errKerberos = errors.New("Authentication failed during authentication due to invalid credentials with SASL mechanism GSSAPI") //nolint:staticcheck // Kafka's words

// beginKerberos starts a conversation with a client that has a ticket for this broker.
func (c *Conversation) beginKerberos(service *kerberos.Service) {
	login := service.Accept()
	c.step = func(token []byte) ([]byte, string, error) {
		answer, user, err := login.Next(token)
		if err != nil {
			c.Refusal = err
			return nil, "", errKerberos
		}
		return answer, user, nil
	}
}
