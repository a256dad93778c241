package s3

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

// identity is a credentials.Provider for the platform's workload identity. minio-go's own provider drops valid
// credentials when a renewal fails, falls back to IMDSv1, sends a pod's token to any host, and accepts an answer
// without keys, with which requests go out unsigned.
type identity struct {
	renewal   *remote.Renewal[credentials.Value]
	transport *remote.Transport
}

// newIdentity reads the environment and sends no request.
func newIdentity(cfg Config, getenv func(string) string) (*identity, error) {
	from, err := chooseSource(getenv, cfg.Region)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", objectstore.ErrNoIdentity, err)
	}
	cfg.CAFile = "" // it is the CA of the store's endpoint
	transport, err := remote.NewTransport(cfg.Options)
	if err != nil {
		return nil, err
	}
	if from.local {
		transport = transport.Direct()
	}
	fetch := func(ctx context.Context) (credentials.Value, time.Time, error) {
		keys, err := from.fetch(ctx, transport)
		if err != nil {
			return credentials.Value{}, time.Time{}, fmt.Errorf("%s: %w", from.name, err)
		}
		return credentials.Value{AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey,
			SessionToken: keys.Token, SignerType: credentials.SignatureV4}, keys.Expiration, nil
	}
	return &identity{renewal: remote.NewRenewal(fetch), transport: transport}, nil
}

// IsExpired makes minio-go ask for each request, because the renewal is the cache.
func (*identity) IsExpired() bool { return true }

func (id *identity) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return id.Retrieve()
}

// Retrieve needs no context: minio-go stops waiting when the request is cancelled, and a fetch has a time limit.
func (id *identity) Retrieve() (credentials.Value, error) {
	value, err := id.renewal.Get(context.Background())
	if err != nil {
		return value, fmt.Errorf("%w: %w", objectstore.ErrNoIdentity, err)
	}
	return value, nil
}

func (id *identity) close() {
	id.renewal.Close()
	id.transport.CloseIdleConnections()
}

// temporaryKeys is the answer of a container or instance metadata service in JSON, or of STS in XML.
type temporaryKeys struct {
	AccessKeyID     string    `xml:"AssumeRoleWithWebIdentityResult>Credentials>AccessKeyId"`
	SecretAccessKey string    `xml:"AssumeRoleWithWebIdentityResult>Credentials>SecretAccessKey"`
	Token           string    `xml:"AssumeRoleWithWebIdentityResult>Credentials>SessionToken"`
	Expiration      time.Time `xml:"AssumeRoleWithWebIdentityResult>Credentials>Expiration"`
}

var errNoKeys = errors.New("the answer lacks an access key, a secret key, a session token or a time of expiry")

// parseKeys drops the decoder's error, which can quote the answer.
func parseKeys(answer []byte, unmarshal func([]byte, any) error) (temporaryKeys, error) {
	var k temporaryKeys
	err := unmarshal(answer, &k)
	if err != nil || k.AccessKeyID == "" || k.SecretAccessKey == "" || k.Token == "" || k.Expiration.IsZero() {
		return temporaryKeys{}, errNoKeys
	}
	return k, nil
}

// identityRequest is a request to an identity service.
type identityRequest struct {
	method, url, body string
	header, value     string
	// secret is the token that the request carries, which no error may quote.
	secret string
}

// send follows no redirect, which would pass the token on to another host.
func (r identityRequest) send(ctx context.Context, transport http.RoundTripper) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, r.url, strings.NewReader(r.body))
	if err != nil {
		return nil, errors.New("the URL of the service is invalid")
	}
	if r.body == "" {
		req.Body = nil // the transport would send an empty body in chunks
	}
	if r.value != "" {
		req.Header.Set(r.header, r.value)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, credentialsBytesMax))
	if err == nil && resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answered with status %d%s", req.URL.Host, resp.StatusCode, r.reason(answer))
	}
	return answer, err
}

// reason returns the code and the message of an error response, if it has any.
func (r identityRequest) reason(answer []byte) string {
	var e struct {
		Code    string `xml:"Error>Code"`
		Message string `xml:"Error>Message"`
	}
	if json.Unmarshal(answer, &e) != nil {
		_ = xml.Unmarshal(answer, &e) // any other answer has no reason
	}
	text := strings.TrimSpace(e.Code + " " + e.Message)
	if text == "" {
		return ""
	}
	if r.secret != "" {
		text = strings.ReplaceAll(text, r.secret, "[token]")
	}
	return fmt.Sprintf(": %.300q", text)
}
