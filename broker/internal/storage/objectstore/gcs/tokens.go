package gcs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/oauth2"
)

const (
	// renewBefore is less than the 225 s before expiry from which the metadata server returns a new token.
	renewBefore = 3 * time.Minute
	// renewEvery limits the early renewals, which may fail or return the same token.
	renewEvery = 10 * time.Second
	// rereadEvery is how soon a replaced credentials file takes effect.
	rereadEvery = time.Second
	// earlyRenewalTimeout bounds how long one request waits for a token that it does not need yet.
	earlyRenewalTimeout = 3 * time.Second
	tokenTimeout        = 30 * time.Second
)

// tokens caches an access token, and renews it on behalf of the requests that need it. It starts no goroutine.
type tokens struct {
	source *source
	now    func() time.Time
	// renewing is a semaphore for one renewal at a time. It is taken before mu.
	renewing chan struct{}

	mu      sync.Mutex
	current lease
}

// lease is an access token and what is known of it.
type lease struct {
	token   string
	expiry  time.Time
	file    []byte    // the credentials that the token was issued for
	checkAt time.Time // until then, requests use the token without a look at the file or the expiry
}

func (l lease) valid(now time.Time) bool { return l.token != "" && now.Before(l.expiry) }

func (t *tokens) load() lease {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current
}

// discard forgets a token that the server has refused.
func (t *tokens) discard(token string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current.token == token {
		t.current = lease{}
	}
}

// get returns a token that has not expired. While the present token is valid, a failed renewal fails no request, and
// only the request that renews waits for the token service.
func (t *tokens) get(ctx context.Context) (string, error) {
	if l := t.load(); l.valid(t.now()) {
		if t.now().Before(l.checkAt) {
			return l.token, nil
		}
		select {
		case t.renewing <- struct{}{}:
		default:
			return l.token, nil
		}
	} else {
		select {
		case t.renewing <- struct{}{}:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	defer func() { <-t.renewing }()
	l, err := t.renew(ctx, t.load())
	if err != nil {
		return "", fmt.Errorf("getting a Google access token: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = l
	return l.token, nil
}

// renew returns the lease that follows l, which has the same token unless that expires soon or the file has changed.
func (t *tokens) renew(ctx context.Context, l lease) (lease, error) {
	now := t.now()
	if l.valid(now) && now.Before(l.checkAt) { // another request has renewed it
		return l, nil
	}
	file, err := t.source.read()
	if err == nil && l.valid(now.Add(renewBefore)) && bytes.Equal(file, l.file) {
		l.checkAt = now.Add(rereadEvery)
		return l, nil
	}
	var token *oauth2.Token
	if err == nil {
		token, err = t.fetch(ctx, file, l.valid(now))
	}
	now = t.now()
	switch {
	case err == nil:
		l = lease{token: token.AccessToken, expiry: token.Expiry, file: file}
		if l.valid(now.Add(renewBefore)) {
			l.checkAt = now.Add(rereadEvery)
			return l, nil
		}
	case !l.valid(now):
		return lease{}, err
	}
	l.checkAt = now.Add(renewEvery)
	return l, nil
}

func (t *tokens) fetch(ctx context.Context, file []byte, early bool) (*oauth2.Token, error) {
	timeout := tokenTimeout
	if early {
		timeout = earlyRenewalTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	token, err := t.source.fetch(ctx, file)
	if err == nil && (token.AccessToken == "" || token.Expiry.IsZero()) {
		return nil, errors.New("the response has no token or no lifetime")
	}
	return token, err
}
