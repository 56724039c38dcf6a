package admin

import "testing"

func TestLoopbackRegistriesAreOnlyForLocalClients(t *testing.T) {
	for _, test := range []struct {
		broker, registries string
		want               bool
	}{
		{"127.0.0.1", "http://localhost:8081", true},
		{"kafka", "http://registry:8081", true},
		{"kafka", "http://127.0.0.1:8081", false},
		{"10.0.0.1", "http://registry:8081, http://[::1]:8081", false},
		{"kafka", "http://:8081", false},
	} {
		if got := isForClientsOf(test.broker, test.registries); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
