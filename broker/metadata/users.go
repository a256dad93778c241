package metadata

import (
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
)

const (
	maxUsers      = 10_000
	maxUserName   = 256 // bytes
	maxSaltBytes  = 256
	minIterations = 4096
	maxIterations = 16384
)

// User is somebody who may log in with a password.
type User struct {
	Name string `json:"name"`
	// Credentials are by mechanism. There is at least one.
	Credentials map[api.Mechanism]Credential `json:"credentials"`
}

// Credential is what a password is checked with (RFC 5802). The password can be found from it only by guessing.
// The ServerKey is a secret, because the user's AWS secret key is computed from it.
type Credential struct {
	Iterations int    `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
	// SetByTag says that RabbitMQ's tag administrator, and no ACL, has allowed setting the password. It then does not
	// count for a user who administers the cluster or a tenant. It needs feature.HostPermissions.
	SetByTag bool `json:"set_by_tag,omitempty"`
	// SealedServerKey, unless it is empty, replaces ServerKey. Only Node.Propose sets it in a command. See
	// Node.OpenCredential.
	SealedServerKey []byte `json:"sealed_server_key,omitempty"`
}

// AlterUser sets and removes credentials of a user, all or none of them. The user is created with its first
// credential and deleted with its last, together with its tags and permissions. CodeUnknownUser if there is none to
// remove.
type AlterUser struct {
	Name   string                       `json:"name"`
	Set    map[api.Mechanism]Credential `json:"set,omitempty"`
	Remove []api.Mechanism              `json:"remove,omitempty"`
}

func (*AlterUser) kind() string { return "alter-user" }

func checkUserName(name string) error {
	if name == "" || len(name) > maxUserName || strings.ContainsAny(name, "\x00\n") {
		return api.Errorf(api.CodeUnacceptableCredential,
			"a user name must have 1 to %d bytes, without NUL or newline characters",
			maxUserName)
	}
	return nil
}

func (c *AlterUser) check(s *State) error {
	if err := checkUserName(tenancy.Local(c.Name)); err != nil {
		return err
	}
	switch {
	case len(c.Set)+len(c.Remove) == 0:
		return api.Errorf(api.CodeInvalidRequest, "no changes requested for user %q", c.Name)
	case len(c.Set) > 0 && s.Users[c.Name] == nil && len(s.Users) >= maxUsers:
		return api.Errorf(api.CodePolicyViolation, "the limit of %d users is reached", len(s.Users))
	}
	for m, cred := range c.Set {
		if m != api.ScramSHA256 && m != api.ScramSHA512 {
			return api.Errorf(api.CodeUnsupportedMechanism, "there are no credentials for %q: use %s or %s", m, api.ScramSHA256,
				api.ScramSHA512)
		}
		if slices.Contains(c.Remove, m) {
			return api.Errorf(api.CodeInvalidRequest, "the credential of user %q for %s is both set and removed", c.Name, m)
		}
		if len(cred.SealedServerKey) > 0 {
			return api.Errorf(api.CodeUnacceptableCredential, "the credential of user %q is encrypted already", c.Name)
		}
		if cred.Iterations < minIterations || cred.Iterations > maxIterations {
			return api.Errorf(api.CodeUnacceptableCredential, "%d iterations for user %q: use %d to %d", cred.Iterations, c.Name,
				minIterations, maxIterations)
		}
		if len(cred.Salt) == 0 || len(cred.Salt) > maxSaltBytes || len(cred.StoredKey) == 0 || len(cred.ServerKey) == 0 {
			return api.Errorf(api.CodeUnacceptableCredential,
				"the credential of user %q lacks salt or password, or has more than %d bytes of salt", c.Name, maxSaltBytes)
		}
	}
	return nil
}

func (c *AlterUser) apply(ch *change) (Result, error) {
	if err := c.alter(ch); err != nil || ch.s.Users[c.Name] != nil {
		return Result{}, err
	}
	return Result{}, ch.deleteAccount(c.Name)
}

func (c *AlterUser) alter(ch *change) error {
	if err := ch.s.admitUser(c.Name); err != nil {
		return err
	}
	next := &User{Name: c.Name, Credentials: map[api.Mechanism]Credential{}}
	if old := ch.s.Users[c.Name]; old != nil {
		maps.Copy(next.Credentials, old.Credentials)
	}
	for _, m := range c.Remove {
		if _, ok := next.Credentials[m]; !ok {
			return api.Errorf(api.CodeUnknownUser, "user %q has no credential for %s", c.Name, m)
		}
		delete(next.Credentials, m)
	}
	maps.Copy(next.Credentials, c.Set)
	ch.s.Users, ch.dirty = cloneMap(ch.s.Users), true
	if len(next.Credentials) == 0 {
		delete(ch.s.Users, c.Name)
		ch.markPushOwnerDeleted(c.Name)
	} else {
		ch.s.Users[c.Name] = next
	}
	return nil
}
