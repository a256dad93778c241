package restcatalog_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/restcatalog"
)

// refuse quotes the request's credentials.
func refuse(w http.ResponseWriter, r *http.Request) {
	w.WriteHeader(http.StatusUnauthorized)
	fmt.Fprintf(w, `{"error":{"message":"bad %s"}}`, r.Header.Get("Authorization"))
}

func TestTokenFileIsReadAgain(t *testing.T) {
	server := newServer(t)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer new" {
			refuse(w, r)
			return
		}
		server.ServeHTTP(w, r)
	})
	file := writeFile(t, "hunter2\n")
	c := newClient(t, restcatalog.Config{URL: url, Auth: "token", CredentialsFile: file}).Table("n", "t")
	if _, err := c.Load(t.Context()); !strings.Contains(fmt.Sprint(err), `401: "bad Bearer [secret]"`) {
		t.Fatalf("got %v", err)
	}
	must(0, os.WriteFile(file, []byte("new"), 0o600))
	wantError(t, format.ErrNoTable)(c.Load(t.Context()))
}

func TestOAuth2RenewsARefusedTokenOnce(t *testing.T) {
	server := newServer(t)
	var issued, accepted atomic.Int32
	accepted.Store(1)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/oauth/tokens":
			must(0, r.ParseForm())
			const want = "client_id=id&client_secret=a%3Ab&grant_type=client_credentials&scope=catalog"
			if got := r.PostForm.Encode(); got != want {
				t.Errorf("the token request is %s", got)
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"access_token":"token-%d","token_type":"bearer"}`, issued.Add(1))
		case r.Header.Get("Authorization") == fmt.Sprint("Bearer token-", accepted.Load()):
			server.ServeHTTP(w, r)
		default:
			refuse(w, r)
		}
	})
	file := writeFile(t, "id:a:b")
	c := newClient(t, restcatalog.Config{URL: url, Auth: "oauth2", CredentialsFile: file}).Table("n", "t")
	table := must(c.Create(t.Context(), definition()))
	accepted.Store(2)
	must(c.Commit(t.Context(), appendTo(table, 1)))
	accepted.Store(0)
	_, err := c.Load(t.Context())
	if !unknownOutcome(err) || strings.Contains(err.Error(), "token-") || issued.Load() != 3 {
		t.Fatalf("got %v after %d tokens", err, issued.Load())
	}
}

func TestTheIssuersErrorsHaveNoSecrets(t *testing.T) {
	for body, want := range map[string]string{
		`{"error":"invalid_client","error_description":"bad hunter2"}`: "invalid_client bad [secret]",
		"hunter2": "status 404",
	} {
		issuer := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusNotFound)
			io.WriteString(w, body)
		})
		err := load(t, restcatalog.Config{URL: newServer(t).URL, Auth: "oauth2", OAuth2URL: issuer,
			CredentialsFile: writeFile(t, "id:hunter2")})
		if !unknownOutcome(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v", err)
		}
	}
}

// signedByAWS returns the signature that the AWS SDK gives a request.
func signedByAWS(r *http.Request, body []byte) string {
	again := must(http.NewRequest(r.Method, "http://"+r.Host+r.RequestURI, nil))
	for _, name := range []string{"Accept", "Content-Type", "X-Amz-Content-Sha256"} {
		if value := r.Header.Get(name); value != "" {
			again.Header.Set(name, value)
		}
	}
	at := must(time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date")))
	keys := aws.Credentials{AccessKeyID: "id", SecretAccessKey: "key", SessionToken: "session"}
	must(0, v4.NewSigner().SignHTTP(r.Context(), keys, again, fmt.Sprintf("%x", sha256.Sum256(body)), "glue",
		"eu-west-1", at))
	return again.Header.Get("Authorization")
}

func TestSigV4MatchesTheSDK(t *testing.T) {
	server := newServer(t)
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body := must(io.ReadAll(r.Body))
		if got, want := r.Header.Get("Authorization"), signedByAWS(r, body); got != want {
			t.Errorf("%s has\n%s, want\n%s", r.RequestURI, got, want)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		server.ServeHTTP(w, r)
	})
	agent := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"AccessKeyId":"id","SecretAccessKey":"key","Token":"session","Expiration":%q}`,
			time.Now().Add(time.Hour).Format(time.RFC3339))
	})
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", agent)
	for _, name := range []string{"WEB_IDENTITY_TOKEN_FILE", "CONTAINER_CREDENTIALS_RELATIVE_URI",
		"CONTAINER_AUTHORIZATION_TOKEN", "CONTAINER_AUTHORIZATION_TOKEN_FILE"} {
		t.Setenv("AWS_"+name, "")
	}
	file := writeFile(t, "aws_access_key_id=id\naws_secret_access_key=key\naws_session_token=session")
	for _, credentials := range []string{file, "auto"} {
		c := newClient(t, restcatalog.Config{URL: url, Warehouse: "arn:a b/c", Auth: "sigv4",
			CredentialsFile: credentials, Region: "eu-west-1", Service: "glue"}).Table("a b", "c/d")
		_, err := c.Create(t.Context(), definition())
		if err = errors.Join(err, c.Drop(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
}
