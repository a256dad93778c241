package restcatalog

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"regexp"
	"slices"
)

// The values of Config.Auth.
const (
	AuthNone   = "none"
	AuthToken  = "token"
	AuthOAuth2 = "oauth2"
	AuthSigV4  = "sigv4"
)

// WorkloadIdentity is the Config.CredentialsFile that takes AWS keys from the platform.
const WorkloadIdentity = "auto"

// Config names an external REST catalog.
type Config struct {
	// URL is the part before /v1. It may end in ?prefix=PREFIX, for a catalog that does not announce the prefix of its
	// routes. With SeaweedFS, that is the name of the table bucket.
	URL, Warehouse string
	// Auth is none, token, oauth2 or sigv4. CredentialsFile has the token, CLIENT:SECRET or AWS keys, and is read again
	// for each request, or with oauth2 for each token.
	Auth, CredentialsFile string
	// OAuth2URL defaults to the catalog's own token route, and Scope to "catalog".
	OAuth2URL, Scope string
	// Region and Service are for sigv4. They default to those in the name of an AWS host, or else to us-east-1 and
	// execute-api.
	Region, Service string
	// CAFile replaces the system's certificate authorities, for URL and OAuth2URL.
	CAFile string
	// Dial, if it is not nil, makes all connections.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

var scopePart = regexp.MustCompile(`^[a-z0-9-]*$`)

// Validate reads no file and sends no request. Its errors quote no value, because a URL may contain a password.
func (c Config) Validate() error {
	auth := cmp.Or(c.Auth, AuthNone)
	_, urlErr := c.endpoint()
	_, tokenURLValid := parseURL(c.OAuth2URL)
	switch {
	case urlErr != nil:
		return urlErr
	case !slices.Contains([]string{AuthNone, AuthToken, AuthOAuth2, AuthSigV4}, auth):
		return errors.New("the catalog's authentication must be none, token, oauth2 or sigv4")
	case auth == AuthNone && c.CredentialsFile != "":
		return errors.New("the catalog's credentials require the authentication token, oauth2 or sigv4")
	case auth != AuthNone && c.CredentialsFile == "":
		return errors.New("the catalog's authentication requires a credentials file")
	case auth != AuthSigV4 && c.CredentialsFile == WorkloadIdentity:
		return errors.New("the catalog's credentials can be auto only with sigv4")
	case c.OAuth2URL != "" && auth != AuthOAuth2:
		return errors.New("the catalog's token URL requires the authentication oauth2")
	case c.OAuth2URL != "" && !tokenURLValid:
		return errors.New("the catalog's token URL must be http[s]://HOST[:PORT][/PATH], without a user")
	case !scopePart.MatchString(c.Region + c.Service):
		return errors.New("the catalog's region and service may have only lower-case letters, digits and hyphens")
	}
	return nil
}

func (c Config) endpoint() (*url.URL, error) {
	u, valid := parseURL(c.URL)
	if valid {
		query, err := url.ParseQuery(u.RawQuery)
		query.Del("prefix")
		valid = err == nil && len(query) == 0
	}
	if !valid {
		return nil, errors.New("the catalog's URL must be http[s]://HOST[:PORT][/PATH][?prefix=PREFIX], without a user")
	}
	return u, nil
}

func parseURL(text string) (_ *url.URL, valid bool) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil, false
	}
	return u, u.Hostname() != "" && u.User == nil && u.Fragment == ""
}
