package restcatalog

import (
	"net/http"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/gcs"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

const googleScope = "https://www.googleapis.com/auth/cloud-platform"

// googleLogin sends Google's access tokens, as BigLake requires.
type googleLogin struct {
	tokens  *gcs.Tokens
	project string
}

func newGoogleLogin(cfg Config) (authenticator, error) {
	tokens, err := gcs.NewTokens(remote.Options{Dial: cfg.Dial, CredentialsFile: cfg.CredentialsFile,
		WorkloadIdentity: cfg.CredentialsFile == WorkloadIdentity,
		LastValid:        cfg.LastValid}, googleScope)
	if err != nil {
		return nil, err
	}
	return &googleLogin{tokens: tokens, project: cfg.Project}, nil
}

func (g *googleLogin) authorize(req *http.Request, _ []byte) ([]string, error) {
	token, err := g.tokens.Get(req.Context())
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	if g.project != "" {
		req.Header.Set("X-Goog-User-Project", g.project)
	}
	return []string{token}, nil
}

func (g *googleLogin) discard(req *http.Request) bool {
	g.tokens.Discard(strings.TrimPrefix(req.Header.Get("Authorization"), "Bearer "))
	return true
}

func (g *googleLogin) close() { g.tokens.Close() }
