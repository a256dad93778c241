package gcs

import (
	"context"
	"crypto/rsa"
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

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/gcs/gcstest"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

func issue(w http.ResponseWriter, token string) {
	_, _ = fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":3600}`, token)
}

// identity is a mock of the token services, and of a bucket whose objects hold the token that reads them.
type identity struct {
	*http.ServeMux
	t     *testing.T
	url   string
	file  string
	store *Store
}

// newIdentity points both environment variables of workload identity at the mock.
func newIdentity(t *testing.T) *identity {
	m := &identity{ServeMux: http.NewServeMux(), t: t, file: filepath.Join(t.TempDir(), "credentials")}
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	m.url = server.URL
	t.Setenv("GCE_METADATA_HOST", server.Listener.Addr().String())
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", "")
	m.HandleFunc("/download/", func(w http.ResponseWriter, r *http.Request) {
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		if token == "revoked" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		reply(200, token, "X-Goog-Generation", "7")(w, r)
	})
	return m
}

func (m *identity) open(o remote.Options) {
	o.Endpoint = m.url
	m.store = open(m.t, o)
	m.store.tokens.reread.SetLimit(rate.Inf)
}

// uses waits until requests carry a token. None of them may fail meanwhile.
func (m *identity) uses(token string) {
	m.t.Helper()
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(time.Minute); ; <-poll.C {
		got, _, err := m.store.Load(m.t.Context(), "x")
		if string(got) == token {
			return
		} else if err != nil || time.Now().After(deadline) {
			m.t.Fatalf("got token %q, %v, want %q", got, err, token)
		}
	}
}

func writeFile(t *testing.T, path, text string) {
	want(t, os.WriteFile(path, []byte(text), 0o600), nil)
}

func TestServiceAccountKeyIsReread(t *testing.T) {
	m := newIdentity(t)
	var public atomic.Pointer[rsa.PublicKey]
	m.HandleFunc("/computeMetadata/", func(http.ResponseWriter, *http.Request) { t.Error("asked the metadata server") })
	m.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		var claims struct{ Iss, Scope string }
		signed, err := jose.ParseSignedCompact(r.FormValue("assertion"), []jose.SignatureAlgorithm{jose.RS256})
		if err == nil {
			payload, _ := signed.Verify(public.Load())
			err = json.Unmarshal(payload, &claims)
		}
		if err != nil || claims.Scope != scope || claims.Iss == "disabled" {
			http.Error(w, `{"error":"invalid_grant","error_description":"hunter2"}`, http.StatusBadRequest)
			return
		}
		issue(w, claims.Iss)
	})
	public.Store(gcstest.WriteKey(t, m.file, "first", m.url+"/token"))
	m.open(remote.Options{CredentialsFile: m.file})
	m.uses("first")
	gcstest.WriteKey(t, m.file, "second", m.url+"/token")
	m.uses("second")
	writeFile(t, m.file, "hunter2")
	m.uses("second")
	_, err := New(Config{Bucket: "bucket", Options: remote.Options{CredentialsFile: m.file, Dial: remote.DialLoopback}})
	want(t, err, errCredentials)

	gcstest.WriteKey(t, m.file, "disabled", m.url+"/token")
	m.open(remote.Options{CredentialsFile: m.file})
	_, _, err = m.store.Load(t.Context(), "x")
	want(t, err, objectstore.ErrDenied)
	if text := err.Error(); !strings.Contains(text, "invalid_grant") || strings.Contains(text, "hunter2") {
		t.Error(err)
	}
}

func TestMetadataTokenIsRenewed(t *testing.T) {
	m := newIdentity(t)
	var requests atomic.Int32
	m.HandleFunc("GET "+metadataTokenPath, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Metadata-Flavor") != "Google" {
			t.Error("the request lacks its header")
		}
		switch requests.Add(1) {
		case 1:
			issue(w, "revoked")
		case 2:
			_, _ = io.WriteString(w, `{"access_token":"brief","expires_in":12}`)
		default:
			issue(w, "renewed")
		}
	})
	m.open(remote.Options{WorkloadIdentity: true})
	if requests.Load() != 0 {
		t.Error("New sent a request")
	}
	m.uses("renewed")
	m.uses("renewed")
	if n := requests.Load(); n != 3 {
		t.Errorf("%d requests for three tokens", n)
	}
}

func TestMissingServiceAccountIsNotAMissingObject(t *testing.T) {
	m := newIdentity(t)
	m.open(remote.Options{WorkloadIdentity: true})
	_, _, err := m.store.Load(t.Context(), "x")
	want(t, err, objectstore.ErrNoIdentity)
}

func TestWorkloadIdentityFederation(t *testing.T) {
	m := newIdentity(t)
	m.HandleFunc("POST /sts", func(w http.ResponseWriter, r *http.Request) {
		issue(w, r.FormValue("audience")+":"+r.FormValue("subject_token"))
	})
	m.HandleFunc("POST /impersonate", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"accessToken":%q,"expireTime":%q}`, "as "+r.Header.Get("Authorization"),
			time.Now().Add(time.Hour).Format(time.RFC3339))
	})
	subject := filepath.Join(t.TempDir(), "subject")
	account := fmt.Sprintf(`{"type":"external_account","audience":"pool","subject_token_type":"jwt","token_url":%q,
		"credential_source":{"file":%q}`, m.url+"/sts", subject)
	writeFile(t, subject, "first")
	writeFile(t, m.file, account+"}")
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", m.file)
	m.open(remote.Options{WorkloadIdentity: true})
	m.uses("pool:first")
	writeFile(t, subject, "second")
	m.store.tokens.renewal.RenewEarly()
	m.uses("pool:second")

	writeFile(t, m.file, account+`,"service_account_impersonation_url":"`+m.url+`/impersonate"}`)
	m.open(remote.Options{CredentialsFile: m.file})
	m.uses("as Bearer pool:second")
}

func TestRequestDoesNotWaitForATokenBeyondItsContext(t *testing.T) {
	m := newIdentity(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m.HandleFunc("/token", func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		cancel()
		<-r.Context().Done()
	})
	gcstest.WriteKey(t, m.file, "first", m.url+"/token")
	m.open(remote.Options{CredentialsFile: m.file, StallTimeout: time.Hour})
	_, err := m.store.Stat(ctx, "x")
	want(t, err, context.Canceled)
}

const externalAccount = `{"type":"external_account","audience":"a","subject_token_type":"t","credential_source":`

func TestRefusedCredentials(t *testing.T) {
	for text, word := range map[string]string{
		`{"type":"authorized_user"}`:                        "service account key",
		externalAccount + `{"executable":{"command":"x"}}}`: "executable",
		externalAccount + `{"environment_id":"aws1"}}`:      "auto",
		externalAccount + `{"url":"http://127.0.0.1:1"}}`:   "auto",
	} {
		if _, err := parseCredentials([]byte(text), false); err == nil || !strings.Contains(err.Error(), word) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func FuzzCredentials(f *testing.F) {
	f.Add([]byte(`{"type":"service_account","client_email":"a","private_key":"b"}`))
	f.Add([]byte(externalAccount + `{"file":"f"}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := parseCredentials(text, false)
		if err == nil && c.Type != "service_account" && (c.Source.Executable != nil || c.Source.EnvironmentID != "") {
			t.Errorf("accepted %+v", c)
		}
	})
}
