package s3

import (
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

func writeFile(t *testing.T, path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// serve returns a store on a TLS server with its own CA, and the path of the credentials.
func serve(t *testing.T, h http.HandlerFunc) (*Store, string) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		h(w, r)
	}))
	t.Cleanup(server.Close)
	keys, ca := filepath.Join(t.TempDir(), "keys"), filepath.Join(t.TempDir(), "ca")
	writeFile(t, keys, "AWS_ACCESS_KEY_ID=first\nAWS_SECRET_ACCESS_KEY=secret")
	writeFile(t, ca, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	s, err := New(Config{Bucket: "bucket", Options: remote.Options{Endpoint: server.URL, CredentialsFile: keys,
		CAFile: ca, StallTimeout: time.Second, Dial: remote.DialLoopback}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s, keys
}

func TestCredentialsComeFromTheCurrentFile(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "environment")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "environment")
	s, keys := serve(t, func(w http.ResponseWriter, r *http.Request) { _ = r.Header.Write(w) })
	for _, key := range []string{"first", "second"} {
		if sent, _, err := s.Load(t.Context(), "x"); !strings.Contains(string(sent), "Credential="+key+"/") {
			t.Errorf("want key %s: %s, %v", key, sent, err)
		}
		writeFile(t, keys, "[default]\r\naws_access_key_id = second\naws_secret_access_key = s\n[b]\naws_access_key_id = b")
	}
	writeFile(t, keys, "hunter2")
	if _, _, err := s.Load(t.Context(), "x"); !errors.Is(err, errCredentials) {
		t.Errorf("with an invalid file: %v", err)
	}
}

func TestStalledBodyFails(t *testing.T) {
	s, _ := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "10")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	if _, _, err := s.Load(t.Context(), "x"); !errors.Is(err, remote.ErrStalled) {
		t.Error(err)
	}
}

func TestIgnoredRangeFails(t *testing.T) {
	s, _ := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "0123456789") })
	if _, err := s.Get(t.Context(), "x", 2, 3); err == nil || !strings.Contains(err.Error(), "range") {
		t.Error(err)
	}
}

func TestUploadCarriesItsChecksum(t *testing.T) {
	s, _ := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != "abc" || r.Header.Get("Content-Md5") != "kAFQmDzST7DWlj99KOF/cg==" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	if err := s.Create(t.Context(), "x", strings.NewReader("abc"), 3); err != nil {
		t.Error(err)
	}
}

func FuzzCredentials(f *testing.F) {
	f.Add("[default]\naws_access_key_id = a\naws_secret_access_key = b=\n")
	f.Fuzz(func(t *testing.T, text string) {
		v, err := parseCredentials(text)
		if (err == nil) != (v.SecretAccessKey != "") || !strings.Contains(text, v.SecretAccessKey) {
			t.Errorf("%+v, %v", v, err)
		}
	})
}

func TestMalformedFileLeavesTheLastCredentials(t *testing.T) {
	f := credentialsFile{dummyKeys(t), new(remote.LastValid)}
	const next = "aws_secret_access_key=secret\naws_access_key_id="
	for _, step := range [][2]string{{"", ""}, {next + "a", "a"}, {next, "a"}, {next + "b", "b"}, {"", "b"}} {
		writeFile(t, f.path, step[0])
		if got, err := f.Retrieve(); got.AccessKeyID != step[1] || (err != nil) != (step[1] == "") {
			t.Errorf("%q: key %q, %v", step[0], got.AccessKeyID, err)
		}
	}
}
