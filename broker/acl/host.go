package acl

import (
	"net/netip"
	"strings"
)

// hostPattern is the host of an entry. An IP address has many spellings: Java writes ::1 as 0:0:0:0:0:0:0:1, and
// ::ffff:10.0.0.1 is 10.0.0.1. Entries are stored as they were written, and compared as addresses.
type hostPattern struct {
	text string     // canonical if the host is an address
	addr netip.Addr // invalid if it is not
}

func parseHost(host string) hostPattern {
	bare := host
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		bare = host[1 : len(host)-1]
	}
	addr, err := netip.ParseAddr(bare)
	if err != nil {
		return hostPattern{text: host}
	}
	addr = addr.Unmap()
	return hostPattern{addr.String(), addr}
}

// covers reports whether the pattern applies to a client's address. A pattern without an IPv6 zone covers all zones.
func (p *hostPattern) covers(client string) bool {
	if p.text == all || p.text == client {
		return true
	}
	if !p.addr.IsValid() || !strings.Contains(client, ":") { // dotted IPv4 has one spelling
		return false
	}
	if p.addr.Zone() == "" {
		client, _, _ = strings.Cut(client, "%")
	}
	addr, err := netip.ParseAddr(client)
	return err == nil && addr.Unmap() == p.addr
}

// sameHost reports whether two hosts are equal, or spell the same address.
func sameHost(a, b string) bool { return a == b || parseHost(a) == parseHost(b) }
