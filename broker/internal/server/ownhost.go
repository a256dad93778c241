package server

import (
	"net"
	"slices"
	"strings"
)

// OwnHost reports whether a Host header is an IP address, localhost or one of names. A listener without authentication
// refuses other names: by DNS rebinding, a foreign site could point its own name here and read the responses.
func OwnHost(host string, names []string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.Trim(host, "[]")
	return net.ParseIP(host) != nil || strings.EqualFold(host, "localhost") ||
		slices.ContainsFunc(names, func(known string) bool { return strings.EqualFold(known, host) })
}
