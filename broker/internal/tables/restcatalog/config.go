package restcatalog

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

// The values of Config.Auth.
const (
	AuthNone   = "none"
	AuthToken  = "token"
	AuthOAuth2 = "oauth2"
	AuthSigV4  = "sigv4"
	AuthGoogle = "google"
)

// WorkloadIdentity is the Config.CredentialsFile that takes the credentials of AWS or Google from the platform.
const WorkloadIdentity = "auto"

// Config names an external REST catalog.
type Config struct {
	// URL is the part before /v1. It may end in ?prefix=PREFIX, for a catalog that does not announce the prefix of its
	// routes. With SeaweedFS, that is the name of the table bucket.
	URL, Warehouse string
	// Auth is none, token, oauth2, sigv4 or google. CredentialsFile has the token, CLIENT:SECRET, AWS keys or Google's
	// JSON, and may be replaced while the client is in use.
	Auth, CredentialsFile string
	// LastValid, if set, keeps the credentials in use while that file is missing or malformed.
	LastValid *remote.LastValid
	// OAuth2URL defaults to the catalog's own token route, and Scope to "catalog".
	OAuth2URL, Scope string
	// Region and Service are for sigv4. They default to those in the name of an AWS host, or else to us-east-1 and
	// execute-api.
	Region, Service string
	// Project is for google, and is billed for the requests. Empty: Google chooses it.
	Project string
	// FallbackLocation is the folder for new tables if the catalog chooses no location, and their namespace has none.
	FallbackLocation string
	// CAFile replaces the system's certificate authorities, for URL and OAuth2URL.
	CAFile string
	// Dial, if it is not nil, makes all connections.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

var (
	scopePart = regexp.MustCompile(`^[a-z0-9-]*$`)
	projectID = regexp.MustCompile(`^[a-z0-9.:-]{0,100}$`)
)

// Validate reads no file and sends no request. Its errors quote no value, because a URL may contain a password.
func (c Config) Validate() error {
	auth := cmp.Or(c.Auth, AuthNone)
	endpoint, urlErr := c.endpoint()
	_, tokenURLValid := parseURL(c.OAuth2URL)
	switch {
	case urlErr != nil:
		return urlErr
	case !slices.Contains([]string{AuthNone, AuthToken, AuthOAuth2, AuthSigV4, AuthGoogle}, auth):
		return errors.New("the catalog's authentication must be none, token, oauth2, sigv4 or google")
	case auth == AuthNone && c.CredentialsFile != "":
		return errors.New("the catalog's credentials require the authentication token, oauth2, sigv4 or google")
	case auth != AuthNone && c.CredentialsFile == "":
		return errors.New("the catalog's authentication requires a credentials file")
	case auth != AuthSigV4 && auth != AuthGoogle && c.CredentialsFile == WorkloadIdentity:
		return errors.New("the catalog's credentials can be auto only with sigv4 or google")
	case auth == AuthGoogle && isExposed(endpoint):
		return errors.New("with google, the catalog's URL must be an https URL, or have a loopback address")
	case c.Project != "" && auth != AuthGoogle:
		return errors.New("the catalog's project requires the authentication google")
	case !projectID.MatchString(c.Project):
		return errors.New("the catalog's project must be the ID or the number of a Google Cloud project")
	case c.OAuth2URL != "" && auth != AuthOAuth2:
		return errors.New("the catalog's token URL requires the authentication oauth2")
	case c.OAuth2URL != "" && !tokenURLValid:
		return errors.New("the catalog's token URL must be http[s]://HOST[:PORT][/PATH], without a user")
	case !scopePart.MatchString(c.Region + c.Service):
		return errors.New("the catalog's region and service may have only lower-case letters, digits and hyphens")
	}
	return nil
}

// isExposed reports whether requests would cross a network in plain text.
func isExposed(endpoint *url.URL) bool {
	address, _ := netip.ParseAddr(endpoint.Hostname()) // a name is no loopback address
	return endpoint.Scheme != "https" && !address.IsLoopback()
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
