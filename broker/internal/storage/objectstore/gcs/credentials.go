package gcs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google/externalaccount"
	"golang.org/x/oauth2/jwt"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

const (
	credentialsBytesMax = 64 << 10
	scope               = "https://www.googleapis.com/auth/devstorage.read_write"

	defaultTokenURL     = "https://oauth2.googleapis.com/token"
	defaultMetadataHost = "169.254.169.254"
	metadataTokenPath   = "/computeMetadata/v1/instance/service-accounts/default/token"
)

// errCredentials does not say more, because a parser's message could quote the key.
var errCredentials = errors.New("the credentials file must be the JSON of a service account key or an external " +
	"account, and have at most 64 KiB")

// refusalCode matches the error codes of OAuth and of the service that impersonates accounts.
var refusalCode = regexp.MustCompile(`\b(invalid_(request|client|grant|scope|target)|unauthorized_client|` +
	`access_denied|PERMISSION_DENIED|UNAUTHENTICATED|NOT_FOUND)\b`)

// source issues access tokens, either for a credentials file or from the metadata server.
//
// It does not use Application Default Credentials of package oauth2/google, which probe for a metadata server through
// an HTTP client of their own, and read a developer's login from the home directory.
type source struct {
	path         string // empty: the metadata server
	last         *remote.LastValid
	metadataHost string
	auto         bool
	scope        string // the metadata server issues those of the machine instead
	transport    http.RoundTripper
}

// autoSource follows the two environment variables of Google's libraries.
func autoSource() *source {
	return &source{path: os.Getenv("GOOGLE_APPLICATION_CREDENTIALS"), auto: true,
		metadataHost: cmp.Or(os.Getenv("GCE_METADATA_HOST"), defaultMetadataHost)}
}

// failure marks an error of workload identity as such.
func (s *source) failure(err error) error {
	if s.auto {
		return fmt.Errorf("%w: %w", objectstore.ErrNoIdentity, err)
	}
	return err
}

// read returns the last valid content of the credentials file, or nil if the source has no file.
func (s *source) read() ([]byte, error) {
	if s.path == "" {
		return nil, nil
	}
	return remote.ReadOrKeep(s.last, s.readFile)
}

func (s *source) readFile() ([]byte, error) {
	text, err := textfile.ReadFile(s.path, credentialsBytesMax)
	if err != nil { // without the path, in case the operator passed the secret itself
		return nil, fmt.Errorf("reading the credentials file: %w", errors.Unwrap(err))
	}
	_, err = parseCredentials(text, s.auto)
	return text, err
}

// credentials has the fields of both kinds of file.
type credentials struct {
	Type string `json:"type"`

	ClientEmail  string `json:"client_email"`
	PrivateKey   string `json:"private_key"`
	PrivateKeyID string `json:"private_key_id"`
	TokenURI     string `json:"token_uri"`

	Audience         string                           `json:"audience"`
	SubjectTokenType string                           `json:"subject_token_type"`
	TokenURL         string                           `json:"token_url"`
	Source           externalaccount.CredentialSource `json:"credential_source"`
	ImpersonationURL string                           `json:"service_account_impersonation_url"`
	Impersonation    struct {
		LifetimeSeconds int `json:"token_lifetime_seconds"`
	} `json:"service_account_impersonation"`
	ClientID       string `json:"client_id"`
	ClientSecret   string `json:"client_secret"`
	UserProject    string `json:"workforce_pool_user_project"`
	UniverseDomain string `json:"universe_domain"`
}

func parseCredentials(text []byte, auto bool) (*credentials, error) {
	var c credentials
	if err := json.Unmarshal(text, &c); err != nil || len(text) > credentialsBytesMax {
		return nil, errCredentials
	}
	switch {
	case c.Type == "service_account" && c.ClientEmail != "" && c.PrivateKey != "":
		return &c, nil
	case c.Type != "external_account" || c.Audience == "" || c.SubjectTokenType == "":
		return nil, errCredentials
	case c.Source.Executable != nil:
		return nil, errors.New("an external account whose credential source is an executable is not supported")
	case (c.Source.EnvironmentID != "" || c.Source.URL != "") && !auto:
		return nil, errors.New("an external account that takes the machine's identity from AWS or from a URL requires " +
			"the credentials \"auto\", and its path in GOOGLE_APPLICATION_CREDENTIALS")
	}
	return &c, nil
}

// fetch gets a new token. file is the result of read.
func (s *source) fetch(ctx context.Context, file []byte) (*oauth2.Token, error) {
	exchange := &exchange{ctx: ctx, next: s.transport}
	token, err := s.fetchThrough(ctx, exchange, file)
	if err == nil || exchange.status/100 <= 2 {
		return token, err
	}
	if s.path != "" { // the errors of package oauth2 quote the response, which can repeat the request's token
		detail := fmt.Sprintf("%s has answered with status %d", exchange.host, exchange.status)
		if code := refusalCode.FindString(err.Error()); code != "" {
			detail += " and code " + code
		}
		err = errors.New(detail)
	}
	switch exchange.status {
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden: // OAuth refuses a grant with 400
		err = fmt.Errorf("%w: %w", objectstore.ErrDenied, err)
	}
	return nil, err
}

func (s *source) fetchThrough(ctx context.Context, transport http.RoundTripper, file []byte) (*oauth2.Token, error) {
	if s.path == "" {
		return fetchFromMetadata(ctx, transport, s.metadataHost)
	}
	c, err := parseCredentials(file, s.auto)
	if err != nil {
		return nil, err
	}
	ctx = context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }})
	if c.Type == "service_account" {
		config := jwt.Config{Email: c.ClientEmail, PrivateKey: textfile.NormalizePEM([]byte(c.PrivateKey)),
			PrivateKeyID: c.PrivateKeyID, Scopes: []string{s.scope}, TokenURL: cmp.Or(c.TokenURI, defaultTokenURL)}
		return config.TokenSource(ctx).Token()
	}
	federation, err := externalaccount.NewTokenSource(ctx, externalaccount.Config{
		Audience: c.Audience, SubjectTokenType: c.SubjectTokenType, TokenURL: c.TokenURL, CredentialSource: &c.Source,
		ClientID: c.ClientID, ClientSecret: c.ClientSecret, WorkforcePoolUserProject: c.UserProject,
		UniverseDomain: c.UniverseDomain, Scopes: []string{s.scope}, ServiceAccountImpersonationURL: c.ImpersonationURL,
		ServiceAccountImpersonationLifetimeSeconds: c.Impersonation.LifetimeSeconds,
	})
	if err != nil {
		return nil, err
	}
	return federation.Token()
}

// fetchFromMetadata gets the token of the VM's service account on GCE, or of the pod's on GKE.
func fetchFromMetadata(ctx context.Context, transport http.RoundTripper, host string) (*oauth2.Token, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+metadataTokenPath, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Metadata-Flavor", "Google")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("asking the metadata server: %w", err)
	}
	if resp.StatusCode != http.StatusOK { // not wrapped, because the status says nothing about an object
		return nil, errors.New("asking the metadata server: " + readRefusal(resp).Error())
	}
	var token oauth2.Token
	if err := decodeInto(&token)(resp); err != nil {
		return nil, fmt.Errorf("reading the metadata server's token: %w", err)
	}
	if token.ExpiresIn > 0 {
		token.Expiry = time.Now().Add(time.Duration(token.ExpiresIn) * time.Second)
	}
	return &token, nil
}

// exchange is the transport of one fetch. It adds the context, which package jwt leaves out, and notes who has
// sent the last response, and its status.
type exchange struct {
	ctx    context.Context
	next   http.RoundTripper
	host   string
	status int
}

func (e *exchange) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := e.next.RoundTrip(req.WithContext(e.ctx))
	if err != nil {
		return nil, err
	}
	e.host, e.status = req.URL.Host, resp.StatusCode
	return resp, nil
}
