package azure

import (
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/service"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

var retries = policy.RetryOptions{MaxRetries: remote.Attempts - 1, RetryDelay: 100 * time.Millisecond,
	MaxRetryDelay: 5 * time.Second}

// clients supplies the SDK's client for the account, and replaces it when the credentials file changes.
type clients struct {
	cfg        Config
	accountURL string
	transport  *remote.Transport
	identity   *identity // nil with a credentials file

	mu     sync.Mutex
	secret secret
	client *service.Client
}

func newClients(cfg Config) (_ *clients, err error) {
	c := &clients{cfg: cfg}
	if c.accountURL, err = cfg.accountURL(); err != nil {
		return nil, err
	}
	if c.transport, err = remote.NewTransport(cfg.Options); err != nil {
		return nil, err
	}
	if !cfg.WorkloadIdentity {
		_, err = c.current()
		return c, err
	}
	if c.identity, err = newIdentity(cfg); err != nil {
		return nil, err
	}
	// The policy of azblob would request a token for whichever resource a response with status 401 names.
	opts := c.options("")
	opts.PerRetryPolicies = []policy.Policy{runtime.NewBearerTokenPolicy(c.identity, []string{storageScope}, nil)}
	c.client, err = service.NewClientWithNoCredential(c.accountURL, opts)
	return c, err
}

func (c *clients) options(sas string) *service.ClientOptions {
	return &service.ClientOptions{ClientOptions: policy.ClientOptions{Retry: retries, Transport: sender{c.transport, sas}}}
}

// current reads the credentials file for each call, so that rotation needs no restart.
func (c *clients) current() (*service.Client, error) {
	if c.identity != nil {
		return c.client, nil
	}
	s, err := remote.ReadOrKeep(c.cfg.LastValid, func() (secret, error) { return readSecret(c.cfg) })
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s != c.secret {
		client, err := c.clientFor(s)
		if err != nil {
			return nil, err
		}
		c.secret, c.client = s, client
	}
	return c.client, nil
}

func (c *clients) clientFor(s secret) (*service.Client, error) {
	if s.sas != "" {
		return service.NewClientWithNoCredential(c.accountURL, c.options(s.sas))
	}
	key, err := service.NewSharedKeyCredential(c.cfg.Account, s.key)
	if err != nil {
		return nil, errCredentials
	}
	return service.NewClientWithSharedKeyCredential(c.accountURL, key, c.options(""))
}

func (c *clients) close() {
	c.transport.CloseIdleConnections()
	if c.identity != nil {
		c.identity.transport.CloseIdleConnections()
	}
}

// sender sends the SDK's requests and follows no redirect. It adds the SAS token to a copy of each request, so that the
// token is in none of the URLs that the SDK quotes in errors and logs.
type sender struct {
	transport http.RoundTripper
	sas       string
}

func (s sender) Do(req *http.Request) (*http.Response, error) {
	out := req.Clone(req.Context())
	out.GetBody = nil // only the SDK may send a body again, because the transport detaches only the first from its buffer
	if s.sas != "" && out.URL.RawQuery != "" {
		out.URL.RawQuery += "&"
	}
	out.URL.RawQuery += s.sas
	resp, err := s.transport.RoundTrip(out)
	if err != nil {
		return nil, &url.Error{Op: req.Method, URL: req.URL.String(), Err: err}
	}
	resp.Request = req
	return resp, nil
}
