package gcs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

// rereadEvery is how often requests look whether the credentials file has been replaced.
const rereadEvery = time.Second

// Tokens provides the access token. It renews the token before its expiry, and when the credentials file changes.
type Tokens struct {
	transport *remote.Transport
	source    *source
	renewal   *remote.Renewal[grant]
	reread    *rate.Limiter
}

// grant is an access token, and the content of the credentials file that it was issued for.
type grant struct {
	token string
	file  []byte
}

// NewTokens returns the tokens of an OAuth scope, for the credentials of the options. It sends no request.
func NewTokens(o remote.Options, scope string) (*Tokens, error) {
	source := &source{path: o.CredentialsFile, last: o.LastValid}
	if o.WorkloadIdentity {
		source = autoSource()
	}
	if _, err := source.read(); err != nil {
		return nil, source.failure(err)
	}
	o.CAFile = "" // it is for the endpoint alone
	transport, err := remote.NewTransport(o)
	if err != nil {
		return nil, err
	}
	if source.path == "" {
		transport = transport.Direct()
	}
	source.scope, source.transport = scope, transport
	t := &Tokens{source: source, transport: transport, reread: rate.NewLimiter(rate.Every(rereadEvery), 1)}
	t.renewal = remote.NewRenewal(t.fetch)
	return t, nil
}

// Close ends the renewal, and closes idle connections.
func (t *Tokens) Close() {
	t.renewal.Close()
	t.transport.CloseIdleConnections()
}

// Get returns a valid token. A token stays in use while its file is invalid or the new credentials are refused.
func (t *Tokens) Get(ctx context.Context) (string, error) {
	g, err := t.renewal.Get(ctx)
	if err != nil {
		return "", t.source.failure(fmt.Errorf("getting a Google access token: %w", err))
	}
	due := t.reread.Allow()
	if due {
		if file, err := t.source.read(); err == nil && !bytes.Equal(file, g.file) {
			t.renewal.RenewEarly()
		}
	}
	return g.token, nil
}

// Discard forgets a token that the server has refused.
func (t *Tokens) Discard(token string) {
	t.renewal.Discard(func(g grant) bool { return g.token == token })
}

func (t *Tokens) fetch(ctx context.Context) (grant, time.Time, error) {
	file, err := t.source.read()
	if err != nil {
		return grant{}, time.Time{}, err
	}
	token, err := t.source.fetch(ctx, file)
	if err != nil {
		return grant{}, time.Time{}, err
	}
	if token.AccessToken == "" || token.Expiry.IsZero() {
		return grant{}, time.Time{}, errors.New("the response has no token or no lifetime")
	}
	return grant{token.AccessToken, file}, token.Expiry, nil
}
