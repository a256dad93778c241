// Package secure protects the connections of a broker with TLS and says who is at their other end.
//
//	identity.go   the files that prove who this broker is
//	reload.go     which changed files are taken into use
//	check.go      the checks that others will apply to the certificate
//	expiry.go     when certificates are due for renewal
//	conn.go       accepted connections: TLS, and the principal of a client certificate
//	strangers.go  those who have not proved anything cannot keep others out
//	trust.go      the end of sessions whose CA was removed
//	mapping.go    names of users from the subjects of certificates
//	peer.go       connections between brokers, whose certificates name the broker
//	issue.go      a certificate authority for clusters that have none
//
// All files are in one directory, under the names that Kubernetes and cert-manager give them, so that a mounted
// secret works as it is.
package secure

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/base/pool"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/textfile"
)

// The files of a directory.
const (
	// who may sign the certificates of brokers and clients; several while one takes another's place
	CAFile     = "ca.crt"
	CertFile   = "tls.crt"    // this program's certificate, with what leads to the CA
	KeyFile    = "tls.key"    // its private key
	GossipFile = "gossip.key" // for brokers: keys of 32 bytes in base64, one a line; the first encrypts, all decrypt
)

// ErrFiles: the directory cannot be used. The text says which file is wrong, and how.
var ErrFiles = errors.New("TLS files")

// Identity has the certificate with which a broker proves who it is, and the authorities with which it checks others.
// All methods may be called from many goroutines.
type Identity struct {
	dir     string
	mode    Mode
	current atomic.Pointer[material]
	stable  atomic.Pointer[material] // the last files that a second read has found unchanged
	refused atomic.Pointer[[]error]
	tenant  atomic.Pointer[func(name string) *tenancy.Tenant]
	full    *pool.Warning // see LogTo
}

// material is what was taken from the files. It does not change once it is in use.
type material struct {
	bundle []byte // ca.crt
	cas    *x509.CertPool
	certs  []byte // tls.crt
	cert   tls.Certificate
	gossip [][]byte
}

// Open reads the files. Errors wrap ErrFiles.
func Open(dir string, mode Mode) (*Identity, error) {
	m := &material{}
	err := cmp.Or(m.readCAs(dir), m.readPair(dir), m.readGossip(dir))
	if err != nil {
		return nil, err
	}
	i := &Identity{dir: dir, mode: mode}
	i.current.Store(m)
	return i, nil
}

// withPairOf returns the files of m with the certificate of another.
func (m *material) withPairOf(o *material) *material {
	mixed := *m
	mixed.certs, mixed.cert = o.certs, o.cert
	return &mixed
}

func (m *material) samePair(o *material) bool { return bytes.Equal(m.certs, o.certs) }

func (m *material) sameTLS(o *material) bool { return bytes.Equal(m.bundle, o.bundle) && m.samePair(o) }

// Expires is when the certificate in use ends.
func (i *Identity) Expires() time.Time { return i.current.Load().cert.Leaf.NotAfter }

// IgnoredCAs counts the certificates in ca.crt that are corrupt, commented out, or of a kind that Go does not support.
func (i *Identity) IgnoredCAs() int { return len(i.Unused(CAFile)) }

// Unused has an error with the line for whatever looks like a certificate in CAFile or CertFile, and cannot be used.
func (i *Identity) Unused(file string) []error {
	m := i.current.Load()
	_, unused := textfile.ParseCertificates(map[string][]byte{CAFile: m.bundle, CertFile: m.certs}[file])
	return unused
}

// Trusted are the authorities of this machine and that of the cluster.
func (i *Identity) Trusted() *x509.CertPool {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	for _, ca := range i.current.Load().authorities() {
		pool.AddCert(ca)
	}
	return pool
}

// GossipKeys are those of the gossip: the first encrypts, all decrypt.
func (i *Identity) GossipKeys() [][]byte { return i.current.Load().gossip }

func readFile(dir, name string) ([]byte, error) {
	b, err := textfile.ReadFile(filepath.Join(dir, name), textfile.MaxBytes)
	if err != nil {
		return nil, fmt.Errorf("%w: %w: 'flotilla certs broker' generates the required files", ErrFiles, err)
	}
	return b, nil
}

func fileError(dir, name string, err error) error {
	return fmt.Errorf("%w: %s: %w", ErrFiles, filepath.Join(dir, name), err)
}

// readCAs, like readPair and readGossip, changes nothing if it fails.
func (m *material) readCAs(dir string) error {
	bundle, err := readFile(dir, CAFile)
	if err != nil {
		return err
	}
	cas, err := textfile.CertPool(bundle)
	if err != nil {
		return fileError(dir, CAFile, err)
	}
	m.bundle, m.cas = bundle, cas
	return nil
}

func (m *material) readPair(dir string) error {
	chain, chainErr := readFile(dir, CertFile)
	key, keyErr := readFile(dir, KeyFile)
	if err := cmp.Or(chainErr, keyErr); err != nil {
		return err
	}
	cert, err := textfile.KeyPair(chain, key)
	if err != nil {
		return fileError(dir, CertFile, err)
	}
	m.certs, m.cert = chain, cert
	return nil
}

func (m *material) readGossip(dir string) error {
	text, err := readFile(dir, GossipFile)
	if err != nil {
		return err
	}
	keys, err := parseKeys(string(text))
	if err != nil {
		return fileError(dir, GossipFile, err)
	}
	m.gossip = keys
	return nil
}

// gossipKeyLen makes the cipher AES-256.
const gossipKeyLen = 32

func parseKeys(s string) (keys [][]byte, err error) {
	for line := range strings.Lines(s) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(key) != gossipKeyLen {
			// the line itself is a secret
			return nil, fmt.Errorf("line %d is not a key of %d bytes in base64", len(keys)+1, gossipKeyLen)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("there is no key in it")
	}
	return keys, nil
}
