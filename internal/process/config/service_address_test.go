package config

import (
	"strings"
	"testing"
)

func TestServiceAddress(t *testing.T) {
	for _, c := range []struct{ listener, address, command, problem string }{
		{"clients", "10.0.0.101:9092", "", ""},
		{"CLIENTS", "[fd00::101]:9092", "/bin/move eth0", ""},
		{"OTHER", "10.0.0.101:9092", "", "is not among the listeners"},
		{"PLAINTEXT", "10.0.0.101:9092", "", "is the listener between brokers"},
		{"CLIENTS", "10.0.0.1:9092", "", "shares its address"},
		{"CLIENTS", ":9092", "", "has no IP address"},
		{"CLIENTS", "kafka1:9092", "", "has no IP address"},
		{"CLIENTS", "127.0.0.2:9092", "", "has no IP address"},
		{"CLIENTS", "10.0.0.101:0", "", "has no IP address"},
		{"CLIENTS", "10.0.0.101:9092", "move", "absolute path"},
		{"", "10.0.0.101:9092", "/bin/move", "there is no service address"},
	} {
		values := minimal()
		values["listeners"], values["listener.security.protocol.map"] = "PLAINTEXT://10.0.0.1:9093,CLIENTS://"+c.address, "PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT"
		values["understudy.service.address.listener"], values["understudy.service.address.command"] = c.listener, c.command
		b, _, err := ParseBroker(values, true)
		if (err == nil) != (c.problem == "") || !strings.Contains(textOf(err), c.problem) {
			t.Errorf("%v: %v", c, err)
		} else if err == nil && (b.ServiceAddress.Address.String() != c.address || strings.Join(b.ServiceAddress.Command, " ") != c.command) {
			t.Errorf("%v: %v", c, b.ServiceAddress)
		}
	}
}
