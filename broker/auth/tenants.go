package auth

import (
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

// tenantClaim holds the name or the key of a token's tenant. A token without it belongs to the default tenant.
const tenantClaim = "flotilla_tenant"

// TakeTenants lets the users of tenants log in. find returns the tenant with a name, or nil, and must be quick.
// TakeTenants must be called before the first login.
func (a *Authenticator) TakeTenants(find func(name string) *tenancy.Tenant) { a.tenant = find }

// user returns the stored name for a login name. A login resolves its name once, so that a tenant that is recreated
// meanwhile does not get the session. A stored name is no login name, and stands for no user.
func (a *Authenticator) user(login string) string {
	if user, name := tenancy.SplitLogin(login); name != "" {
		if t := a.tenant(name); t != nil {
			return t.Key.Qualify(user)
		}
	}
	if tenancy.Of(login) != tenancy.Default {
		return ""
	}
	return login
}

// inTenant moves the session of a valid token into the tenant that the token names.
func (a *Authenticator) inTenant(s api.Session, known jwt.Claims, all map[string]any) (api.Session, error) {
	claim, ok := all[tenantClaim]
	if !ok {
		if tenancy.Of(s.Principal.Name) != tenancy.Default {
			return api.Session{}, refusedToken("has a reserved user name: name the tenant in claim %q", tenantClaim)
		}
		return s, nil
	}
	text, _ := claim.(string)
	t := a.tenant(tenancy.Key(text).Name())
	switch {
	case t == nil || text != t.Name && text != string(t.Key):
		return api.Session{}, refusedToken("names an unknown tenant in claim %q", tenantClaim)
	case text == t.Name && known.IssuedAt.Time().Unix() < t.CreatedMs/1000: // it may be for an earlier tenant
		return api.Session{}, refusedToken("has no issue time, or was issued before tenant %q was created", t.Name)
	}
	s.Principal.Name = t.Key.Qualify(s.Principal.Name)
	s.Revoked = func() bool {
		now := a.tenant(t.Name)
		return now == nil || now.Key != t.Key
	}
	return s, nil
}
