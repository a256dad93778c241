package sqs

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// origin chooses the scheme and host of queue URLs.
type origin struct {
	public  string         // overrides the request; may be empty
	proxies []netip.Prefix // HTTP proxies, which send no PROXY protocol header
}

// parseOrigin reads the values of --sqs-public-url and --sqs-http-proxies.
func parseOrigin(public, proxies string) (o origin, err error) {
	if o.public = strings.TrimSuffix(public, "/"); public != "" {
		u, err := url.Parse(o.public)
		if err != nil || u.Hostname() == "" || o.public != "http://"+u.Host && o.public != "https://"+u.Host {
			return o, fmt.Errorf("--sqs-public-url: %q must be http://HOST[:PORT] or https://HOST[:PORT]", public)
		}
	}
	for s := range strings.FieldsSeq(strings.ReplaceAll(proxies, ",", " ")) {
		network, err := netip.ParsePrefix(s)
		if addr, notAddr := netip.ParseAddr(s); notAddr == nil {
			network, err = addr.Prefix(addr.BitLen())
		}
		if err != nil {
			return o, fmt.Errorf("--sqs-http-proxies: %q is neither an IP address nor a CIDR network", s)
		}
		o.proxies = append(o.proxies, network)
	}
	return o, nil
}

// of returns the origin for a request. A header cannot downgrade a request that arrived over TLS.
func (o origin) of(r *http.Request, overTLS bool) string {
	if o.public != "" {
		return o.public
	}
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Proto"), ",") // the hop nearest to the client
	if overTLS || strings.EqualFold(strings.TrimSpace(first), "https") && server.FromProxy(r, o.proxies) {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}
