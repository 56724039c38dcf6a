package objectstore_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/objectstore/storetest"
)

func openS3(t *testing.T, c objectstore.S3Config) objectstore.Store {
	t.Helper()
	store, err := objectstore.NewS3(c)
	must.NoError(t, err)
	return store
}

func TestSeaweedFS(t *testing.T) {
	c := storetest.SeaweedFS(t)
	c.PartBytes = 5 << 20
	checkContract(t, openS3(t, c), c.PartBytes)
	wrongID, wrongSecret, wrongBucket := c, c, c
	wrongID.Keys.ID, wrongSecret.Keys.Secret, wrongBucket.Bucket = "hush", "hush", "missing"
	wantCause(t, "keys are wrong", everyCall(t.Context(), openS3(t, wrongID))...)
	wantCause(t, "keys are wrong", everyCall(t.Context(), openS3(t, wrongSecret))...)
	wantCause(t, "bucket does not exist", everyCall(t.Context(), openS3(t, wrongBucket))[:4]...) // SeaweedFS creates it for a write
}

// mockS3 returns a bucket on a server that answers with the handler.
func mockS3(t *testing.T, start func(http.Handler) *httptest.Server, handler http.HandlerFunc) objectstore.S3Config {
	server := start(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
		handler(w, r)
	}))
	t.Cleanup(server.Close)
	return objectstore.S3Config{Bucket: "tier", Region: "us-east-1", Endpoint: server.URL, Keys: objectstore.Keys{ID: "hush1", Secret: "hush2", Token: "hush3"}}
}

func TestS3ErrorsNameTheCause(t *testing.T) {
	for _, test := range []struct {
		status      int
		body, cause string
	}{
		{404, "<Error><Code>NoSuchBucket</Code></Error>", "bucket does not exist"},
		{404, "<html>hush3</html>", "check the endpoint"},
		{403, "<Error><Code>InvalidAccessKeyId</Code><Message>hush1</Message></Error>", "keys are wrong"},
		{403, "<Error><Code>AccessDenied</Code></Error>", "permissions"},
		{403, "<Error><Code>RequestTimeTooSkewed</Code></Error>", "RequestTimeTooSkewed"},
		{400, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>", "not in region us-east-1, but in eu-west-1"},
	} {
		c := mockS3(t, httptest.NewServer, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, test.body, test.status) })
		wantCause(t, test.cause, everyCall(t.Context(), openS3(t, c))...)
	}
}

func TestS3ChecksCertificateAndRange(t *testing.T) {
	c := mockS3(t, httptest.NewTLSServer, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "the whole object") })
	wantCause(t, "certificate is not accepted", put(t.Context(), openS3(t, c), "a"))
	c.AnyCertificate = true
	wantCause(t, "range from 4", openS3(t, c).ReadAt(t.Context(), "a", make([]byte, 2), 4))
}

func TestS3GivesUpWithoutProgress(t *testing.T) {
	c := mockS3(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			io.WriteString(w, "half")
			w.(http.Flusher).Flush()
		}
		<-r.Context().Done()
	})
	c.Patience = 30 * time.Millisecond
	store := openS3(t, c)
	wantCause(t, "no progress", put(t.Context(), store, "a"), store.ReadAt(t.Context(), "a", make([]byte, 8), 0))
}

func TestS3AbortsAnUploadWithABadChecksum(t *testing.T) {
	var aborted atomic.Bool
	c := mockS3(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>7</UploadId></InitiateMultipartUploadResult>")
		case r.Method == http.MethodDelete:
			aborted.Store(r.FormValue("uploadId") == "7")
		case r.Header.Get("Content-Md5") == "jXd/OF09/siBXSD3SWAm3A==":
			http.Error(w, "<Error><Code>BadDigest</Code></Error>", http.StatusBadRequest)
		}
	})
	for _, c.PartBytes = range []int64{5, 4} {
		wantCause(t, "BadDigest", put(t.Context(), openS3(t, c), "a"))
	}
	if !aborted.Load() {
		t.Error("the parts stay in the bucket")
	}
}

func TestS3KeysFromAFile(t *testing.T) {
	c := mockS3(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=id/") || r.Header.Get("X-Amz-Security-Token") != "token=" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	c.Keys, c.KeysFile = objectstore.Keys{}, filepath.Join(t.TempDir(), "keys")
	store := openS3(t, c)
	wantCause(t, c.KeysFile, put(t.Context(), store, "a"))
	text := "rsm.config.storage.aws.access.key.id = id\r\n#aws.access.key.id=old\naws.secret.access.key=hush\naws.session.token=token\\=\n"
	must.NoError(t, os.WriteFile(c.KeysFile, []byte(text), 0o600))
	must.NoError(t, put(t.Context(), store, "a"))
}

func TestSecretsAreNotPrinted(t *testing.T) {
	c := objectstore.S3Config{Keys: objectstore.Keys{ID: "hush", Secret: "hush", Token: "hush"}}
	encoded, _ := json.Marshal(c)
	if text := fmt.Sprintf("%v %#v %s", c, c, encoded); strings.Contains(text, "hush") {
		t.Error(text)
	}
	c.Endpoint = "http://user:hush@127.0.0.1"
	wantCause(t, "endpoint", second(objectstore.NewS3(c)))
}

func TestS3ContinuesAListingThatEndsEarly(t *testing.T) {
	c := mockS3(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) {
		key := map[string]string{"": "a", "a": "b", "b": "b"}[r.URL.Query().Get("start-after")]
		io.WriteString(w, "<ListBucketResult><Contents><Key>"+key+"</Key></Contents></ListBucketResult>")
	})
	if keys, err := openS3(t, c).List(t.Context(), ""); err != nil || len(keys) != 2 {
		t.Errorf("%v, %v", keys, err)
	}
}

func TestS3SizeReadsOnlyWhatMayBeArchived(t *testing.T) {
	for header, fails := range map[[2]string]bool{
		{"X-Amz-Storage-Class", "INTELLIGENT_TIERING"}: false, {"X-Amz-Storage-Class", "GLACIER_IR"}: false,
		{"X-Amz-Storage-Class", "GLACIER"}: true, {"X-Amz-Archive-Status", "ARCHIVE_ACCESS"}: true,
	} {
		c := mockS3(t, httptest.NewServer, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(header[0], header[1])
			if r.Method == http.MethodGet {
				w.WriteHeader(http.StatusForbidden)
			}
			io.WriteString(w, "<Error><Code>InvalidObjectState</Code></Error>")
		})
		if _, err := openS3(t, c).Size(t.Context(), "a"); (err != nil) != fails {
			t.Errorf("%v: %v", header, err)
		}
	}
}
