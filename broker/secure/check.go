package secure

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-log/flotilla/proto/textfile"
)

// Needs is what others expect of a broker's files, besides a certificate that is valid under ca.crt.
type Needs struct {
	// Broker is the ID that the certificate must name. Empty: any.
	Broker string
	// Hosts are the names and IP addresses at which clients are told to connect.
	Hosts []string
	// Gossips says that the gossip keys in use reach another broker.
	Gossips bool
	// Alone says that the cluster has no other broker, so nobody asks for the broker's name or for client usage.
	Alone bool
}

// ErrHost is why a reload refuses a certificate that may be right after a restart with another advertised host.
var ErrHost = errors.New("the certificate lacks an advertised host")

// Check returns why others would reject the certificate in use, or nil.
func (i *Identity) Check(needs Needs) error {
	return cmp.Or(i.current.Load().check(needs, time.Now())...)
}

// worseThan compares two sets of files by the gravest check that only one of them fails. It returns the error of that
// check if m is the one, and otherwise nil.
func (m *material) worseThan(other *material, needs Needs, now time.Time) error {
	if m.sameTLS(other) {
		return nil
	}
	others := other.check(needs, now)
	for n, err := range m.check(needs, now) {
		if (err == nil) != (others[n] == nil) {
			return err
		}
	}
	return nil
}

// check returns the result of each check that a handshake makes. One flaw fails only one check. The gravest come
// first: an expired certificate serves nobody, while one that lacks a host fails only the clients of that host.
func (m *material) check(needs Needs, now time.Time) []error {
	chain, untrusted := m.chain(now, x509.ExtKeyUsageAny)
	trusting := m
	if untrusted != nil {
		trusting = &material{cert: m.cert, cas: x509.NewCertPool()}
		trusting.cas.AddCert(m.cert.Leaf)
	}
	results := []error{checkKey(m.cert.Leaf), checkDates(chain[:1], now), cmp.Or(untrusted, checkDates(chain[1:], now)),
		trusting.checkUsage(now, x509.ExtKeyUsageServerAuth, "server")}
	if !needs.Alone {
		results = append(results, trusting.checkUsage(now, x509.ExtKeyUsageClientAuth, "client"))
	}
	if !needs.Alone && needs.Broker != "" {
		results = append(results, m.cert.Leaf.VerifyHostname(BrokerName(needs.Broker)))
	}
	for _, host := range needs.Hosts {
		err := m.cert.Leaf.VerifyHostname(host)
		if err != nil {
			err = fmt.Errorf("%w: %s", ErrHost, host)
		}
		results = append(results, err)
	}
	return results
}

func checkDates(chain []*x509.Certificate, now time.Time) error {
	for _, cert := range chain {
		if now.Before(cert.NotBefore) {
			return fmt.Errorf("certificate %q is not valid before %s", cert.Subject, cert.NotBefore.Format(time.RFC3339))
		}
		if now.After(cert.NotAfter) {
			return fmt.Errorf("certificate %q expired at %s", cert.Subject, cert.NotAfter.Format(time.RFC3339))
		}
	}
	return nil
}

// checkKey finds the keys that crypto/tls loads, but cannot sign a handshake with.
func checkKey(cert *x509.Certificate) error {
	short := false
	switch key := cert.PublicKey.(type) {
	case *rsa.PublicKey:
		short = key.N.BitLen() < 1024
	case *ecdsa.PublicKey:
		short = key.Params().BitSize < 256
	}
	if short {
		return errors.New("the certificate's key is too short for TLS")
	}
	return nil
}

func (m *material) checkUsage(now time.Time, usage x509.ExtKeyUsage, name string) error {
	if _, err := m.chain(now, usage); err != nil {
		return fmt.Errorf("the certificate lacks %s usage: %w", name, err)
	}
	return nil
}

// chain returns the path from the certificate to ca.crt that lasts longest, even if it has expired. With an error, it
// returns only the certificate.
func (m *material) chain(now time.Time, usage x509.ExtKeyUsage) (_ []*x509.Certificate, first error) {
	leaf := m.cert.Leaf
	sent, err := x509.ParseCertificates(slices.Concat(m.cert.Certificate...))
	if err != nil {
		return []*x509.Certificate{leaf}, err
	}
	opts := x509.VerifyOptions{Roots: m.cas, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, cert := range sent[1:] {
		opts.Intermediates.AddCert(cert)
	}
	times := []time.Time{now}
	if now.Before(leaf.NotBefore) {
		times[0] = leaf.NotBefore
	}
	for _, cert := range append(sent, m.authorities()...) {
		if now.After(cert.NotAfter) {
			times = append(times, cert.NotAfter)
		}
	}
	for _, at := range times {
		opts.CurrentTime = at
		chains, err := leaf.Verify(opts)
		if err == nil {
			return slices.MaxFunc(chains, func(a, b []*x509.Certificate) int {
				return byExpiry(firstIssuerToExpire(a), firstIssuerToExpire(b))
			}), nil
		}
		first = cmp.Or(first, err)
	}
	return []*x509.Certificate{leaf}, first
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// firstIssuerToExpire takes a certificate that is itself in ca.crt for its own issuer.
func firstIssuerToExpire(chain []*x509.Certificate) *x509.Certificate {
	return slices.MinFunc(chain[min(1, len(chain)-1):], byExpiry)
}

// authorities returns the certificates in ca.crt.
func (m *material) authorities() []*x509.Certificate {
	all, _ := textfile.ParseCertificates(m.bundle)
	return all
}
