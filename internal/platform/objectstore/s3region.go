package objectstore

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// fallbackHost is where the client sends the requests for a region of Amazon's that is not in its table, also if the
// endpoint names that region (getS3Endpoint).
const fallbackHost = "s3.us-east-1.amazonaws.com"

// ownRegion sends such requests to the host of their region. The signature covers the host, so it signs them again.
type ownRegion struct {
	next     http.RoundTripper
	endpoint *url.URL
	region   string
	keys     *credentials.Credentials
}

func (o ownRegion) RoundTrip(request *http.Request) (*http.Response, error) {
	bucket, fallback := strings.CutSuffix(request.URL.Host, fallbackHost)
	if !fallback || o.region == "us-east-1" {
		return o.next.RoundTrip(request)
	}
	keys, err := o.keys.GetWithContext(&credentials.CredContext{Client: &http.Client{Transport: o.next}, Context: request.Context()})
	if err != nil {
		return nil, err
	}
	request = request.Clone(request.Context())
	request.Host, request.URL.Host = bucket+o.endpoint.Host, bucket+o.endpoint.Host
	return o.next.RoundTrip(signer.SignV4(*request, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, o.region))
}
