package profile

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"

	"github.com/twmb/franz-go/pkg/sasl"

	"understudy/internal/security/kerberos"
)

// tickets logs in to brokers by Kerberos. It is a sasl.Mechanism.
type tickets struct {
	account *kerberos.Service
	service string // the first part of the brokers' principals
}

func ticketsOf(properties, module map[string]string) (sasl.Mechanism, error) {
	service := cmp.Or(properties["sasl.kerberos.service.name"], module["serviceName"])
	if service == "" || module["keyTab"] == "" || module["principal"] == "" {
		return nil, errors.New(`sasl.mechanism=GSSAPI: set sasl.kerberos.service.name, and sasl.jaas.config to MODULE required keyTab="FILE" principal="NAME";`)
	}
	account, err := kerberos.New(kerberos.Config{
		Path: cmp.Or(os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf"), Keytab: module["keyTab"], Principal: module["principal"],
	})
	return &tickets{account, service}, err
}

func (*tickets) Name() string { return "GSSAPI" }

func (t *tickets) Authenticate(_ context.Context, address string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	next := ticketLogin(t.account.Connect(t.service, host))
	first, err := next(nil)
	return next, first, err
}

// ticketLogin returns the next message for the broker's answer, or nil at the end.
type ticketLogin func(answer []byte) ([]byte, error)

func (next ticketLogin) Challenge(answer []byte) (done bool, message []byte, err error) {
	message, err = next(answer)
	return message == nil, message, err
}
