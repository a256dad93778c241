package secure

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

const (
	caKeyFile  = "ca.key"
	caLifetime = 10 * 365 * 24 * time.Hour
	// backdate forgives clocks that are behind.
	backdate = time.Hour
)

// Authority signs certificates for the brokers and clients of one cluster. Its directory holds ca.crt, ca.key and
// gossip.key. The first and the last go to every broker; ca.key is needed only to sign.
type Authority struct {
	dir    string
	cert   *x509.Certificate
	key    crypto.Signer
	gossip []byte
}

// OpenAuthority reads the authority in dir, or makes one if there is none.
func OpenAuthority(dir string) (a *Authority, made bool, err error) {
	pair, err := textfile.ReadKeyPair(filepath.Join(dir, CAFile), filepath.Join(dir, caKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		if err := makeAuthority(dir); err != nil {
			return nil, false, err
		}
		made = true
		pair, err = textfile.ReadKeyPair(filepath.Join(dir, CAFile), filepath.Join(dir, caKeyFile))
	}
	if err != nil {
		return nil, false, fmt.Errorf("%w: the certificate authority in %s: %w", ErrFiles, dir, err)
	}
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok || !pair.Leaf.IsCA {
		return nil, false, fmt.Errorf("%w: the certificate authority in %s cannot sign",
			ErrFiles, filepath.Join(dir, CAFile))
	}
	gossip, err := textfile.ReadFile(filepath.Join(dir, GossipFile), textfile.MaxBytes)
	if err != nil {
		return nil, false, fmt.Errorf("%w: %w", ErrFiles, err)
	}
	return &Authority{dir: dir, cert: pair.Leaf, key: key, gossip: gossip}, made, nil
}

// makeAuthority never writes over anything: a lost ca.key or gossip.key cannot be had back.
func makeAuthority(dir string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	t, err := template("Flotilla cluster CA", caLifetime)
	if err != nil {
		return err
	}
	t.IsCA, t.BasicConstraintsValid, t.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return err
	}
	keyPEM, err := encodeKey(key)
	if err != nil {
		return err
	}
	gossip := make([]byte, gossipKeyLen)
	if _, err := rand.Read(gossip); err != nil {
		return err
	}
	return writeNew(dir, map[string][]byte{
		CAFile: encodeCert(der), caKeyFile: keyPEM, GossipFile: []byte(base64.StdEncoding.EncodeToString(gossip) + "\n"),
	})
}

func template(name string, lifetime time.Duration) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	now := time.Now()
	return &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-backdate),
		NotAfter: now.Add(lifetime),
		KeyUsage: x509.KeyUsageDigitalSignature,
	}, nil
}

// IssueBroker writes all that a broker needs into dir. The certificate names the broker and the hosts (names or IP
// addresses) at which clients reach it. Loopback is always among them, for health checks.
func (a *Authority) IssueBroker(dir, id string, hosts []string, lifetime time.Duration) error {
	t, err := template("broker-"+id, lifetime)
	if err != nil {
		return err
	}
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	t.DNSNames = []string{BrokerName(id)}
	for _, h := range append([]string{"localhost", "127.0.0.1", "::1"}, hosts...) {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	return a.issue(dir, t, map[string][]byte{GossipFile: a.gossip})
}

// IssueClient writes what a client needs into dir. Brokers know it by that name.
func (a *Authority) IssueClient(dir, name string, lifetime time.Duration) error {
	t, err := template(name, lifetime)
	if err != nil {
		return err
	}
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	return a.issue(dir, t, map[string][]byte{})
}

func (a *Authority) issue(dir string, t *x509.Certificate, files map[string][]byte) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificate(rand.Reader, t, a.cert, key.Public(), a.key)
	if err != nil {
		return err
	}
	if files[KeyFile], err = encodeKey(key); err != nil {
		return err
	}
	files[CertFile], files[CAFile] = encodeCert(der), encodeCert(a.cert.Raw)
	return writeNew(dir, files)
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// writeNew writes files that only their owner can read, and fails if one of them is there already.
func writeNew(dir string, files map[string][]byte) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for name := range files {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err == nil {
			return fmt.Errorf("%w: %s already exists: choose another directory, or move it away", ErrFiles, path)
		}
	}
	for name, b := range files {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_, err = f.Write(b)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}
