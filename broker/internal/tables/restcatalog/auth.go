package restcatalog

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

const secretBytesMax = 64 << 10

// authenticator adds credentials to requests.
type authenticator interface {
	// authorize returns the secrets that the request now has, which no error may quote.
	authorize(req *http.Request, body []byte) (secrets []string, _ error)
	// discard is told of a request whose credentials were refused. It reports whether the next one gets others.
	discard(*http.Request) bool
	close()
}

func newAuthenticator(cfg Config, endpoint *url.URL, transport http.RoundTripper) (authenticator, error) {
	switch cfg.Auth {
	case AuthToken:
		f := tokenFile{path: cfg.CredentialsFile, last: cfg.LastValid}
		_, err := f.read()
		return f, err
	case AuthOAuth2:
		return newOAuth2(cfg, endpoint, transport)
	case AuthSigV4:
		return newSigV4(cfg, endpoint)
	case AuthGoogle:
		return newGoogleLogin(cfg)
	}
	return anonymous{}, nil
}

type anonymous struct{}

func (anonymous) authorize(*http.Request, []byte) ([]string, error) { return nil, nil }
func (anonymous) discard(*http.Request) bool                        { return false }
func (anonymous) close()                                            {}

// tokenFile reads its file for each request, so that rotation needs no restart.
type tokenFile struct {
	anonymous
	path string
	last *remote.LastValid
}

func (f tokenFile) read() (string, error) {
	return remote.ReadOrKeep(f.last, func() (string, error) { return readSecret(f.path) })
}

func (f tokenFile) authorize(req *http.Request, _ []byte) ([]string, error) {
	token, err := f.read()
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	return []string{token}, nil
}

// readSecret leaves the path out of its errors, in case the operator has passed the secret itself.
func readSecret(path string) (string, error) {
	text, err := textfile.ReadFile(path, secretBytesMax)
	if err != nil {
		return "", fmt.Errorf("reading the file: %w", errors.Unwrap(err))
	}
	secret := strings.TrimSpace(string(text))
	printable := !strings.ContainsFunc(secret, func(r rune) bool { return r < ' ' || r > '~' })
	if secret == "" || !printable {
		return "", errors.New("the file must have one line of printable ASCII, of at most 64 KiB")
	}
	return secret, nil
}
