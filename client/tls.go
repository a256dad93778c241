package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"google.golang.org/grpc/credentials"

	"github.com/flotilla-log/flotilla/proto/textfile"
	"github.com/flotilla-log/flotilla/proto/tlsio"
)

// The files of a TLS directory. Kubernetes and cert-manager use the same names.
const (
	caFile   = "ca.crt"  // who signs the brokers' certificates; without it, the authorities that this machine trusts
	certFile = "tls.crt" // the client's own certificate; without it, the client has none
	keyFile  = "tls.key"
)

// LoadTLS makes a configuration from the files that 'flotilla certs client' writes: ca.crt, tls.crt and tls.key. It
// serves any client that takes a tls.Config, so those of Kafka's protocol, too.
func LoadTLS(dir string) (*tls.Config, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("TLS directory: %w", err)
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	ca, err := textfile.ReadFile(filepath.Join(dir, caFile), textfile.MaxBytes)
	if err == nil {
		if cfg.RootCAs, err = textfile.CertPool(ca); err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Join(dir, caFile), err)
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	cert, err := textfile.ReadKeyPair(filepath.Join(dir, certFile), filepath.Join(dir, keyFile))
	if err == nil {
		cfg.Certificates = []tls.Certificate{cert}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, certFile), err)
	}
	return cfg, nil
}

// tlsCredentials are gRPC's, over connections that take few system calls. config is asked at each handshake, so that a
// client that runs for months takes new files into use.
type tlsCredentials struct {
	credentials.TransportCredentials // says what kind of credentials these are
	config                           func() (*tls.Config, error)
}

func newTLSCredentials(config func() (*tls.Config, error)) tlsCredentials {
	return tlsCredentials{credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS12}), config}
}

// ClientHandshake implements credentials.TransportCredentials.
func (c tlsCredentials) ClientHandshake(
	ctx context.Context, authority string, nc net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	cfg, err := c.config()
	if err != nil {
		return nil, nil, err
	}
	raw := tlsio.NewRaw(nc)
	t, info, err := credentials.NewTLS(cfg).ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	return raw.Over(t), info, nil
}

// Clone implements credentials.TransportCredentials.
func (c tlsCredentials) Clone() credentials.TransportCredentials { return newTLSCredentials(c.config) }
