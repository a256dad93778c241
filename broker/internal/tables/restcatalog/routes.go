package restcatalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// baseURL returns the URL before /namespaces. The first call asks the catalog for it.
func (c *Client) baseURL(ctx context.Context) (string, error) {
	if base := c.base.Load(); base != nil {
		return *base, nil
	}
	target := versionURL(c.endpoint) + "/config"
	if c.warehouse != "" {
		target += "?warehouse=" + escape(c.warehouse)
	}
	var config struct {
		Defaults, Overrides struct{ Prefix, URI string }
	}
	if err := c.exchange(ctx, http.MethodGet, target, nil, &config); err != nil {
		if statusOf(err) != 0 {
			err = errors.New(err.Error()) // a 404 or a 409 here says nothing about a table
		}
		return "", fmt.Errorf("reading the catalog's configuration: %w", err)
	}
	base := versionURL(c.endpoint)
	// The credentials are for the configured host. A catalog behind a proxy often does not know that name.
	if u, valid := parseURL(config.Overrides.URI); valid && u.Scheme == c.endpoint.Scheme && u.Host == c.endpoint.Host {
		base = versionURL(u)
	}
	base += escapePrefix(cmp.Or(config.Overrides.Prefix, c.endpoint.Query().Get("prefix"), config.Defaults.Prefix))
	c.base.Store(&base)
	return base, nil
}

func versionURL(endpoint *url.URL) string {
	return endpoint.Scheme + "://" + endpoint.Host + strings.TrimRight(endpoint.EscapedPath(), "/") + "/v1"
}

// escapePrefix keeps a prefix's slashes. Some catalogs escape their prefix, and others do not.
func escapePrefix(prefix string) string {
	var path strings.Builder
	for part := range strings.FieldsFuncSeq(prefix, func(r rune) bool { return r == '/' }) {
		if plain, err := url.PathUnescape(part); err == nil {
			part = plain
		}
		path.WriteString("/" + escape(part))
	}
	return path.String()
}

// escape leaves only the unreserved characters. Servers disagree on what a plus sign or a semicolon means in a path.
func escape(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

// checkName refuses what a server or a proxy would read as another route.
func checkName(name string) error {
	if name == "" || name == "." || name == ".." {
		return fmt.Errorf("a REST catalog cannot have the name %q", name)
	}
	return nil
}
