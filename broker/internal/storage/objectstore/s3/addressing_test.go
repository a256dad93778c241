package s3

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

// TestRoutes makes no client.
func TestRoutes(t *testing.T) {
	const regional, dual = "s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com"
	for _, c := range []struct {
		endpoint, region, addressing string
		want                         route
	}{
		{"", "eu-west-1", "", route{virtual: true, dualStack: true}},
		{"https://" + regional, "eu-west-1", "", route{virtual: true, host: "bucket." + regional}},
		{"https://" + regional + ":8443", "", "path", route{host: regional + ":8443"}},
		{"https://" + dual, "eu-west-1", "path", route{host: dual, dualStack: true}},
		{"https://" + globalHost, "", "path", route{host: globalHost}},
		{"https://" + globalHost, "eu-west-1", "", route{virtual: true}},
		{"http://localhost", "", "", route{}},
	} {
		cfg := Config{Options: remote.Options{Endpoint: c.endpoint}, Bucket: "bucket", Region: c.region,
			Addressing: c.addressing}
		endpoint, _ := cfg.endpoint()
		if got := cfg.route(endpoint); got != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func dummyKeys(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "keys")
	writeFile(t, path, "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret")
	return path
}

// signedServer checks the signature of a plain GET with the AWS SDK, and answers with the host and the path.
func signedServer(t *testing.T) (address string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
		sum := r.Header.Get("X-Amz-Content-Sha256")
		want := &http.Request{Method: r.Method, URL: r.URL, Host: r.Host, Header: http.Header{"X-Amz-Content-Sha256": {sum}}}
		keys := aws.Credentials{AccessKeyID: "id", SecretAccessKey: "secret"}
		err := v4.NewSigner().SignHTTP(r.Context(), keys, want, sum, "s3", defaultRegion, at)
		if got := r.Header.Get("Authorization"); err != nil || got != want.Header.Get("Authorization") {
			t.Errorf("got %s, want %s, %v", got, want.Header.Get("Authorization"), err)
		}
		w.Header().Set("Last-Modified", at.Format(http.TimeFormat))
		fmt.Fprint(w, r.Host+r.URL.Path)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestAFixedHostGetsSignedRequests(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	endpoint, _ := url.Parse(other.URL)
	core, err := newCore(endpoint, route{host: signedServer(t)}, defaultRegion, credentialsFile{path: dummyKeys(t)},
		other.Client().Transport)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := core.StatObject(t.Context(), "bucket", "x", minio.StatObjectOptions{}); err != nil {
		t.Error(err)
	}
}

func TestAddressing(t *testing.T) {
	address := signedServer(t)
	_, port, _ := net.SplitHostPort(address)
	host := "localhost:" + port
	cfg := Config{Bucket: "bucket", Options: remote.Options{Endpoint: "http://" + host, CredentialsFile: dummyKeys(t),
		Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return remote.DialLoopback(ctx, network, address)
		}}}
	for addressing, want := range map[string]string{"": host + "/bucket/x", "virtual": "bucket." + host + "/x"} {
		cfg.Addressing = addressing
		s, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		if got, _, err := s.Load(t.Context(), "x"); string(got) != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
	cfg.Endpoint = "http://" + address
	for _, addressing := range []string{"virtual", "dns"} {
		cfg.Addressing = addressing
		if cfg.Validate() == nil {
			t.Errorf("%s is valid for an IP address", addressing)
		}
	}
}
