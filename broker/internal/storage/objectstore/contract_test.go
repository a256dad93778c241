package objectstore_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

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
	id, err := c.NewMultipartUpload(ctx, s3test.Bucket, "a/b/crashed", minio.PutObjectOptions{})
	must(t, err)
	_, err = c.PutObjectPart(ctx, s3test.Bucket, "a/b/crashed", id, 1, strings.NewReader("x"), 1,
		minio.PutObjectPartOptions{})
	must(t, err)
	storetest.AbortsOneUpload(t, s, func() int {
		page, err := c.ListMultipartUploads(ctx, s3test.Bucket, "", "", "", "", 100)
		must(t, err)
		return len(page.Uploads)
	})
	storetest.UnderFaults(t, s, proxy.Injector)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
