package secure

import (
	"crypto/x509"
	"errors"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// A tenant's certificate has the common name USER@KEY. Mapping rules do not apply to it, so no rule can turn it into a
// user of the default tenant.

var (
	errTenantGone   = errors.New("the client certificate names an unknown tenant")
	errTenantBarred = errors.New("this listener does not serve tenants")
)

// TakeTenants tells listeners which tenants exist. find returns the tenant with a name, or nil, and must be quick.
func (i *Identity) TakeTenants(find func(name string) *tenancy.Tenant) { i.tenant.Store(&find) }

// tenantUser returns the stored user name of a tenant's certificate, or "" for other certificates.
func tenantUser(cert *x509.Certificate) string {
	if user, key := tenancy.SplitLogin(cert.Subject.CommonName); tenancy.Key(key).Valid() {
		return tenancy.Key(key).Qualify(user)
	}
	return ""
}

// session returns the session of a verified certificate.
func (l *listener) session(cert *x509.Certificate) (api.Session, error) {
	s := api.Session{Principal: api.Principal{Type: api.UserPrincipal, Name: tenantUser(cert)}, Expires: cert.NotAfter}
	k := tenancy.Of(s.Principal.Name)
	if k == tenancy.Default {
		s.Principal.Name = l.names.of(cert)
		if l.logins && s.Principal.Name == "" || tenancy.Of(s.Principal.Name) != tenancy.Default {
			return api.Session{}, errNameless
		}
		return s, nil
	}
	s.Revoked = func() bool {
		find := l.identity.tenant.Load()
		if find == nil { // the broker is starting, and serves nobody yet
			return false
		}
		t := (*find)(k.Name())
		return t == nil || t.Key != k
	}
	if !l.logins {
		return api.Session{}, errTenantBarred
	}
	return s, nil
}
