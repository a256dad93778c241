package auth

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/go-hclog"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

const (
	// keysEvery is how old the keys of a URL may get, and fileEvery those of a file.
	keysEvery = 10 * time.Minute
	fileEvery = 5 * time.Second
	// keysAgain is the least time between two attempts, whatever names of keys strangers make up.
	keysAgain   = 5 * time.Second
	keysTimeout = 5 * time.Second
	// keySetMax bounds a key set in bytes, and keysMax the keys that one token is tried with.
	keySetMax = 1 << 20
	keysMax   = 32
	rsaMin    = 2048 // bits
)

// keys has the keys of a JSON web key set. They are read again when a token needs one and they are old, or lack the key
// that the token names. If that fails, the keys that were read last stay in use.
//
// A JWKS client library would replace only find and due. It would not read files, or bound the set and its keys.
type keys struct {
	from *url.URL
	// trusted are the authorities for the URL; nil: those of this machine.
	trusted func() *x509.CertPool
	log     hclog.Logger

	now atomic.Pointer[keySet]
	mu  sync.Mutex // is held by whoever reads
}

// keySet does not change.
type keySet struct {
	keys []jose.JSONWebKey
	read time.Time // the last attempt
}

func (s *keySet) named(id string) (out []jose.JSONWebKey) {
	for _, k := range s.keys {
		if id == "" || k.KeyID == id {
			out = append(out, k)
		}
	}
	return out[:min(len(out), keysMax)]
}

// parseLocation takes a file's name or a URL. Keys that come by plain HTTP could be anybody's.
func parseLocation(s string) (*url.URL, error) {
	if !strings.Contains(s, "://") {
		return &url.URL{Scheme: "file", Path: s}, nil
	}
	u, err := url.Parse(s)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrTokenConfig, err)
	}
	return u, checkURL(u)
}

func checkURL(u *url.URL) error {
	ip := net.ParseIP(u.Hostname())
	switch {
	case u.Scheme == "file" && u.Host == "" && u.Path != "", u.Scheme == "https" && u.Host != "",
		u.Scheme == "http" && (u.Hostname() == "localhost" || ip != nil && ip.IsLoopback()):
		return nil
	}
	return fmt.Errorf("%w: cannot load keys from %s: use a file or https", ErrTokenConfig, u.Redacted())
}

// openKeys reads the keys if they are in a file, which has to be there.
func openKeys(where string, trusted func() *x509.CertPool, log hclog.Logger) (*keys, error) {
	from, err := parseLocation(where)
	if err != nil {
		return nil, err
	}
	k := &keys{from: from, trusted: trusted, log: log}
	k.now.Store(&keySet{})
	if from.Scheme == "file" {
		return k, k.read(context.Background())
	}
	return k, nil
}

// find returns the keys of that name, or the first keysMax if the token names none.
func (k *keys) find(ctx context.Context, id string) []jose.JSONWebKey {
	have := k.now.Load()
	found := have.named(id)
	if !k.due(have, len(found) > 0) {
		return found
	}
	if len(found) == 0 {
		k.mu.Lock()
	} else if !k.mu.TryLock() {
		return found // somebody else is at it
	}
	defer k.mu.Unlock()
	if have = k.now.Load(); k.due(have, len(have.named(id)) > 0) {
		if err := k.read(ctx); err != nil {
			k.log.Warn("cannot reload token keys; keeping the previous keys", "error", err)
		}
	}
	return k.now.Load().named(id)
}

func (k *keys) due(s *keySet, found bool) bool {
	age := time.Since(s.read)
	switch {
	case !found:
		return age > keysAgain
	case k.from.Scheme == "file":
		return age > fileEvery
	}
	return age > keysEvery
}

// read replaces the keys. After an error the old keys stay. The next attempt then waits as long as after a success, to
// spare the server.
func (k *keys) read(ctx context.Context) error {
	b, err := k.load(ctx)
	var next []jose.JSONWebKey
	if err == nil {
		next, err = parseKeySet(b)
	}
	if err != nil {
		next = k.now.Load().keys
		err = fmt.Errorf("%w: %s: %w", ErrTokenConfig, k.from.Redacted(), err)
	}
	k.now.Store(&keySet{next, time.Now()})
	return err
}

func (k *keys) load(ctx context.Context) ([]byte, error) {
	if k.from.Scheme == "file" {
		return textfile.ReadFile(k.from.Path, keySetMax)
	}
	// Whoever asked may go away; others need the keys as well.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), keysTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.from.String(), nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12}}
	if k.trusted != nil {
		transport.TLSClientConfig.RootCAs = k.trusted()
	}
	client := http.Client{Transport: transport, CheckRedirect: func(r *http.Request, via []*http.Request) error {
		if len(via) > 3 {
			return errors.New("too many redirections")
		}
		return checkURL(r.URL)
	}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("unexpected response %q", resp.Status)
	}
	return readSmall(resp.Body)
}

func readSmall(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, keySetMax+1))
	if err == nil && len(b) > keySetMax {
		err = fmt.Errorf("there are more than %d bytes", keySetMax)
	}
	return b, err
}

// parseKeySet takes the public keys for signatures, and passes over all others: those of kinds that are not known here,
// those that are meant for encryption, and secret ones, which have no business there.
func parseKeySet(b []byte) (out []jose.JSONWebKey, err error) {
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(b, &set); err != nil {
		return nil, fmt.Errorf("invalid JSON web key set: %w", err)
	}
	for _, raw := range set.Keys {
		var k jose.JSONWebKey
		if k.UnmarshalJSON(raw) != nil || k.Use != "" && k.Use != "sig" || !canVerify(k.Key) {
			continue
		}
		out = append(out, k)
	}
	if len(out) == 0 {
		return nil, errors.New("the key set has no public signing key")
	}
	return out, nil
}

func canVerify(key any) bool {
	switch k := key.(type) {
	case *rsa.PublicKey:
		return k.N.BitLen() >= rsaMin && k.N.BitLen() <= 4*rsaMin
	case *ecdsa.PublicKey, ed25519.PublicKey:
		return true
	}
	return false
}
