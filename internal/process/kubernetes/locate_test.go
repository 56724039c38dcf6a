package kubernetes

import (
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
)

var objects = map[string]string{
	"nodes/inner": `{"metadata": {"labels": {"zone": "b"}},
		"status": {"addresses": [{"type": "Hostname", "address": "inner"}, {"type": "InternalIP", "address": "fd00::1"}]}}`,
	"nodes/outer": `{"status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.2"}, {"type": "ExternalIP", "address": "192.0.2.2"}]}}`,

	"namespaces/shop/services/port":    `{"spec": {"type": "NodePort", "ports": [{"port": 9094, "nodePort": 30001}]}}`,
	"namespaces/shop/services/inside":  `{"spec": {"type": "ClusterIP", "ports": [{"port": 9094}]}}`,
	"namespaces/shop/services/pending": `{"spec": {"type": "LoadBalancer", "ports": [{"port": 9094}]}, "status": {"loadBalancer": {}}}`,
	"namespaces/shop/services/balanced": `{"spec": {"type": "LoadBalancer", "ports": [{"port": 9094, "nodePort": 30001}]},
		"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}, {"ip": "192.0.2.8"}]}}}`,
}

func testAPI(t *testing.T) *API {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		object, found := objects[strings.TrimPrefix(r.URL.Path, "/api/v1/")]
		if !found || r.Header.Get("Authorization") != "Bearer word" {
			w.WriteHeader(http.StatusForbidden)
			object = `{"kind": "Status", "message": "the account cannot get it"}`
		}
		_, _ = io.WriteString(w, object)
	}))
	t.Cleanup(server.Close)
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	api, err := New(host, port, fstest.MapFS{
		"ca.crt": {Data: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})},
		"token":  {Data: []byte("word\n")}, "namespace": {Data: []byte("shop")},
	})
	if err != nil {
		t.Fatal(err)
	}
	return api
}

func TestAddress(t *testing.T) {
	api := testAPI(t)
	for _, c := range []struct{ service, node, host, want string }{
		{"port", "inner", "", "[fd00::1]:30001"},
		{"port", "outer", "", "192.0.2.2:30001"},
		{"port", "secret", "kafka.example.com", "kafka.example.com:30001"},
		{"port", "secret", "", "read nodes/secret: 403 Forbidden: the account cannot get it"},
		{"balanced", "secret", "", "192.0.2.7:9094"},
		{"pending", "secret", "kafka-1.example.com", "kafka-1.example.com:9094"},
		{"pending", "inner", "", "the Service pending: its load balancer has no address yet"},
		{"inside", "inner", "", "the Service inside has the type ClusterIP, which clients outside cannot reach"},
	} {
		got, err := api.Address(t.Context(), c.service, c.node, c.host)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestLabel(t *testing.T) {
	api := testAPI(t)
	if zone, err := api.Label(t.Context(), "inner", "zone"); zone != "b" || err != nil {
		t.Errorf("got %q, %v", zone, err)
	}
	if _, err := api.Label(t.Context(), "outer", "zone"); err == nil || err.Error() != "the node outer has no label zone" {
		t.Errorf("without the label: %v", err)
	}
}
