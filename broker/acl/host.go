package acl

import (
	"net/netip"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// hostPattern is the host of an entry. An IP address has many spellings: Java writes ::1 as 0:0:0:0:0:0:0:1, and
// ::ffff:10.0.0.1 is 10.0.0.1. Entries are stored as they were written, and compared as addresses. The host can
// also be a network in CIDR notation.
type hostPattern struct {
	text    string       // canonical if the host is an address
	addr    netip.Addr   // invalid if it is not
	network netip.Prefix // invalid unless the host is a network
}

func parseHost(host string) hostPattern {
	if network, err := netip.ParsePrefix(host); err == nil {
		return hostPattern{text: host, network: network}
	}
	bare := host
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		bare = host[1 : len(host)-1]
	}
	addr, err := netip.ParseAddr(bare)
	if err != nil {
		return hostPattern{text: host}
	}
	addr = addr.Unmap()
	return hostPattern{text: addr.String(), addr: addr}
}

// CheckNetwork refuses the host of a new entry if it is written as a network, but cannot match any client. It is not
// part of Check, because a mirror has to copy the entries that earlier releases have accepted.
func CheckNetwork(host string) error {
	network := parseHost(host).network
	if strings.Contains(host, "/") && (!network.IsValid() || network.Addr().Is4In6()) {
		return api.Errorf(api.CodeInvalidRequest, "the host %q is not a network: write 10.0.0.0/8 or 2001:db8::/32", host)
	}
	return nil
}

// covers reports whether the pattern applies to a client's address. A pattern without an IPv6 zone covers all zones.
func (p *hostPattern) covers(client string) bool {
	if p.text == all || p.text == client {
		return true
	}
	if p.network.IsValid() {
		return p.contains(client)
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

// contains reports whether a client's address is in the pattern's network, whatever its IPv6 zone. The checks of a will
// have no address, and pass the host of another entry instead, which can be a network.
func (p *hostPattern) contains(client string) bool {
	if client == "" { // The caller has no address, and the parser's error would allocate.
		return false
	}
	if strings.Contains(client, "/") {
		inner, err := netip.ParsePrefix(client)
		return err == nil && inner.Bits() >= p.network.Bits() && p.network.Contains(inner.Addr())
	}
	client, _, _ = strings.Cut(client, "%")
	addr, err := netip.ParseAddr(client)
	return err == nil && p.network.Contains(addr.Unmap())
}

// sameHost reports whether two hosts are equal, or spell the same address.
func sameHost(a, b string) bool { return a == b || parseHost(a) == parseHost(b) }
