package secure

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"
)

// noticeMax is how long before its expiry a certificate is due for renewal.
const noticeMax = 30 * 24 * time.Hour

// The roles of certificates.
const (
	RoleBroker  = "broker"   // the broker's own certificate
	RoleIssuer  = "issuer"   // the intermediates and the CA above it
	RoleOtherCA = "other_ca" // the rest of ca.crt, which only clients or other brokers may depend on
)

// Expiry describes a certificate in use.
type Expiry struct {
	Role, Subject string
	// Due is when warnings begin, and At when the certificate expires.
	Due, At time.Time
}

// Expiries has, for each role, the certificate that is due first.
func (i *Identity) Expiries() (all []Expiry) {
	m := i.current.Load()
	chain, _ := m.chain(time.Now(), x509.ExtKeyUsageAny) // Check reports the error
	cas := m.authorities()
	others := slices.DeleteFunc(slices.Clone(cas), func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(chain, ca.Equal) || isRenewed(ca, cas)
	})
	add := func(role string, certs []*x509.Certificate) {
		if len(certs) > 0 {
			cert := slices.MinFunc(certs, func(a, b *x509.Certificate) int { return due(a).Compare(due(b)) })
			all = append(all, Expiry{Role: role, Subject: subjectOf(cert), Due: due(cert), At: cert.NotAfter})
		}
	}
	add(RoleBroker, chain[:1])
	add(RoleIssuer, chain[1:])
	add(RoleOtherCA, others)
	return all
}

// due leaves a short-lived certificate three quarters of its lifetime, because cert-manager renews after two thirds.
func due(cert *x509.Certificate) time.Time {
	return cert.NotAfter.Add(-min(noticeMax, cert.NotAfter.Sub(cert.NotBefore)/4))
}

// isRenewed reports whether a CA with the same name and key lasts longer.
func isRenewed(ca *x509.Certificate, among []*x509.Certificate) bool {
	return slices.ContainsFunc(among, func(other *x509.Certificate) bool {
		return other.NotAfter.After(ca.NotAfter) && bytes.Equal(other.RawSubject, ca.RawSubject) &&
			bytes.Equal(other.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
	})
}
