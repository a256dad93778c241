package objectstore_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/flotilla-log/flotilla/broker/brokertest/s3test"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/s3"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/storetest"
)

func TestMemory(t *testing.T) {
	storetest.Contract(t, objectstore.NewMemory(1))
	synctest.Test(t, func(t *testing.T) {
		m := objectstore.NewMemory(1)
		storetest.UnderFaults(t, m, m.Injector)
	})
}

func TestDir(t *testing.T) {
	root := filepath.Join(t.TempDir(), "new", "store")
	d := objectstore.NewDir(root)
	storetest.Contract(t, d)
	uploads := filepath.Join(root, ".uploads")
	must(t, os.WriteFile(filepath.Join(uploads, "crashed"), nil, 0o600))
	storetest.AbortsOneUpload(t, d, func() int {
		files, err := os.ReadDir(uploads)
		must(t, err)
		return len(files)
	})
}

func TestSeaweedFS(t *testing.T) { testS3(t, s3test.For(t), "") }

func TestMinIO(t *testing.T) { testS3(t, s3test.MinIOFor(t), s3test.MinIOKey) }

func testS3(t *testing.T, server *s3test.Server, kmsKey string) {
	proxy := server.Proxy(t, 1)
	s, err := s3.New(s3.Config{Bucket: s3test.Bucket, Options: remote.Options{Prefix: "a/b", Endpoint: proxy.Endpoint,
		CredentialsFile: server.CredentialsFile, KMSKey: kmsKey, Dial: remote.DialLoopback}})
	must(t, err)
	defer s.Close()
	storetest.Contract(t, s)

	ctx, c := t.Context(), server.Client
	for _, key := range []string{"a/b/crashed", "a/bystander"} {
		id, err := c.NewMultipartUpload(ctx, s3test.Bucket, key, minio.PutObjectOptions{})
		must(t, err)
		_, err = c.PutObjectPart(ctx, s3test.Bucket, key, id, 1, strings.NewReader("x"), 1, minio.PutObjectPartOptions{})
		must(t, err)
	}
	storetest.AbortsOneUpload(t, s, func() int {
		page, err := c.ListMultipartUploads(ctx, s3test.Bucket, "", "", "", "", 100)
		must(t, err)
		return len(page.Uploads) - 1 // the upload outside the prefix must stay
	})
	must(t, s.AbortUploads(ctx, "", time.Now().Add(time.Hour)))
	if page, err := c.ListMultipartUploads(ctx, s3test.Bucket, "", "", "", "", 100); len(page.Uploads) != 1 {
		t.Errorf("the upload outside the prefix is gone: %v", err)
	}
	if got, err := s.Versioning(ctx); err != nil || got != (objectstore.Versioning{Known: true}) {
		t.Errorf("versioning: %+v, %v", got, err)
	}
	for _, size := range []int64{1, remote.PartBytes + 1} {
		name := fmt.Sprint("encrypted/", size)
		must(t, s.Create(ctx, name, bytes.NewReader(make([]byte, size)), size))
		o, err := c.StatObject(ctx, s3test.Bucket, "a/b/"+name, minio.StatObjectOptions{})
		key := o.Metadata.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
		if err != nil || strings.TrimPrefix(key, "arn:aws:kms:") != kmsKey {
			t.Errorf("%s has the key %q: %v", name, key, err)
		}
	}
	storetest.UnderFaults(t, s, proxy.Injector)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
