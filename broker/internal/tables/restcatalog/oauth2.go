package restcatalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

// defaultLifetime is that of a token whose issuer states none.
const defaultLifetime = time.Hour

// clientGrant gets tokens by the client credentials grant, and renews each after half of its lifetime.
type clientGrant struct {
	path, tokenURL, scope string
	last                  *remote.LastValid
	client                *http.Client
	renewal               *remote.Renewal[string]
}

func newOAuth2(cfg Config, endpoint *url.URL, transport http.RoundTripper) (authenticator, error) {
	g := &clientGrant{
		path:     cfg.CredentialsFile,
		last:     cfg.LastValid,
		tokenURL: cmp.Or(cfg.OAuth2URL, versionURL(endpoint)+"/oauth/tokens"),
		scope:    cmp.Or(cfg.Scope, "catalog"),
		client: &http.Client{
			Transport:     transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	if _, _, err := g.readClient(); err != nil {
		return nil, err
	}
	g.renewal = remote.NewRenewal(g.fetch)
	return g, nil
}

func (g *clientGrant) readClient() (id, secret string, _ error) {
	text, err := remote.ReadOrKeep(g.last, g.readFile)
	id, secret, _ = strings.Cut(text, ":")
	return id, secret, err
}

func (g *clientGrant) readFile() (string, error) {
	text, err := readSecret(g.path)
	if err != nil {
		return "", err
	}
	if id, secret, _ := strings.Cut(text, ":"); id == "" || secret == "" {
		return "", errors.New("the file must have the line CLIENT:SECRET")
	}
	return text, nil
}

func (g *clientGrant) fetch(ctx context.Context) (string, time.Time, error) {
	id, secret, err := g.readClient()
	if err != nil {
		return "", time.Time{}, err
	}
	config := clientcredentials.Config{ClientID: id, ClientSecret: secret, TokenURL: g.tokenURL,
		Scopes: strings.Fields(g.scope), AuthStyle: oauth2.AuthStyleInParams}
	token, err := config.Token(context.WithValue(ctx, oauth2.HTTPClient, g.client))
	if err != nil {
		return "", time.Time{}, fmt.Errorf("getting an OAuth2 token: %w", withoutSecrets(err, secret))
	}
	return token.AccessToken, cmp.Or(token.Expiry, time.Now().Add(defaultLifetime)), nil
}

// withoutSecrets replaces the errors of package oauth2, which quote the answer.
func withoutSecrets(err error, secret string) error {
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		reason := redact(strings.TrimSpace(refused.ErrorCode+" "+refused.ErrorDescription), []string{secret})
		return fmt.Errorf("the issuer answered with status %d: %.400q", refused.Response.StatusCode, reason)
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err
	}
	return errors.New("the issuer's answer has no token")
}

func (g *clientGrant) authorize(req *http.Request, _ []byte) ([]string, error) {
	token, err := g.renewal.Get(req.Context())
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	return []string{token}, nil
}

func (g *clientGrant) discard(req *http.Request) bool {
	g.renewal.Discard(func(token string) bool { return req.Header.Get("Authorization") == "Bearer "+token })
	return true
}

func (g *clientGrant) close() { g.renewal.Close() }
