package storetest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/port"
)

const (
	keyID, secretKey = "testkey", "testsecret"
	identities       = `{"identities":[{"name":"test","actions":["Admin","Read","Write","List"],
		"credentials":[{"accessKey":"` + keyID + `","secretKey":"` + secretKey + `"}]}]}`
	startTimeout = 2 * time.Minute
)

// SeaweedFS runs an S3 server on loopback until the test ends, and returns an empty bucket. It skips the
// test unless the long tests run and the program weed is installed.
func SeaweedFS(t testing.TB) objectstore.S3Config {
	t.Helper()
	longtest.Require(t)
	if _, err := exec.LookPath("weed"); err != nil {
		t.Skip("needs SeaweedFS: weed is not installed")
	}
	dir := t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(identities), 0o600))
	args := strings.Fields(`-logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=256
		-volume.max=64 -volume.minFreeSpace=0 -s3 -s3.config=s3.json -s3.port.iceberg=0 -s3.localSocket=s3.sock -filer.localSocket=filer.sock`)
	servers := []string{"s3", "master", "volume", "filer"}
	ports, err := port.Spare(2 * len(servers))
	must.NoError(t, err)
	for i, server := range servers {
		args = append(args, fmt.Sprintf("-%s.port=%d", server, ports[2*i]), fmt.Sprintf("-%s.port.grpc=%d", server, ports[2*i+1]))
		t.Cleanup(func() { os.Remove(fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", server, ports[2*i+1])) }) // no flag moves it
	}
	var output strings.Builder
	weed := exec.Command("weed", args...)
	weed.Dir, weed.Stderr, weed.Env = dir, &output, []string{"HOME=" + dir}
	must.NoError(t, weed.Start())
	stop := func() {
		_ = weed.Process.Kill() // fails if it has ended
		_ = weed.Wait()
	}
	t.Cleanup(stop)

	c := objectstore.S3Config{
		Bucket: "tier", Region: "us-east-1", Endpoint: "http://" + port.Loopback(ports[0]), Keys: objectstore.Keys{ID: keyID, Secret: secretKey},
	}
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	for err := makeBucket(ctx, c); err != nil; err = makeBucket(ctx, c) {
		if ctx.Err() != nil {
			stop()
			t.Fatalf("SeaweedFS does not serve: %v\n%s", err, &output)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return c
}

// makeBucket succeeds once the bucket takes objects.
func makeBucket(ctx context.Context, c objectstore.S3Config) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, c.Endpoint+"/"+c.Bucket, nil)
	if err != nil {
		return err
	}
	request.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	response, err := http.DefaultClient.Do(signer.SignV4(*request, keyID, secretKey, "", c.Region))
	if err != nil {
		return err
	}
	response.Body.Close()
	// The first write creates a volume. Then a new master holds further writes for 15 s or more. A client
	// with less patience would repeat its write, and the first attempt could replace a later object.
	c.Patience = startTimeout
	store, err := objectstore.NewS3(c)
	if err != nil {
		return err
	}
	for range 2 {
		if err := store.Put(ctx, "probe", 1, strings.NewReader("x")); err != nil {
			return err
		}
	}
	return store.Delete(ctx, "probe")
}
