// Package kubernetes asks the API server where a broker's pod is: in which zone, and at which address for
// clients outside. It reads one Node and one Service, and changes nothing.
package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"time"
)

// AccountFolder is where a pod has the files of its service account.
const AccountFolder = "/var/run/secrets/kubernetes.io/serviceaccount"

const (
	requestBound  = 30 * time.Second
	answerSizeMax = 8 << 20 // etcd stores no larger object
)

// API is the API server of the pod's own cluster.
type API struct {
	client                    *http.Client
	address, token, namespace string
}

// New reads the files ca.crt, token and namespace of a service account. host and port are those of the
// variables KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT.
func New(host, port string, account fs.FS) (*API, error) {
	if host == "" || port == "" {
		return nil, errors.New("this is no pod of Kubernetes: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
	}
	authority, authorityErr := fs.ReadFile(account, "ca.crt")
	token, tokenErr := fs.ReadFile(account, "token")
	namespace, namespaceErr := fs.ReadFile(account, "namespace")
	if err := errors.Join(authorityErr, tokenErr, namespaceErr); err != nil {
		return nil, fmt.Errorf("the pod's service account: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, errors.New("the pod's service account: ca.crt has no certificate")
	}
	return &API{
		client:  &http.Client{Timeout: requestBound, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}},
		address: net.JoinHostPort(host, port), token: strings.TrimSpace(string(token)), namespace: strings.TrimSpace(string(namespace)),
	}, nil
}

// get decodes an object of the core API.
func (a *API) get(ctx context.Context, path string, object any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+a.address+"/api/v1/"+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+a.token)
	response, err := a.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer := json.NewDecoder(io.LimitReader(response.Body, answerSizeMax))
	if response.StatusCode != http.StatusOK {
		var status struct{ Message string }
		_ = answer.Decode(&status) // a proxy answers without one
		return fmt.Errorf("read %s: %s: %s", path, response.Status, status.Message)
	}
	if err := answer.Decode(object); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}
