package broker

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/server"
)

// PlaintextListener lets the clients of one listener of a secured broker log in without TLS.
type PlaintextListener struct {
	// Name is a protocol as ReadyLine names it, or the name of a KafkaListener. "kafka" is only Config.KafkaAddr.
	Name string
	// From limits the clients' addresses, which behind Config.TrustedProxies are those in the PROXY protocol header. The
	// zero value allows all.
	From netip.Prefix
}

// plaintextName returns a listener's PlaintextListener.Name. Protocols are in lower case and further Kafka listeners
// in capitals, so no name stands for two listeners.
func plaintextName(p *server.Protocol, listener string) string {
	if listener == p.Listener {
		return p.Name
	}
	return listener
}

func (c *Config) validatePlaintext(add func(ok bool, format string, args ...any)) {
	add(len(c.PlaintextListeners) == 0 || c.TLSDir != "",
		"plaintext listeners need a secured cluster: without the certificate directory, no password is checked")
	var names []string
	for _, l := range c.listeners() {
		if !l.certificateOnly {
			names = append(names, plaintextName(l.protocol, l.name))
		}
	}
	for _, p := range c.PlaintextListeners {
		add(slices.Contains(names, p.Name), "the plaintext listener %q is not one of the enabled client listeners: %s",
			p.Name, strings.Join(names, ", "))
		valid := p.From.IsValid() && !p.From.Addr().Is4In6()
		add(valid || p.From == netip.Prefix{}, "%s of the plaintext listener %s is not a plain IPv4 or IPv6 network",
			p.From, p.Name)
	}
}

// loginListener puts TLS on a client listener of a secured broker.
func (b *Broker) loginListener(p *server.Protocol, name string, l net.Listener, alpn []string) net.Listener {
	var networks []netip.Prefix
	for _, entry := range b.cfg.PlaintextListeners {
		if entry.Name == plaintextName(p, name) {
			networks = append(networks, entry.From)
		}
	}
	if len(networks) == 0 {
		return b.security.LoginListener(l, b.cfg.TLSNames.Of(name), alpn...)
	}
	b.log.Info("this listener also accepts logins without TLS", "listener", plaintextName(p, name))
	anywhere := slices.Contains(networks, netip.Prefix{})
	from := func(client net.Addr) bool { return anywhere || server.Within(client.String(), networks) }
	return b.security.PlaintextListener(l, from, b.cfg.TLSNames.Of(name), alpn...)
}
