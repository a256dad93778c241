package source

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"reflect"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

// Config says how to reach a source cluster.
type Config struct {
	Brokers []string // host:port of Kafka listeners

	TLS                bool
	CA, Cert, Key      string // PEM; without a CA, the system's roots are used
	ServerName         string // empty: the host of each broker
	InsecureSkipVerify bool

	Mechanism      string // empty, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512
	User, Password string
}

// Equal reports whether a client of c can serve for other.
func (c Config) Equal(other Config) bool { return reflect.DeepEqual(c, other) }

// Validate checks the configuration without connecting. Its errors contain no secrets.
func (c Config) Validate() error {
	if len(c.Brokers) == 0 {
		return errors.New("the source needs at least one address")
	}
	for _, addr := range c.Brokers {
		host, port, err := net.SplitHostPort(addr)
		if n, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || host == "" || n == 0 {
			return fmt.Errorf("the source address %q is not HOST:PORT", addr)
		}
	}
	_, tlsErr := c.tls()
	_, saslErr := c.sasl()
	return errors.Join(tlsErr, saslErr)
}

// tls returns nil for plaintext.
func (c Config) tls() (*tls.Config, error) {
	if !c.TLS {
		if c.CA+c.Cert+c.Key+c.ServerName != "" || c.InsecureSkipVerify {
			return nil, errors.New("the source has TLS options, but TLS is off")
		}
		return nil, nil
	}
	out := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: c.ServerName, InsecureSkipVerify: c.InsecureSkipVerify}
	if c.CA != "" {
		var err error
		if out.RootCAs, err = textfile.CertPool([]byte(c.CA)); err != nil {
			return nil, fmt.Errorf("the source's CA: %w", err)
		}
	}
	if c.Cert != "" || c.Key != "" {
		pair, err := textfile.KeyPair([]byte(c.Cert), []byte(c.Key))
		if err != nil {
			return nil, fmt.Errorf("the client certificate for the source: %w", err)
		}
		out.Certificates = []tls.Certificate{pair}
	}
	return out, nil
}

// sasl returns no mechanism, or one.
func (c Config) sasl() ([]sasl.Mechanism, error) {
	if c.Mechanism+c.User+c.Password == "" {
		return nil, nil
	}
	if c.User == "" || c.Password == "" {
		return nil, errors.New("SASL for the source needs a user and a password")
	}
	switch auth := (scram.Auth{User: c.User, Pass: c.Password}); strings.ToUpper(c.Mechanism) {
	case "PLAIN":
		return []sasl.Mechanism{plain.Auth{User: c.User, Pass: c.Password}.AsMechanism()}, nil
	case "SCRAM-SHA-256":
		return []sasl.Mechanism{auth.AsSha256Mechanism()}, nil
	case "SCRAM-SHA-512":
		return []sasl.Mechanism{auth.AsSha512Mechanism()}, nil
	}
	return nil, fmt.Errorf("the SASL mechanism %q is not PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512", c.Mechanism)
}
