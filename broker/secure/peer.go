package secure

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/flotilla-log/flotilla/proto/tlsio"
)

// BrokerName is the DNS name in the certificate of a broker, by which other brokers recognise it. No public authority
// signs names that end in .internal.
func BrokerName(id string) string { return "broker-" + id + ".flotilla.internal" }

// ErrImpostor comes when a broker's certificate does not name the broker that it says it is.
var ErrImpostor = errors.New("certificate identity mismatch")

// Client protects a connection that was made to reach the broker with that ID. The handshake fails if another one is
// there.
func (i *Identity) Client(nc net.Conn, broker string) net.Conn {
	if i.mode == Allow {
		return nc
	}
	m := i.current.Load()
	raw := tlsio.NewRaw(nc)
	return raw.Over(tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{m.cert}, RootCAs: m.cas, ServerName: BrokerName(broker),
	}))
}

// Verify returns ErrImpostor if an accepted connection does not come from the broker that it names.
func (i *Identity) Verify(nc net.Conn, broker string) error {
	c, ok := nc.(*Conn)
	if !ok {
		return fmt.Errorf("%w: broker %s connected without TLS", ErrImpostor, broker)
	}
	cert, open, err := c.certificate()
	switch {
	case err != nil:
		return err
	case open:
		return nil
	case cert == nil:
		return fmt.Errorf("%w: the peer claims to be broker %s but has no certificate", ErrImpostor, broker)
	}
	if err := cert.VerifyHostname(BrokerName(broker)); err != nil {
		return fmt.Errorf("%w: the peer claims to be broker %s: %w", ErrImpostor, broker, err)
	}
	return nil
}
