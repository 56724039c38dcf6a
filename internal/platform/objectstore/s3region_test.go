package objectstore

import (
	"net/http"
	"strings"
	"testing"

	"understudy/internal/checks/must"
)

// lastRequest answers in place of the network.
type lastRequest struct{ *http.Request }

func (l *lastRequest) RoundTrip(request *http.Request) (*http.Response, error) {
	l.Request = request
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
}

func TestEachRegionHasItsOwnHost(t *testing.T) {
	for region, domain := range map[string]string{"us-east-1": "com", "eu-west-1": "com", "xx-new-9": "com", "cn-new-9": "com.cn"} {
		var sent lastRequest
		store, err := newS3(S3Config{Bucket: "tier", Region: region, Keys: Keys{ID: "id", Secret: "secret"}}, &sent)
		must.NoError(t, err)
		must.NoError(t, store.Delete(t.Context(), "a"))
		if want := "tier.s3." + region + ".amazonaws." + domain; sent.URL.Host != want || sent.Host != want {
			t.Errorf("the request for %s goes to %s", want, sent.URL)
		}
		if signature := sent.Header.Get("Authorization"); !strings.Contains(signature, "/"+region+"/s3/") {
			t.Errorf("%s: %s", region, signature)
		}
	}
}
