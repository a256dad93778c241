package s3

import (
	"encoding/json"
	"encoding/xml"
	"errors"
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

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

// platforms are the variables of each kind of identity. MOCK stands for the URL of a mock, and FILE for a token file.
var platforms = map[string]string{
	"web identity": "AWS_WEB_IDENTITY_TOKEN_FILE=FILE AWS_ROLE_ARN=role AWS_ENDPOINT_URL_STS=MOCK/sts",
	"pod identity": "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=FILE AWS_CONTAINER_CREDENTIALS_FULL_URI=MOCK/agent",
	"task":         "AWS_CONTAINER_AUTHORIZATION_TOKEN=hunter2 AWS_CONTAINER_CREDENTIALS_FULL_URI=MOCK/agent",
	"instance":     "",
}

// issueKeys is every identity service. The access key that it issues is the token that it was shown.
func issueKeys(w http.ResponseWriter, r *http.Request) {
	const roles = "GET /latest/meta-data/iam/security-credentials/"
	expires := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	session := r.Header.Get("X-Aws-Ec2-Metadata-Token")
	switch route := r.Method + " " + r.URL.Path; {
	case route == "POST /sts" && r.PostFormValue("RoleArn") == "role":
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
			<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>%s</AccessKeyId><SessionToken>session</SessionToken>
			<SecretAccessKey>s</SecretAccessKey><Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
			</AssumeRoleWithWebIdentityResponse>`, r.PostFormValue("WebIdentityToken"), expires)
	case route == "PUT /latest/api/token" && r.Header.Get("X-Aws-Ec2-Metadata-Token-Ttl-Seconds") != "" &&
		r.ContentLength == 0:
		fmt.Fprint(w, "hunter2")
	case route == roles && session != "":
		fmt.Fprintln(w, "role")
	case route == "GET /agent" || route == roles+"role":
		fmt.Fprintf(w, `{"AccessKeyId": %q, "SecretAccessKey": "s", "Token": "session", "Expiration": %q}`,
			r.Header.Get("Authorization")+session, expires)
	default:
		w.WriteHeader(http.StatusUnauthorized)
	}
}

// platform sets the environment for a mock identity service, and returns the token file.
func platform(t *testing.T, variables string, service http.HandlerFunc) string {
	mock := httptest.NewServer(service)
	t.Cleanup(mock.Close)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	file := filepath.Join(t.TempDir(), "token")
	writeFile(t, file, "hunter2\n")
	for variable := range strings.FieldsSeq(variables + " AWS_EC2_METADATA_SERVICE_ENDPOINT=MOCK") {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, strings.NewReplacer("MOCK", mock.URL, "FILE", file).Replace(value))
	}
	return file
}

// loadWithIdentity returns the headers that reach the store.
func loadWithIdentity(t *testing.T) (string, error) {
	var sent atomic.Value
	sent.Store("")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		sent.Store(fmt.Sprint(r.Header))
	}))
	defer server.Close()
	s, err := New(Config{Bucket: "bucket",
		Options: remote.Options{Endpoint: server.URL, WorkloadIdentity: true, Dial: remote.DialLoopback}})
	if err != nil {
		return "", err
	}
	defer s.Close()
	_, _, err = s.Load(t.Context(), "x")
	return sent.Load().(string), err
}

func TestIdentitySignsRequests(t *testing.T) {
	for name, variables := range platforms {
		t.Run(name, func(t *testing.T) {
			platform(t, variables, issueKeys)
			sent, err := loadWithIdentity(t)
			if err != nil || !strings.Contains(sent, "Credential=hunter2/") || !strings.Contains(sent, "Token:[session]") {
				t.Errorf("sent %s: %v", sent, err)
			}
		})
	}
}

func TestRenewalReadsTheRotatedToken(t *testing.T) {
	for _, name := range []string{"web identity", "pod identity"} {
		file := platform(t, platforms[name], issueKeys)
		from, err := chooseSource(os.Getenv, "")
		if err != nil {
			t.Fatal(err)
		}
		transport := &http.Transport{DialContext: remote.DialLoopback, DisableKeepAlives: true}
		for _, token := range []string{"first", "second"} {
			writeFile(t, file, token)
			if keys, err := from.fetch(t.Context(), transport); err != nil || keys.AccessKeyID != token {
				t.Errorf("%s: want %s: %+v, %v", name, token, keys, err)
			}
		}
	}
}

func TestFailedIdentitySendsNothingToTheStore(t *testing.T) {
	for want, answer := range map[string]struct {
		status int
		body   string
	}{
		"lacks an access key": {200, "{}"},
		"status 307":          {307, ""},
		"Denied no trust":     {403, "<R><Error><Code>Denied</Code><Message>no trust</Message></Error></R>"},
		"status 500":          {500, "hunter2"},
	} {
		for name, variables := range platforms {
			platform(t, variables, func(w http.ResponseWriter, r *http.Request) {
				if name != "instance" && strings.HasPrefix(r.URL.Path, "/latest") {
					t.Errorf("%s: followed a redirect, or fell back to the instance role", name)
				}
				w.Header().Set("Location", "/latest")
				w.WriteHeader(answer.status)
				_, _ = io.WriteString(w, answer.body)
			})
			sent, err := loadWithIdentity(t)
			if !errors.Is(err, objectstore.ErrNoIdentity) {
				t.Errorf("%s: %v", name, err)
			}
			if text := fmt.Sprint(err); sent != "" || !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
				t.Errorf("%s: want %q: sent %q, %v", name, want, sent, err)
			}
		}
	}
}

func TestErrorHidesTheToken(t *testing.T) {
	got := identityRequest{secret: "hunter2"}.reason([]byte(`{"code": "Bad", "message": "hunter2 has expired"}`))
	if got != `: "Bad [token] has expired"` {
		t.Error(got)
	}
}

func TestIncompleteEnvironment(t *testing.T) {
	for variables, want := range map[string]string{
		"AWS_EC2_METADATA_DISABLED=true":                                 "rules out the instance role",
		"AWS_WEB_IDENTITY_TOKEN_FILE=FILE AWS_ENDPOINT_URL_STS=MOCK":     "requires AWS_ROLE_ARN",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI=agent":                       "must be an https URL",
		platforms["web identity"] + " AWS_ENDPOINT_URL_STS=sts":          "must be an https URL",
		platforms["web identity"] + " AWS_WEB_IDENTITY_TOKEN_FILE=FILEx": "no such file",
	} {
		platform(t, variables, func(http.ResponseWriter, *http.Request) { t.Errorf("%s: sent a request", variables) })
		if _, err := loadWithIdentity(t); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", variables, err)
		}
	}
}

func TestTokenStaysOffTheNetworkWithoutTLS(t *testing.T) {
	for endpoint, want := range map[string]bool{"http://127.0.0.1:1/x": true, "http://[::1]": true,
		"https://agent.invalid": true, "http://agent.invalid": false, "http://127.0.0.1.invalid": false} {
		if maySendToken(endpoint) != want {
			t.Errorf("%s: want %t", endpoint, want)
		}
	}
}

func TestCredentialsFileUsesNoIdentity(t *testing.T) {
	platform(t, platforms["web identity"], func(http.ResponseWriter, *http.Request) { t.Error("asked for an identity") })
	s, keys := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("sent a request without keys") })
	writeFile(t, keys, "")
	if _, _, err := s.Load(t.Context(), "x"); err == nil {
		t.Error("no error")
	}
}

func FuzzIdentityAnswer(f *testing.F) {
	f.Add([]byte(`{"AccessKeyId": "a", "SecretAccessKey": "s", "Token": "t", "Expiration": "2030-01-01T00:00:00Z"}`))
	f.Add([]byte("<R><Error><Code>Denied</Code></Error></R>"))
	f.Fuzz(func(t *testing.T, answer []byte) {
		for _, unmarshal := range []func([]byte, any) error{json.Unmarshal, xml.Unmarshal} {
			if keys, err := parseKeys(answer, unmarshal); (err == nil) != (keys.SecretAccessKey != "") {
				t.Errorf("%+v, %v", keys, err)
			}
		}
		if reason := (identityRequest{}).reason(answer); strings.Contains(reason, "\n") {
			t.Errorf("the reason %s has several lines", reason)
		}
	})
}
