package objectstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	defaultPartBytes = 8 << 20
	defaultPatience  = 15 * time.Second
	idleConnections  = 64
	attempts         = 3 // of a request; the caller outlasts longer outages
	abortTimeout     = 5 * time.Second
	completionFactor = 40 // times the patience: a store can be silent for minutes while it joins the parts of an upload
)

type s3 struct {
	config S3Config
	core   s3Calls
}

// s3Calls has the methods of minio.Core that we use. With the client itself in a field of a Store, the linker
// would keep all its other methods, because the program's templates could call them by reflection.
type s3Calls struct {
	PutObject               func(ctx context.Context, bucket, key string, body io.Reader, size int64, md5, sha256 string, o minio.PutObjectOptions) (minio.UploadInfo, error)
	NewMultipartUpload      func(ctx context.Context, bucket, key string, o minio.PutObjectOptions) (string, error)
	PutObjectPart           func(ctx context.Context, bucket, key, upload string, number int, body io.Reader, size int64, o minio.PutObjectPartOptions) (minio.ObjectPart, error)
	CompleteMultipartUpload func(ctx context.Context, bucket, key, upload string, parts []minio.CompletePart, o minio.PutObjectOptions) (minio.UploadInfo, error)
	AbortMultipartUpload    func(ctx context.Context, bucket, key, upload string) error
	GetObject               func(ctx context.Context, bucket, key string, o minio.GetObjectOptions) (io.ReadCloser, minio.ObjectInfo, http.Header, error)
	StatObject              func(ctx context.Context, bucket, key string, o minio.StatObjectOptions) (minio.ObjectInfo, error)
	ListObjectsIter         func(ctx context.Context, bucket string, o minio.ListObjectsOptions) iter.Seq[minio.ObjectInfo]
	RemoveObject            func(ctx context.Context, bucket, key string, o minio.RemoveObjectOptions) error
}

// NewS3 returns a store in a bucket. It uses neither the network nor a file.
func NewS3(c S3Config) (Store, error) {
	return newS3(c, &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{InsecureSkipVerify: c.AnyCertificate},
		MaxIdleConnsPerHost: idleConnections, IdleConnTimeout: time.Minute, TLSHandshakeTimeout: defaultPatience, DisableCompression: true,
	})
}

func newS3(c S3Config, transport http.RoundTripper) (Store, error) {
	amazon := "https://s3." + c.Region + ".amazonaws.com"
	if strings.HasPrefix(c.Region, "cn-") {
		amazon += ".cn"
	}
	endpoint, err := ParseEndpoint(cmp.Or(c.Endpoint, amazon))
	if err != nil {
		return nil, err
	}
	c.PartBytes = cmp.Or(c.PartBytes, defaultPartBytes)
	options := &minio.Options{
		Creds: c.credentials(), Secure: endpoint.Scheme == "https", Region: c.Region, MaxRetries: attempts,
		Transport: &throttle{next: watchdog{transport, cmp.Or(c.Patience, defaultPatience)}},
	}
	options.Transport = ownRegion{options.Transport, endpoint, c.Region, options.Creds}
	switch {
	case c.PathStyle == nil:
	case *c.PathStyle || net.ParseIP(endpoint.Hostname()) != nil:
		options.BucketLookup = minio.BucketLookupPath
	case !strings.Contains(c.Bucket, "."): // no certificate covers a name with further dots
		options.BucketLookup = minio.BucketLookupDNS
	}
	core, err := minio.NewCore(endpoint.Host, options)
	if err != nil {
		return nil, fmt.Errorf("the endpoint of S3: %w", err)
	}
	core.SetS3EnableDualstack(false) // as in Amazon's clients: private networks often have only the plain names
	return &s3{c, s3Calls{
		core.PutObject, core.NewMultipartUpload, core.PutObjectPart, core.CompleteMultipartUpload, core.AbortMultipartUpload,
		core.GetObject, core.StatObject, core.ListObjectsIter, core.RemoveObject,
	}}, nil
}

// Put sends each part with its MD5, the only checksum that all stores check.
func (s *s3) Put(ctx context.Context, key string, size int64, body io.Reader) (err error) {
	defer s.explain(&err, "write", key)
	body = Exactly(body, size)
	if size == UnknownSize {
		size = s.config.PartBytes
	}
	buffer := bytes.NewBuffer(make([]byte, 0, min(size, s.config.PartBytes)+bytes.MinRead))
	next := func() ([]byte, error) {
		buffer.Reset()
		_, err := buffer.ReadFrom(io.LimitReader(body, s.config.PartBytes))
		return buffer.Bytes(), err
	}
	part, err := next()
	if err != nil {
		return err
	}
	options := minio.PutObjectOptions{StorageClass: s.config.StorageClass, DisableContentSha256: true}
	if int64(len(part)) < s.config.PartBytes {
		_, err = s.core.PutObject(ctx, s.config.Bucket, key, bytes.NewReader(part), int64(len(part)), checksum(part), "", options)
		return err
	}
	upload, err := s.core.NewMultipartUpload(ctx, s.config.Bucket, key, options)
	if err != nil {
		return err
	}
	if err = s.putParts(ctx, key, upload, part, next); err != nil {
		s.abort(ctx, key, upload)
	}
	return err
}

func (s *s3) putParts(ctx context.Context, key, upload string, part []byte, next func() ([]byte, error)) error {
	var parts []minio.CompletePart
	for number := 1; len(part) > 0; number++ {
		sent, err := s.core.PutObjectPart(ctx, s.config.Bucket, key, upload, number, bytes.NewReader(part), int64(len(part)),
			minio.PutObjectPartOptions{Md5Base64: checksum(part), DisableContentSha256: true})
		if err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: sent.ETag})
		if part, err = next(); err != nil {
			return err
		}
	}
	_, err := s.core.CompleteMultipartUpload(ctx, s.config.Bucket, key, upload, parts, minio.PutObjectOptions{})
	return err
}

// abort frees the parts of an upload, also of a cancelled one, whose caller does not wait for that.
func (s *s3) abort(ctx context.Context, key, upload string) {
	aborting, done := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	go func() {
		defer done()
		_ = s.core.AbortMultipartUpload(aborting, s.config.Bucket, key, upload) // left to the bucket's lifecycle rule, as after a crash
	}()
	select {
	case <-aborting.Done():
	case <-ctx.Done():
	}
}

func checksum(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

func (s *s3) ReadAt(ctx context.Context, key string, p []byte, offset int64) (err error) {
	if len(p) == 0 { // HTTP has no empty range
		_, err = s.Size(ctx, key)
		return err
	}
	defer s.explain(&err, "read", key)
	return s.readAt(ctx, key, p, offset)
}

func (s *s3) readAt(ctx context.Context, key string, p []byte, offset int64) error {
	var options minio.GetObjectOptions
	if err := options.SetRange(offset, offset+int64(len(p))-1); err != nil {
		return err
	}
	body, info, header, err := s.core.GetObject(ctx, s.config.Bucket, key, options)
	if err != nil {
		return err
	}
	defer body.Close()
	if got := cmp.Or(header.Get("Content-Range"), "bytes 0-"); !strings.HasPrefix(got, fmt.Sprintf("bytes %d-", offset)) {
		return fmt.Errorf("the server has answered a request for the range from %d with %q", offset, got)
	}
	if info.Size >= 0 && info.Size < int64(len(p)) {
		return ErrSize
	}
	_, err = io.ReadFull(body, p)
	return err
}

func (s *s3) Get(ctx context.Context, key string, limit int64) (_ []byte, err error) {
	defer s.explain(&err, "read", key)
	body, info, _, err := s.core.GetObject(ctx, s.config.Bucket, key, minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	if info.Size > limit {
		return nil, ErrSize
	}
	data, err := io.ReadAll(http.MaxBytesReader(nil, body, limit)) // the answer need not state its size
	if _, tooLong := errors.AsType[*http.MaxBytesError](err); tooLong {
		return nil, ErrSize
	}
	return data, err
}

func (s *s3) Size(ctx context.Context, key string) (_ int64, err error) {
	defer s.explain(&err, "find", key)
	info, err := s.core.StatObject(ctx, s.config.Bucket, key, minio.StatObjectOptions{})
	if status := minio.ToErrorResponse(err).StatusCode; status != 0 && status < http.StatusInternalServerError {
		err = cmp.Or(s.readAt(ctx, key, make([]byte, 1), 0), err) // the answer to HEAD has no body that names the cause
	}
	if err == nil && info.Size > 0 && mayBeArchived(info.Headers) {
		err = s.readAt(ctx, key, make([]byte, 1), 0)
	}
	return info.Size, err
}

// mayBeArchived reports whether Amazon would need a restore before a read. Other providers use these names more freely.
func mayBeArchived(header http.Header) bool {
	class := header.Get("X-Amz-Storage-Class")
	return class == "GLACIER" || class == "DEEP_ARCHIVE" || header.Get("X-Amz-Archive-Status") != ""
}

// List asks again after the last key. Some stores count the delete markers of a bucket with versions against a page, and
// then report the end too early.
func (s *s3) List(ctx context.Context, prefix string) (keys []string, err error) {
	defer s.explain(&err, "list", prefix)
	options := minio.ListObjectsOptions{Prefix: prefix, Recursive: true}
	for {
		more, err := s.list(ctx, options)
		status := minio.ToErrorResponse(err).StatusCode
		if len(keys) > 0 && (status == http.StatusBadRequest || status == http.StatusNotImplemented) { // it lacks start-after
			return keys, nil
		}
		if err != nil {
			return nil, err
		}
		more = slices.DeleteFunc(more, func(key string) bool { return key <= options.StartAfter })
		if len(more) == 0 {
			return keys, nil
		}
		keys, options.StartAfter = append(keys, more...), more[len(more)-1]
	}
}

func (s *s3) Folders(ctx context.Context, prefix string) (_ []string, err error) {
	defer s.explain(&err, "list", prefix)
	keys, err := s.list(ctx, minio.ListObjectsOptions{Prefix: prefix})
	return FoldersOf(keys, prefix), err
}

func (s *s3) list(ctx context.Context, options minio.ListObjectsOptions) (keys []string, _ error) {
	for object := range s.core.ListObjectsIter(ctx, s.config.Bucket, options) {
		if object.Err != nil {
			return nil, object.Err
		}
		keys = append(keys, object.Key)
	}
	slices.Sort(keys)
	return keys, ctx.Err() // a cancelled listing just ends
}

func (s *s3) Delete(ctx context.Context, key string) error {
	err := s.core.RemoveObject(ctx, s.config.Bucket, key, minio.RemoveObjectOptions{})
	if s.explain(&err, "delete", key); errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// explain adds the object and the cause to an error.
func (s *s3) explain(err *error, verb, key string) {
	if *err != nil {
		*err = fmt.Errorf("%s s3://%s/%s: %w", verb, s.config.Bucket, key, s.cause(*err))
	}
}

// cause leaves out the server's own words, which can quote the request with its key and token.
func (s *s3) cause(err error) error {
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return fmt.Errorf("the server's certificate is not accepted; SSL_CERT_FILE can name its authority: %w", err)
	}
	answer, answered := errors.AsType[minio.ErrorResponse](err)
	switch {
	case !answered || answer.Code == minio.InvalidBucketName:
		return err
	case answer.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return ErrSize
	case answer.XMLName.Local == "": // the client has guessed the code, and a proxy's 404 is no missing object
		return fmt.Errorf("the answer (HTTP %d) is not one of S3; check the endpoint", answer.StatusCode)
	}
	switch answer.Code {
	case "NoSuchKey":
		return ErrNotFound
	case "NoSuchBucket":
		return errors.New("the bucket does not exist; create it, or correct its name")
	case "InvalidObjectState":
		return errors.New("its storage class cannot be read directly; restore it, and let no rule archive objects")
	case "AccessDenied":
		return fmt.Errorf("%w; check the permissions of the keys", ErrDenied)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		return fmt.Errorf("the keys are wrong or have expired (%s)", answer.Code)
	case "AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect", "IllegalLocationConstraintException":
		return fmt.Errorf("the bucket is not in region %s, but in %s (%s)", s.config.Region, cmp.Or(answer.Region, "another"), answer.Code)
	}
	return fmt.Errorf("the server answers %s (HTTP %d)", answer.Code, answer.StatusCode)
}
