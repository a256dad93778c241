package azure

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

func TestParseSecret(t *testing.T) {
	key, sas := secret{key: "a2V5cw=="}, secret{sas: "sig=a%2Bb&sv=1"}
	for text, c := range map[string]struct {
		secret secret
		err    error
	}{
		"a2V5cw==":                      {secret: key},
		"?sv=1&sig=a%2Bb":               {secret: sas},
		"https://host/c?sv=1&sig=a%2Bb": {secret: sas},
		"SharedAccessSignature=sv=1&sig=a%2Bb;BlobEndpoint=https://account.blob.core.windows.net/": {secret: sas},
		"AccountName=account;AccountKey=a2V5cw==;EndpointSuffix=core.windows.net":                  {secret: key},
		"AccountName=other;AccountKey=a2V5":                                                        {err: errOtherAccount},
		"AccountKey=a2V5;EndpointSuffix=example.invalid":                                           {err: errOtherEndpoint},
		"UseDevelopmentStorage=true":                                                               {err: errCredentials},
		"sv=1&sp=r":                                                                                {err: errCredentials},
		"":                                                                                         {err: errCredentials},
	} {
		if got, err := parseSecret(text, Config{Account: "account"}); got != c.secret || !errors.Is(err, c.err) {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

func FuzzCredentials(f *testing.F) {
	f.Add("AccountName=account;AccountKey=a2V5")
	f.Add("?sv=1&sig=a%2Bb")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := parseSecret(text, Config{Account: "account"})
		if (err == nil) != (s != secret{}) || s.key != "" && s.sas != "" || strings.ContainsAny(s.sas, " #\r\n") {
			t.Errorf("%+v, %v", s, err)
		}
	})
}

// echo answers with the credentials of the request.
func echo(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Etag", `"1"`)
	fmt.Fprint(w, r.Header.Get("Authorization"), r.URL.Query().Get("sig"))
}

func TestCredentialsComeFromTheCurrentFile(t *testing.T) {
	requests := mockIdentity(t, http.StatusOK)
	cfg := serve(t, echo)
	s := open(t, cfg)
	for text, prefix := range map[string]string{"a2V5\n": "SharedKey account:", "sv=1&sig=1": "1", "sv=1&sig=2": "2"} {
		writeFile(t, cfg.CredentialsFile, text)
		if sent, _, err := s.Load(t.Context(), "x"); !strings.HasPrefix(string(sent), prefix) {
			t.Errorf("want %s: %s, %v", prefix, sent, err)
		}
	}
	writeFile(t, cfg.CredentialsFile, "not a key")
	want(t, s.Delete(t.Context(), "x"), errCredentials)
	want(t, os.Remove(cfg.CredentialsFile), nil)
	want(t, s.Delete(t.Context(), "x"), os.ErrNotExist)
	if n := requests.Load(); n != 0 {
		t.Errorf("the token service got %d requests", n)
	}
}

func TestErrorsDoNotQuoteTheSAS(t *testing.T) {
	cfg := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "aborted") {
			panic(http.ErrAbortHandler)
		}
		refuse(w, http.StatusForbidden, "AuthenticationFailed")
		fmt.Fprint(w, r.URL)
	})
	writeFile(t, cfg.CredentialsFile, "sv=1&sig=hunter2")
	s := open(t, cfg)
	for _, name := range []string{"aborted", "denied"} {
		err := s.Delete(t.Context(), name)
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", name, err)
		}
	}
	cfg.CredentialsFile = "hunter2"
	if _, err := New(cfg); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Error(err)
	}
}

// mockIdentity points both kinds of identity at a token service on loopback, and counts its requests. A token names
// the client and its proof, has a serial number, and expires after a second.
func mockIdentity(t *testing.T, status int) *atomic.Int32 {
	var requests atomic.Int32
	service := serve(t, func(w http.ResponseWriter, r *http.Request) {
		serial := requests.Add(1)
		w.Header().Set("Content-Type", "application/json")
		proof := r.FormValue("client_assertion") + r.Header.Get("X-Identity-Header")
		switch {
		case strings.HasSuffix(r.URL.Path, "openid-configuration"):
			fmt.Fprintf(w, `{"token_endpoint":"%[1]s/token","authorization_endpoint":"%[1]s/auth","issuer":"%[1]s/v2.0"}`,
				"https://"+r.Host+"/tenant")
		case !strings.Contains(r.FormValue("scope")+r.FormValue("resource"), "https://storage.azure.com"):
			w.WriteHeader(http.StatusNotFound)
		case status != http.StatusOK:
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"error":"invalid_client","error_description":"AADSTS70021: %s"}`, proof)
		default:
			fmt.Fprintf(w, `{"access_token":"%s.%s.%d","expires_in":1,"token_type":"Bearer"}`, r.FormValue("client_id"),
				proof, serial)
		}
	})
	for name, value := range map[string]string{
		"AZURE_AUTHORITY_HOST": service.Endpoint, "AZURE_TENANT_ID": "tenant", "AZURE_CLIENT_ID": "client",
		"AZURE_FEDERATED_TOKEN_FILE": writeFile(t, "", "proof"),
		"IDENTITY_ENDPOINT":          service.Endpoint + "/managed", "IDENTITY_HEADER": "proof",
		// These would select another endpoint, or a lookup of the region.
		"IDENTITY_SERVER_THUMBPRINT": "", "AZURE_REGIONAL_AUTHORITY_NAME": "", "MSAL_FORCE_REGION": "",
	} {
		t.Setenv(name, value)
	}
	return &requests
}

func openWithIdentity(t *testing.T, source string) *Store {
	if source == "managed" {
		t.Setenv("AZURE_FEDERATED_TOKEN_FILE", "")
	}
	cfg := serve(t, echo) // all test servers have the same certificate
	cfg.CredentialsFile, cfg.WorkloadIdentity, cfg.identityCAFile = "", true, cfg.CAFile
	return open(t, cfg)
}

func TestIdentityIsRenewed(t *testing.T) {
	for source, renewed := range map[string]string{"workload": "Bearer client.new.", "managed": "Bearer client.proof."} {
		t.Run(source, func(t *testing.T) {
			requests := mockIdentity(t, http.StatusOK)
			tokenFile := os.Getenv("AZURE_FEDERATED_TOKEN_FILE")
			s := openWithIdentity(t, source)
			if n := requests.Load(); n != 0 {
				t.Errorf("New has sent %d requests", n)
			}
			first, _, err := s.Load(t.Context(), "x")
			if !strings.HasPrefix(string(first), "Bearer client.proof.") {
				t.Fatalf("sent %q, %v", first, err)
			}
			writeFile(t, tokenFile, "new")
			deadline := time.Now().Add(time.Minute)
			for now := range time.Tick(20 * time.Millisecond) {
				sent, _, err := s.Load(t.Context(), "x")
				if string(sent) != string(first) && strings.HasPrefix(string(sent), renewed) {
					return
				}
				if err != nil || now.After(deadline) {
					t.Fatalf("sent %q, %v", sent, err)
				}
			}
		})
	}
}

func TestRefusedIdentity(t *testing.T) {
	for _, source := range []string{"workload", "managed"} {
		t.Run(source, func(t *testing.T) {
			mockIdentity(t, http.StatusBadRequest)
			err := openWithIdentity(t, source).Delete(t.Context(), "x")
			want(t, err, objectstore.ErrDenied)
			want(t, err, objectstore.ErrNoIdentity)
			if text := err.Error(); !strings.Contains(text, "AADSTS70021") || strings.Contains(text, "proof") {
				t.Error(err)
			}
		})
	}
}
