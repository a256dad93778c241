// Package tenancy defines the stored names of tenants' objects.
//
// Topics, groups, transactional IDs, users and virtual hosts of a tenant are stored as @TENANT.ID@NAME. The default
// tenant has no prefix. The ID is random, so a tenant shares no name with an earlier tenant of the same name, or with
// anything that existed before it. The ID ends in a checksum, so a name that only resembles the form stays in the
// default tenant. This is a stored format.
package tenancy

import (
	"crypto/rand"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

const (
	// MaxName is the longest name of a tenant, in bytes.
	MaxName = 32
	// MaxPrefix is the most that Qualify adds to a name, in bytes.
	MaxPrefix = len("@.@") + MaxName + idLength

	randomLength = 8
	sumLength    = 4
	idLength     = randomLength + sumLength
	digits       = "abcdefghijklmnopqrstuvwxyz234567"
)

// Key identifies a tenant for all time, as TENANT.ID.
type Key string

// Default is the key of the default tenant.
const Default Key = ""

// NewKey returns a fresh key for a valid tenant name.
func NewKey(tenant string) Key {
	body := tenant + "." + strings.ToLower(rand.Text()[:randomLength])
	sum := checksum(body)
	return Key(body + string(sum[:]))
}

// checksum is the top 20 bits of FNV-1a, after one more round.
func checksum(s string) (sum [sumLength]byte) {
	const prime = 16777619
	h := uint32(2166136261)
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * prime
	}
	h *= prime
	for i := range sum {
		sum[i], h = digits[h>>27], h<<5
	}
	return sum
}

// Valid reports whether k has the form that NewKey gives it.
func (k Key) Valid() bool {
	name, id, _ := strings.Cut(string(k), ".")
	if len(id) != idLength || !validName(name) || strings.Trim(id, digits) != "" {
		return false
	}
	sum := checksum(string(k[:len(k)-sumLength]))
	return id[randomLength:] == string(sum[:])
}

func validName(name string) bool {
	for i := range len(name) {
		if c := name[i]; !(c >= 'a' && c <= 'z' || i > 0 && (c >= '0' && c <= '9' || c == '-')) {
			return false
		}
	}
	return name != "" && len(name) <= MaxName
}

// CheckName validates the name of a new tenant. CodeInvalidRequest.
func CheckName(name string) error {
	if name == "default" {
		return api.Errorf(api.CodeInvalidRequest, "the tenant name %q is reserved", name)
	}
	if !validName(name) {
		return api.Errorf(api.CodeInvalidRequest,
			"invalid tenant name %.64q: use 1 to %d letters a-z, digits and '-', beginning with a letter", name, MaxName)
	}
	return nil
}

// Name returns the tenant's name, which is empty for the default tenant.
func (k Key) Name() string {
	name, _, _ := strings.Cut(string(k), ".")
	return name
}

// Prefix returns what the tenant's stored names begin with.
func (k Key) Prefix() string {
	if k == Default {
		return ""
	}
	return "@" + string(k) + "@"
}

// Qualify returns the stored form of one of the tenant's names. An empty name means "none" or "all", and stays empty.
func (k Key) Qualify(name string) string {
	if k == Default || name == "" {
		return name
	}
	return "@" + string(k) + "@" + name
}

// Split is the inverse of Qualify. It allocates nothing.
func Split(stored string) (k Key, local string) {
	if stored == "" || stored[0] != '@' {
		return Default, stored
	}
	if key, rest, ok := strings.Cut(stored[1:], "@"); ok && Key(key).Valid() {
		return Key(key), rest
	}
	return Default, stored
}

// Of returns the tenant that owns a stored name.
func Of(stored string) Key {
	k, _ := Split(stored)
	return k
}

// Local returns a stored name as its tenant sees it.
func Local(stored string) string {
	_, local := Split(stored)
	return local
}

// OfCaller returns the caller's tenant. A principal has the stored name of its user.
func OfCaller(c *api.Caller) Key { return Of(c.Principal.Name) }

// LoginName returns the name with which a stored user logs in: USER@TENANT, or USER in the default tenant.
func LoginName(stored string) string {
	if k, user := Split(stored); k != Default {
		return user + "@" + k.Name()
	}
	return stored
}

// SplitLogin takes USER@TENANT apart. The login belongs to the default tenant unless that tenant exists.
func SplitLogin(login string) (user, tenant string) {
	if at := strings.LastIndexByte(login, '@'); at > 0 {
		return login[:at], login[at+1:]
	}
	return login, ""
}

// QualifyPrincipal qualifies the name in TYPE:NAME, including the wildcard.
func (k Key) QualifyPrincipal(principal string) string {
	if kind, name, ok := strings.Cut(principal, ":"); ok {
		return kind + ":" + k.Qualify(name)
	}
	return principal
}

// QualifyACL returns the stored form of one of the tenant's ACLs. Wildcards and the cluster's name are qualified too.
func (k Key) QualifyACL(a api.ACL) api.ACL {
	a.Name, a.Principal = k.Qualify(a.Name), k.QualifyPrincipal(a.Principal)
	return a
}

// SplitACL is the inverse of QualifyACL. An ACL belongs to the tenant of its resource.
func SplitACL(a api.ACL) (k Key, local api.ACL) {
	k, a.Name = Split(a.Name)
	if kind, name, _ := strings.Cut(a.Principal, ":"); k != Default && Of(name) == k {
		a.Principal = kind + ":" + Local(name)
	}
	return k, a
}
